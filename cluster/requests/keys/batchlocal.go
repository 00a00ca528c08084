package keys

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// The operations of a batch on this node's replicas.

// addCommand adds a write to those for the worker, if there is disk space for it.
func (b *batch) addCommand(i int, cmd []byte) {
	p := b.Ops[i].Item.Partition
	if err := b.store.admitWrite(p, cmd); err != nil {
		b.failed(i, b.store.cfg.Router.Self(), err)
		return
	}
	if b.commands == nil {
		b.commands = make([]executor.Command, 0, len(b.Ops)-i)
	}
	b.commands = append(b.commands, executor.Command{Partition: p, Data: cmd, Tag: i})
}

func (b *batch) applyCommands() {
	if len(b.commands) == 0 {
		return
	}
	b.inbox.expect(fromWorker, len(b.commands))
	b.store.cfg.Executor.ApplyAll(b.commands, b.lockWait, b.inbox.applied)
	b.commands = nil
}

// confirmGets begins one confirmation for each partition with gets.
func (b *batch) confirmGets(ctx context.Context) {
	if len(b.gets) == 0 {
		return
	}
	partition := func(i int) ring.PartitionID { return b.Ops[i].Item.Partition }
	slices.SortStableFunc(b.gets, func(i, j int) int { return cmp.Compare(partition(i), partition(j)) })
	groups := make([]executor.GroupRead, 0, min(len(b.gets), 64))
	for rest := b.gets; len(rest) > 0; {
		p, n := partition(rest[0]), 1
		for n < len(rest) && partition(rest[n]) == p {
			n++
		}
		groups = append(groups, executor.GroupRead{
			Partition: p, Follower: !b.forwarded && b.store.cfg.Router.Follows(p), Tags: rest[:n], Abandoned: &b.inbox.abandoned,
		})
		rest = rest[n:]
	}
	b.gets = nil
	if b.Unconfirmed {
		groups = b.readUnconfirmed(ctx, groups)
	}
	if len(groups) > 0 {
		b.inbox.expect(fromReadIndex, len(groups))
		b.store.cfg.Executor.ConfirmReads(groups, b.inbox.confirmed)
	}
}

// readUnconfirmed reads the groups that this node believes to lead, and returns the others.
func (b *batch) readUnconfirmed(ctx context.Context, groups []executor.GroupRead) (others []executor.GroupRead) {
	led := make([]*executor.GroupRead, 0, len(groups))
	for i := range groups {
		if g := &groups[i]; b.store.cfg.Executor.SkipConfirmation(g) {
			led = append(led, g)
		} else {
			others = append(others, *g)
		}
	}
	b.read(ctx, led)
	return others
}

// read reads the keys of groups whose confirmation has ended. Each key is a read of its own, with its own verdict.
func (b *batch) read(ctx context.Context, groups []*executor.GroupRead) {
	n := 0
	for _, g := range groups {
		n += len(g.Tags)
	}
	if n == 0 {
		return
	}
	reads, keys := make([]keyread.Read, 0, n), make([][]byte, 0, n)
	for _, g := range groups {
		for _, i := range g.Tags {
			keys = append(keys, b.Ops[i].Key)
			reads = append(reads, g.Read(keys[len(keys)-1:]))
		}
	}
	cfg, claim := &b.store.cfg, budget.Of(ctx)
	v := keyread.Open(cfg.Engine, reads)
	defer v.Close()
	admit := func(size int64) error { return b.admit(claim, size) }
	for _, g := range groups {
		for _, i := range g.Tags {
			it, err := storage.Item{}, reads[0].Err
			if reads = reads[1:]; err == nil {
				it, err = cfg.getItem(v, g.Partition, b.Ops[i].Key, admit)
			}
			if err != nil {
				b.readFailed(i, g, err)
				continue
			}
			var clock command.Millis
			if it.ExpiresAt > 0 {
				clock = g.Clock()
			}
			b.Ops[i].Item = NewItem(it, g.Partition, clock)
			b.end(i, nil)
		}
	}
}

// readFailed takes the error of a get on this node's replica.
func (b *batch) readFailed(i int, g *executor.GroupRead, err error) {
	switch {
	case errors.Is(err, budget.ErrExhausted), errors.Is(err, budget.ErrTooLarge): // a single get waits for memory
		b.leave(i)
	case g.Follower && !errors.Is(err, engine.ErrNotFound) && !errors.Is(err, engine.ErrTooLarge):
		b.forward(i)
	default:
		b.failed(i, b.store.cfg.Router.Self(), err)
	}
}

// admit takes the memory for a value, and counts it for the limits. Errors: engine.ErrTooLarge, and those of Claim.Take.
func (b *batch) admit(claim *budget.Claim, size int64) error {
	if !b.reserve(size) {
		return engine.ErrTooLarge
	}
	if err := claim.Take(size); err != nil {
		claim.Reuse(claim.Bytes() - size) // the other operations go on
		b.room.Add(size)
		return err
	}
	return nil
}
