package offline

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// findDoubtedJournals notes the journals to which the replica will append from a key in doubt, by a vote or by the rest of its log.
// Other operations compute a key only from its own old value. An append computes its entry from the counter and the included keys, so
// a wrong entry can lie outside of the ranges in doubt.
func (p *patcher) findDoubtedJournals(ctx context.Context) error {
	v := p.node.Engine.View()
	defer v.Close()
	for _, t := range p.part.InDoubt() {
		if err := storage.VisitPrepared(v, p.id, t.ID, p.doubtJournal); err != nil {
			return err
		}
	}
	return p.eachEntry(ctx, p.part.Meta().Applied+1, func(e *raftlog.Entry) error {
		if e.Type != entryNormal {
			return nil
		}
		if c, ok := decodeValid(e.Data); ok && c.Txn != nil && c.Txn.Prepare != nil {
			for _, op := range slices.Concat(c.Txn.Prepare.Then, c.Txn.Prepare.Else) {
				p.doubtJournal(&op)
			}
		}
		return nil
	})
}

// doubtJournal notes the journal of an append that reads a key in doubt.
func (p *patcher) doubtJournal(op *command.TxnOp) {
	if op.Kind != command.OpAppend {
		return
	}
	op.VisitLocks(func(space command.LockSpace, key []byte, _ bool) {
		if space == command.ItemSpace && !p.sure(layout.AppendItemKey(nil, p.id, key)) {
			p.damage.journals = append(p.damage.journals, string(op.Key))
		}
	})
}
