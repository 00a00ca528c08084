package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
	"github.com/ringkv/ringkv/storage/locktable"
)

// confirm confirms that this node leads p, without a turn of the worker. It returns the replica's state and the term.
func (e *Executor) confirm(ctx context.Context, p ring.PartitionID) (state replicaState, term uint64, err error) {
	r := e.newRequest(p, worker.Read)
	r.confirmOnly = true
	err = e.run(ctx, r, func() { state, term = r.replica, r.Op.Term })
	return state, term, err
}

// ConfirmRead confirms that this node leads p. After it, the engine has every write acknowledged before the call. It returns the
// partition's clock.
func (e *Executor) ConfirmRead(ctx context.Context, p ring.PartitionID) (command.Millis, error) {
	state, _, err := e.confirm(ctx, p)
	if err != nil {
		return 0, err
	}
	return state.clock.Now(e.loop.now()), nil
}

// ConfirmTerm is ConfirmRead, and returns an error if this node leads p in another term.
func (e *Executor) ConfirmTerm(ctx context.Context, p ring.PartitionID, term uint64) error {
	_, now, err := e.confirm(ctx, p)
	if err == nil && now != term {
		return &replica.NotLeaderError{Partition: p}
	}
	return err
}

// ConfirmKeyRead is ConfirmRead, and waits until no transaction holds the key exclusively.
func (e *Executor) ConfirmKeyRead(ctx context.Context, p ring.PartitionID, key []byte) (clock command.Millis, err error) {
	e.samples.read(key)
	state, term, err := e.confirm(ctx, p)
	if err != nil {
		return 0, err
	}
	if state.locks.MayContain(key) { // the worker knows the exact locks, and delays the read
		r := e.newRequest(p, worker.Read)
		r.key[0] = key
		r.Op.Keys, r.Op.Term = r.key[:], term
		err = e.run(ctx, r, func() { clock = r.Op.Clock })
		return clock, err
	}
	return state.clock.Now(e.loop.now()), nil
}

// LockedRange is a confirmed read of a range of keys.
type LockedRange struct {
	Clock  command.Millis // of the partition
	Locked [][]byte       // keys in the range that a transaction held exclusively then, ascending
	// Ranges has one key of each range that a transaction held exclusively then. Call ConfirmKeyRead for each before reading (T4).
	Ranges [][]byte
}

// ConfirmRangeRead is ConfirmRead. It does not wait for transactions, but returns the keys and ranges that they held exclusively.
func (e *Executor) ConfirmRangeRead(ctx context.Context, p ring.PartitionID, start, end []byte) (out LockedRange, err error) {
	r := e.newRequest(p, worker.Read)
	r.Op.Span = &worker.Span{Start: start, End: end}
	err = e.run(ctx, r, func() { out = LockedRange{r.Op.Clock, r.Op.Locked, r.Op.LockedRanges} })
	return out, err
}

// ReadLock returns who holds a client lock.
func (e *Executor) ReadLock(ctx context.Context, p ring.PartitionID, name []byte) (l lease.Lease, err error) {
	r := e.newRequest(p, worker.Read)
	r.Op.LeaseName = name
	err = e.run(ctx, r, func() { l = r.Op.Lease })
	return l, err
}

// View returns the state of a group that this node leads, as of a moment between the call and the return at which no transaction
// held one of the keys, or of the client locks called names, exclusively. The caller must close it.
func (e *Executor) View(ctx context.Context, p ring.PartitionID, keys, names [][]byte) (v engine.View, err error) {
	e.samples.read(keys...)
	state, term, err := e.confirm(ctx, p)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		if v := e.unlockedView(p, state.locks, keys); v != nil {
			return v, nil
		}
	}
	r := e.newRequest(p, worker.Read)
	r.Op.Keys, r.Op.Names, r.Op.Exact, r.Op.Term = keys, names, true, term
	err = e.run(ctx, r, func() { v = r.Op.View })
	return v, err
}

// unlockedView opens a view without a turn of the worker. It returns nil if a transaction may have held one of the keys.
func (e *Executor) unlockedView(p ring.PartitionID, locks *locktable.Filter, keys [][]byte) engine.View {
	since, free := locks.Check(keys)
	if !free {
		return nil
	}
	v := e.engine.View()
	if _, err := ReplicaMeta(v, p); err == nil && locks.UnchangedSince(since) {
		return v
	}
	v.Close()
	return nil
}

// ReplicaMeta returns the metadata of the replica of p in v, or a *replica.NotLeaderError if there is none. Every read must check
// this after the leadership was confirmed: until the view was opened, this node may have transferred the leadership, and its
// replica may have been removed or restored from a snapshot. Then an absent key means nothing.
func ReplicaMeta(v engine.Reader, p ring.PartitionID) (layout.Meta, error) {
	m, err := layout.ReadMeta(v, p)
	if err == nil && m.Applied == 0 {
		err = &replica.NotLeaderError{Partition: p}
	}
	return m, err
}
