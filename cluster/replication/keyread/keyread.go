// Package keyread has the rule by which a node reads keys from its own replicas. After ReadIndex has confirmed a read, every reader does
// the same, in this order:
//
//  1. Check that the replica has applied the confirmed index, and serves clients. The lock filter knows only the locks of applied entries.
//  2. Check that no transaction may hold a key exclusively. Its client may know its outcome already (invariant I7).
//  3. Open a view of the engine.
//  4. Check that the replica is still there, that it still serves clients, and, for several keys, that no lock was taken meanwhile.
//
// Then the view has every write to the keys that was acknowledged before the confirmation began. What follows a failure is the caller's
// choice: it may forward the read, or wait for the lock. The package has no goroutine, clock or network, so the simulator runs it too.
package keyread

import (
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/locktable"
)

// Engine is the storage of a node's replicas.
type Engine interface{ View() engine.View }

// Read is a confirmed read of keys in one partition, which are to be seen as of one moment.
type Read struct {
	Partition ring.PartitionID
	Keys      [][]byte
	Index     uint64 // that the leader has named to a follower; 0 at the leader, which confirms only what it has applied

	// Of the replica at the time of the confirmation; nil if there was none.
	Locks    *locktable.Filter
	Progress *storage.Progress

	// Err says why the view does not show the keys: readindex.ErrUnconfirmed if the replica is behind, worker.ErrLocked, a
	// *replica.NotLeaderError if the replica is gone, or an error of worker.Refusal. A read that has an error already is left as it is.
	Err error

	since uint64 // of the lock filter
}

// Open takes all four steps. It sets the Err of each read that the view does not show. The caller must close the view.
func Open(e Engine, reads []Read) engine.View {
	for i := range reads {
		reads[i].BeforeView()
	}
	v := e.View()
	for i := range reads {
		reads[i].AfterView()
	}
	return v
}

// BeforeView takes steps 1 and 2.
func (r *Read) BeforeView() {
	if r.Err != nil {
		return
	}
	if r.Err = serves(r.Partition, r.Progress, r.Index); r.Err != nil {
		return
	}
	var free bool
	if r.since, free = r.Locks.Check(r.Keys); !free {
		r.Err = worker.ErrLocked
	}
}

// AfterView takes step 4.
func (r *Read) AfterView() {
	if r.Err != nil {
		return
	}
	if r.Err = serves(r.Partition, r.Progress, r.Index); r.Err != nil {
		return
	}
	// One key needs no second look at the locks: a transaction that has locked it since step 2 began after the read.
	if len(r.Keys) > 1 && !r.Locks.UnchangedSince(r.since) {
		r.Err = worker.ErrLocked
	}
}

// Applied returns an error unless a replica of p exists and has applied index. The progress of a replica that is removed, or replaced by
// a snapshot, falls to 0 before its data changes.
func Applied(p ring.PartitionID, progress *storage.Progress, index uint64) error {
	switch {
	case progress == nil || !progress.Reached(1):
		return &replica.NotLeaderError{Partition: p}
	case index > 0 && !progress.Reached(index):
		return readindex.ErrUnconfirmed
	}
	return nil
}

// serves is Applied for a client's read: it also returns the refusal of the replica's mode.
func serves(p ring.PartitionID, progress *storage.Progress, index uint64) error {
	if err := Applied(p, progress, index); err != nil {
		return err
	}
	return worker.Refusal(progress.Mode())
}

// ReplicaMeta returns the metadata of the replica of p in v, or a *replica.NotLeaderError if there is none. It takes the place of Applied
// for a reader that has no Progress. Without a replica, an absent key means nothing, and a present one may be overwritten.
func ReplicaMeta(v engine.Reader, p ring.PartitionID) (layout.Meta, error) {
	m, err := layout.ReadMeta(v, p)
	if err == nil && m.Applied == 0 {
		err = &replica.NotLeaderError{Partition: p}
	}
	return m, err
}
