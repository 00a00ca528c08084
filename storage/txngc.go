package storage

import (
	"slices"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// gcRecords removes the first forgotten records of i, which may be nil. The primary keeps their decisions.
func (p *Partition) gcRecords(g *budget, n *nodeTxns, i *incarnation) error {
	if i == nil {
		return nil
	}
	end := n.limit(i)
	last := i.newest.last
	for r := i.firstForgotten(end); r != nil && !g.spent(); r = i.firstForgotten(end) {
		if err := p.removeRecord(g.b, i, r); err != nil {
			return err
		}
		i.drop()
		p.txns.reuse(r)
		g.left--
	}
	if i.newest.last == last {
		return nil
	}
	return p.markDirty(g.b, i)
}

func (p *Partition) removeRecord(b engine.Batch, i *incarnation, r *txnRecord) error {
	key := func(chunk uint32) []byte { return layout.TxnChunkKey(p.id, r.id, chunk) }
	if err := layout.DeleteChunks(b, key, 0, r.chunkCount()); err != nil {
		return err
	}
	if r.primary == p.id {
		if err := p.addPastDecision(b, i, r); err != nil {
			return err
		}
	}
	p.buf.key = layout.AppendTxnKey(p.buf.key[:0], p.id, layout.BucketTxn, r.id)
	return b.Delete(p.buf.key)
}

// NextGC returns a time before which KindGC removes nothing, false if there is nothing to remove. When the partition clock
// reaches it, the leader proposes KindGC.
func (p *Partition) NextGC() (command.Millis, bool) {
	next := p.nextIdempotencyExpiry
	for _, n := range p.txns.nodes {
		for _, i := range n.incarnations {
			if i.firstForgotten(n.limit(i)) != nil {
				return 0, true
			}
			next = min(next, i.oldest.expiresAt(), i.newest.expiresAt())
		}
	}
	return next, next != layout.Never
}

// gc removes forgotten transaction records, then past decisions, then idempotency keys, within its limits.
func (p *Partition) gc(b engine.Batch, c *command.Command) (command.Result, error) {
	// markDirty spends budget once maxDirty incarnations are dirty. Starting with none makes that the same in every batch.
	if err := p.flushIncarnations(b); err != nil {
		return command.Result{}, err
	}
	limit := int(min(c.Limit, MaxGC))
	g := newBudget(b, limit, gcBytes)
	for _, n := range p.txns.nodes {
		for _, i := range n.incarnations {
			if err := p.gcRecords(g, n, i); err != nil {
				return command.Result{}, err
			}
		}
	}
	for _, n := range p.txns.nodes {
		if err := p.gcPastDecisions(g, n); err != nil {
			return command.Result{}, err
		}
	}
	if err := p.gcIdempotency(g); err != nil {
		return command.Result{}, err
	}
	return command.Result{Status: command.StatusCollected, Count: uint32(limit - g.left)}, nil
}

// gcIncarnations removes forgotten incarnations that have no records or decisions left. Those that are only in memory cost nothing: a
// replica that has restarted does not have them, and must remove the same records with the same budget.
func (p *Partition) gcIncarnations(g *budget, n *nodeTxns) (err error) {
	n.incarnations = slices.DeleteFunc(n.incarnations, func(i *incarnation) bool {
		switch {
		case err != nil || i.number >= n.forgotten || len(i.records) > 0 || i.newest.last != 0:
			return false
		case !i.stored:
			return true
		case g.spent():
			return false
		}
		g.left--
		p.txns.dirty = slices.DeleteFunc(p.txns.dirty, func(d *incarnation) bool { return d == i })
		err = g.b.Delete(layout.IncarnationKey(p.id, i.node, i.number))
		return true
	})
	return err
}

// MaxGC is the number of records that one KindGC removes at most.
const MaxGC = 256

// How much one entry removes.
const (
	// gcBytes is approximately what one KindPurge or KindGC adds to a batch. The next one continues.
	gcBytes = 1 << 20
	// gcBytesPerEntry is the same for the finished transactions that every command about a transaction removes.
	gcBytesPerEntry = 64 << 10
)

// budget limits what one entry removes, in records and in bytes that this adds to the batch. Batch.Size is the same on every
// engine, so all replicas stop at the same record. The last removal may exceed the budget.
type budget struct {
	b    engine.Batch
	left int // records
	stop int // the Batch.Size at which to stop
}

func newBudget(b engine.Batch, records, bytes int) *budget {
	return &budget{b: b, left: records, stop: b.Size() + bytes}
}

// spent reports whether nothing more may be removed.
func (g *budget) spent() bool { return g.left <= 0 || g.b.Size() >= g.stop }

// gcPerEntry is the number of finished records that each command about a transaction removes. KindGC removes the others.
const gcPerEntry = 8
