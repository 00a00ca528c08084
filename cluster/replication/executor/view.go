package executor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/lease"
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

// ConfirmKeyRead is ConfirmRead, and waits until no transaction holds the key exclusively.
func (e *Executor) ConfirmKeyRead(ctx context.Context, p ring.PartitionID, key []byte) (command.Millis, error) {
	v, err := e.View(ctx, p, [][]byte{key}, nil)
	if err != nil {
		return 0, err
	}
	v.Close()
	clock, _ := e.Clock(p)
	return clock, nil
}

// ReadLock returns who holds a client lock.
func (e *Executor) ReadLock(ctx context.Context, p ring.PartitionID, name []byte) (l lease.Lease, err error) {
	r := e.newRequest(p, worker.Read)
	r.Op.LeaseName = name
	err = e.run(ctx, r, func() { l = r.Op.Lease })
	return l, err
}

// View returns the state of a group that this node leads, as of a moment between the call and the return at which no transaction
// held one of the keys, or of the client locks called names, exclusively. The caller must close it. During a restore or a suspension it
// succeeds only without keys and names, for the records of transactions.
func (e *Executor) View(ctx context.Context, p ring.PartitionID, keys, names [][]byte) (v engine.View, err error) {
	e.samples.read(p, keys...)
	state, term, err := e.confirm(ctx, p)
	if err != nil {
		return nil, err
	}
	if len(names) == 0 {
		if v, ok := e.open(state.read(p, 0, keys)); ok {
			return v, nil
		}
	}
	r := e.newRequest(p, worker.Read) // the worker knows the exact locks, and delays the read
	r.Op.Keys, r.Op.Names, r.Op.Exact, r.Op.Term = keys, names, true, term
	err = e.run(ctx, r, func() { v = r.Op.View })
	return v, err
}

// read returns a confirmed read of this replica.
func (s *replicaState) read(p ring.PartitionID, index uint64, keys [][]byte) keyread.Read {
	return keyread.Read{Partition: p, Keys: keys, Index: index, Locks: s.locks, Progress: s.progress}
}

// open returns a view if it shows the keys of r.
func (e *Executor) open(r keyread.Read) (engine.View, bool) {
	reads := []keyread.Read{r}
	v := keyread.Open(e.engine, reads)
	if reads[0].Err != nil {
		v.Close()
		return nil, false
	}
	return v, true
}
