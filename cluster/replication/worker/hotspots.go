package worker

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/internal/load/hotkeys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// conflictWindow is the time that ContendedKeys looks back.
	conflictWindow = time.Minute
	// openFor is the age from which on a transaction is reported.
	openFor = time.Second
	// maxOpenTxns bounds the transactions that a group reports.
	maxOpenTxns = 100
)

// WaitingLock is a client lock, and how many clients wait for it.
type WaitingLock struct {
	Name    []byte `json:"name"`
	Waiters int    `json:"waiters"`
}

// OpenTxn is a transaction that has been in doubt, or has waited for a lock, for more than a second.
type OpenTxn struct {
	ID      command.TxnID    `json:"id"`
	Primary ring.PartitionID `json:"primary"`
	Millis  int64            `json:"ms"`

	// What the transaction waits for: a key or a client lock, and the transaction that holds it, if it is one.
	WaitsFor      []byte           `json:"waits_for,omitempty"`
	Holder        command.TxnID    `json:"holder,omitzero"`
	HolderPrimary ring.PartitionID `json:"holder_primary,omitempty"`
}

// ContendedKeys returns up to n keys for which writes and transactions have waited most often in the last minute.
func (w *Worker) ContendedKeys(n int) []hotkeys.Key {
	return w.leaders.conflicts.Top(w.now, conflictWindow, 1, n)
}

// noteConflict starts the measurement of a request that met a conflict.
func (l *leader) noteConflict(op *Op) {
	op.queuedAt, op.Waited = l.now, true
	c := l.lockQueue.ConflictOf(op.queueEntry, l.g.part.Locks())
	if c.Lock != nil && l.g.id != ring.MetaPartition && (c.Lock.Space == command.ItemSpace || c.Lock.Space == command.RangeSpace) {
		op.conflictKey = c.Lock.Key
	}
}

// noteConflictEnd ends the measurement, if there is one.
func (l *leader) noteConflictEnd(op *Op) {
	if op.conflictKey != nil {
		l.shared.conflicts.Add(op.conflictKey, l.now, l.now-op.queuedAt)
		op.conflictKey = nil
	}
}

// AddContention completes the groups that this node leads with their transactions and waiting clients.
func (w *Worker) AddContention(members []GroupMembers) {
	for i := range members {
		m := &members[i]
		if g := w.replicas.groups[m.Partition]; m.Leads && g.lead != nil {
			m.Locks, m.Txns = g.waitingLocks(), g.lead.openTxns()
		}
	}
}

func (g *group) waitingLocks() []WaitingLock {
	waiters := make(map[string]int)
	for _, waiter := range g.part.Leases().Waiters() {
		waiters[waiter.Name]++
	}
	var out []WaitingLock
	for _, name := range slices.Sorted(maps.Keys(waiters)) {
		out = append(out, WaitingLock{[]byte(name), waiters[name]})
	}
	return out
}

// openTxns are the transactions in doubt and those that wait for a lock.
func (l *leader) openTxns() []OpenTxn {
	var out []OpenTxn
	for _, o := range l.g.part.InDoubt() {
		if t, ok := l.inDoubt[o.ID]; ok && l.now-t.since > openFor {
			out = append(out, OpenTxn{ID: o.ID, Primary: o.Primary, Millis: (l.now - t.since).Milliseconds()})
		}
	}
	l.lockQueue.EachWaiting(func(r *lockqueue.Request) {
		op, ok := r.Owner.(*Op)
		if !ok || r.Txn.IsZero() || l.now-op.queuedAt <= openFor || len(out) >= maxOpenTxns {
			return
		}
		t := OpenTxn{ID: r.Txn, Primary: primaryOf(r), Millis: (l.now - op.queuedAt).Milliseconds()}
		t.setConflict(l.lockQueue.ConflictOf(r, l.g.part.Locks()))
		out = append(out, t)
	})
	return out
}

func (t *OpenTxn) setConflict(c lockqueue.Conflict) {
	if c.Lock == nil {
		return
	}
	t.WaitsFor = bytes.Clone(c.Lock.Key)
	switch {
	case c.Holder != nil:
		t.Holder, t.HolderPrimary = c.Holder.ID, c.Holder.Primary
	case !c.Ahead.Txn.IsZero():
		t.Holder, t.HolderPrimary = c.Ahead.Txn, primaryOf(c.Ahead)
	}
}

// primaryOf returns the primary partition of a queued transaction.
func primaryOf(r *lockqueue.Request) ring.PartitionID {
	op, ok := r.Owner.(*Op)
	if !ok {
		return 0
	}
	h, _ := command.Inspect(op.Data, nil) // it was inspected before it was queued
	return h.Primary
}
