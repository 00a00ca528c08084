package storage

import (
	"github.com/ringkv/ringkv/internal/jsondoc"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// appendEntry executes an append as an addition to the counter and a put of the entry. It narrows the operation's range to these two keys
// (J in txn/PROTOCOL.md). version is that of the counter before the branch.
func (e *evaluation) appendEntry(ws *pendingWrites, op *command.TxnOp, res *command.OpResult) (command.OpFailure, command.Version, error) {
	voted := op.Edit.Number
	e.lockWithoutEntry(op)
	value, failure, err := e.entryValue(ws, op) // first, so that it includes what the earlier operations have left
	if err != nil {
		return 0, 0, err
	}
	count := command.TxnOp{Kind: command.OpAdd, Key: op.Key, By: 1, Min: new(int64(1))}
	counter, err := ws.at(e.read, &count)
	if err != nil {
		return 0, 0, err
	}
	version, existed := counter.old.Version, counter.exists
	*res = command.OpResult{Index: op.Index, Kind: op.Kind, Key: op.Key, Exists: true, Version: e.version}
	if failure == 0 && e.prepare.Protects {
		failure, err = e.checkJournal(ws, op, counter, voted)
	}
	if failure == command.OpNoJournal {
		op.Edit.Number = command.NoJournal
	}
	if failure == 0 {
		failure = e.add(counter, &count, res)
	}
	if failure != 0 || err != nil {
		return failure, version, err
	}
	if e.prepare.Protects {
		counter.mark(op.Edit.Journal, existed)
	}
	op.Edit.Number, _ = parseNumber(res.Value)
	key := command.EntryKey(op.Key, op.Edit.Number)
	put := command.TxnOp{Kind: command.OpPut, Key: key, Value: value, ContentType: op.ContentType, TTL: op.TTL}
	entry, err := ws.at(e.read, &put)
	if err != nil {
		return 0, 0, err
	}
	e.deferralCost += deferralCost(entry.key, &entry.old)
	if entry.exists {
		return command.OpExists, version, nil
	}
	entry.put(&put)
	return 0, version, nil
}

// lockWithoutEntry narrows the locks of an append to its counter and the keys that it includes, and accounts for them.
func (e *evaluation) lockWithoutEntry(op *command.TxnOp) {
	op.Range = nil
	op.Edit.Number = command.NoNumber
	op.VisitLocks(func(_ command.LockSpace, key []byte, _ bool) { e.deferralCost += layout.WriteCost(len(key)) })
}

// entryValue returns the value of an append with its additional members.
func (e *evaluation) entryValue(ws *pendingWrites, op *command.TxnOp) ([]byte, command.OpFailure, error) {
	if len(op.Edit.Members) == 0 {
		return op.Value, 0, nil
	}
	members := make([]jsondoc.Member, len(op.Edit.Members))
	for i := range op.Edit.Members {
		m := &op.Edit.Members[i]
		value, err := e.memberValue(ws, m)
		if err != nil {
			return nil, 0, err
		}
		members[i] = jsondoc.Member{Name: m.Name, Value: value}
	}
	value, err := jsondoc.Extend(op.Value, members)
	return value, editFailure(op, value, err), nil
}

func (e *evaluation) memberValue(ws *pendingWrites, m *command.EditMember) ([]byte, error) {
	if len(m.Key) == 0 {
		return m.Value, nil
	}
	w, err := ws.at(e.read, &command.TxnOp{Kind: command.OpGet, Key: m.Key})
	if err != nil {
		return nil, err
	}
	if !w.exists {
		return []byte("null"), nil
	}
	return e.document(w)
}
