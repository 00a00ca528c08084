package storage

import (
	"strconv"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/command"
)

// This file has the rules of protected keys. DESIGN.md gives the reasons.

// noteLevel records from which version on keys were written under protection. A restore keeps the versions of another cluster, which say
// nothing about that. So all its keys count as new, which is the safe side.
func (p *Partition) noteLevel(c *command.Command) {
	switch {
	case c.Level < feature.ProtectedKeys:
	case c.Kind == command.KindRestore:
		p.meta.ProtectedFrom = 1
	case p.meta.ProtectedFrom == 0:
		p.meta.ProtectedFrom = p.meta.Revision + 1
	}
}

// refusedOp is command.Refusal for an operation of a transaction, other than an append. Even a managed one gives a protected key no TTL.
func (e *evaluation) refusedOp(op *command.TxnOp, present command.OpFailure) command.OpFailure {
	lifted := op.Managed && (op.Kind != command.OpTouch || op.TTL == 0)
	writes := op.Kind.Exclusive() && op.Kind != command.OpStat
	if !e.prepare.Protects || !writes || lifted {
		return 0
	}
	return command.Refusal(present, op.ContentType)
}

// protection is layout.Item.Protection after the earlier operations of the branch.
func (w *pendingWrite) protection() command.OpFailure {
	if w.written {
		return command.ProtectionOf(w.contentType)
	}
	return w.old.Protection
}

// keepForEver removes the TTL of a key that the branch has written.
func (w *pendingWrite) keepForEver() { w.keepTTL, w.ttl, w.punctual = false, 0, false }

// checkJournal returns why an append may not take its key for a counter, or 0. voted is the Edit.Number that the operation came with. The
// vote does not keep the last entry locked, so a later evaluation must not read it again.
func (e *evaluation) checkJournal(ws *pendingWrites, op *command.TxnOp, counter *pendingWrite, voted int64) (command.OpFailure, error) {
	switch present := counter.protection(); {
	case present == command.OpOnGroupKey:
		return present, nil
	case command.ProtectionOf(op.ContentType) != 0:
		return command.OpProtectedType, nil
	case present == command.OpOnCounter, !counter.exists:
		return 0, nil
	}
	number, failure := counter.number()
	switch {
	case failure != 0, number < 0, voted == command.NoJournal:
		return command.OpNoJournal, nil
	case voted != 0:
		return 0, nil
	case !op.Edit.AppendOnly && !counter.written && counter.old.Version < e.protectedFrom:
		return 0, nil // its entries may be gone, and the sender could make it a counter anyway
	}
	if last, err := e.entryExists(ws, command.EntryKey(op.Key, number)); err != nil || last && number > 0 {
		return 0, err
	}
	return command.OpNoJournal, nil
}

// entryExists reports whether a key exists after the earlier operations of the branch. Unlike pendingWrites.at, it leaves no trace.
func (e *evaluation) entryExists(ws *pendingWrites, key []byte) (bool, error) {
	if i, found := ws.find(key); found {
		return ws.writes[i].exists, nil
	}
	rec, err := e.read.head(key)
	return rec.Exists(), err
}

// mark gives the counter of an append its content type, unless it has one. A counter that existed has begun without an ID.
func (w *pendingWrite) mark(journal uint64, existed bool) {
	if existed {
		journal = 0
	}
	if command.ProtectionOf(w.contentType) == 0 {
		w.contentType = []byte(keyformat.JournalID(strconv.FormatUint(journal, 16)).CounterType())
	}
	w.keepForEver()
}
