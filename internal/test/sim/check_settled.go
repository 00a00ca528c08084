package sim

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// expirySlack is how long after its TTL and the last fault a lock may still be held: an election, and the leader's delay.
const expirySlack = 3 * time.Second

// watchLockExpiry checks, from the end of the faults on, that no lock is held forever.
func (w *world) watchLockExpiry() {
	if w.cfg.LockClients <= 0 {
		return
	}
	var look func()
	look = func() {
		for _, l := range w.locks.all {
			if l.heldTooLong() {
				w.violate("lock %s is held with token %d since %v, although it was neither requested nor renewed since %v",
					l.name, l.holder, l.heldSince, l.lastCommand)
			}
		}
		if !w.finished {
			w.after(settleStep, look)
		}
	}
	look()
}

func (l *lock) heldTooLong() bool {
	w := l.w
	lease, err := w.readLease(l)
	if err == nil && lease.FencingToken != l.holder {
		// It may have been granted from the queue to a client that has left. Then its TTL starts now.
		l.holder, l.heldSince = lease.FencingToken, w.now
	}
	end := max(l.lastCommand, l.heldSince, w.faultsEndedAt) + maxLockTTL + expirySlack
	return w.now > end && err == nil && lease.Waiters == 0
}

var errNoLeader = errors.New("the group has no leader")

// readLease returns the lock as stored by its group's leader. It returns storage.ErrNotFound if the lock is free.
func (w *world) readLease(l *lock) (lease.Lease, error) {
	part, err := w.partition(l.group)
	if err != nil {
		return lease.Lease{}, err
	}
	n, _ := w.leaderOf(l.group)
	if part == nil || n == nil {
		return lease.Lease{}, errNoLeader
	}
	v := n.engine.View()
	defer v.Close()
	return part.Leases().Read(v, []byte(l.name), part.Meta().Clock)
}

// locksUnsettled returns nil if all locks are free and have no waiters.
func (w *world) locksUnsettled() error {
	if w.cfg.LockClients <= 0 {
		return nil
	}
	if w.locks.pending > 0 {
		return fmt.Errorf("%d lock acquires are not answered", w.locks.pending)
	}
	for _, l := range w.locks.all {
		if lease, err := w.readLease(l); !isNotFound(err) {
			return fmt.Errorf("lock %s is held, %d clients wait for it: %w", l.name, lease.Waiters, err)
		}
	}
	return nil
}

// unsettled returns nil if all members are active and up to date, every group has its placed members and leader, and no
// transaction, lock or obsolete replica is left.
func (w *world) unsettled() error {
	if s := &w.suspender; s.busy {
		return fmt.Errorf("a suspension has not ended: epoch %d was sent, and %d is confirmed", s.epoch, s.confirmed)
	}
	s := w.latestState()
	if s == nil {
		return errors.New("no node knows the cluster")
	}
	for _, n := range w.nodes {
		if !n.diskLost && n.worker == nil {
			return fmt.Errorf("node %s is not up", n.name)
		}
	}
	for _, m := range s.Present() {
		if m.State != meta.Active || m.Down || !w.alive(m.ID) {
			return fmt.Errorf("member %s (%d) is %s, down %t, alive %t", m.Name, m.ID, m.State, m.Down, w.alive(m.ID))
		}
		if t := w.nodeByID(m.ID).worker.State(); t == nil || t.Epoch != s.Epoch {
			return fmt.Errorf("member %s does not know epoch %d", m.Name, s.Epoch)
		}
	}
	for _, p := range w.allGroups() {
		if err := w.groupUnsettled(p, targetOf(s, p)); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	if err := errors.Join(w.txnsUnsettled(s), w.locksUnsettled(), w.checks.unsettled()); err != nil {
		return err
	}
	return errors.Join(w.leftovers(s), w.indexesUnsettled())
}

func (w *world) allGroups() []ring.PartitionID {
	out := []ring.PartitionID{ring.MetaPartition}
	for p := range w.cfg.Partitions {
		out = append(out, ring.PartitionID(p))
	}
	return out
}

func targetOf(s *meta.State, p ring.PartitionID) replica.Target {
	if p == ring.MetaPartition {
		return s.MetaTarget()
	}
	return s.Target(p)
}

// groupUnsettled returns nil if a group has its placed members, all with the same applied index, and its preferred leader.
func (w *world) groupUnsettled(p ring.PartitionID, t replica.Target) error {
	var applied []uint64
	leaders := 0
	for _, id := range append(slices.Clone(t.Voters), t.Learners...) {
		st, ok := w.nodeByID(id.Node()).status(p)
		if !ok {
			return fmt.Errorf("no replica on node %d", id.Node())
		}
		if st.Expired > 0 || st.Overdue > 0 {
			return fmt.Errorf("%d expired keys are not purged, others are overdue by %v", st.Expired, st.Overdue)
		}
		applied = append(applied, st.Applied)
		if st.Role != "leader" {
			continue
		}
		leaders++
		if !st.AtTarget || st.Lag != 0 {
			return fmt.Errorf("leader on node %d is not settled, lag %d", id.Node(), st.Lag)
		}
		if !t.AnyLeader && id != t.Voters[0] {
			return fmt.Errorf("led by %v, not by %v", id, t.Voters[0])
		}
	}
	if leaders != 1 {
		return fmt.Errorf("%d leaders", leaders)
	}
	if slices.Min(applied) != slices.Max(applied) {
		return fmt.Errorf("applied indexes %v", applied)
	}
	return nil
}

func (n *node) status(p ring.PartitionID) (worker.GroupStatus, bool) {
	all := n.worker.Status()
	i := slices.IndexFunc(all, func(st worker.GroupStatus) bool { return st.Partition == p })
	if i < 0 || n.worker.Installing() > 0 {
		return worker.GroupStatus{}, false
	}
	return all[i], true
}

// leftovers returns an error if a node has a replica, or data of one, that is not placed on it.
func (w *world) leftovers(s *meta.State) error {
	for _, n := range w.runningNodes() {
		v := n.engine.View()
		stored, err := layout.Partitions(v)
		v.Close()
		if err != nil {
			return err
		}
		for _, p := range stored {
			t := targetOf(s, p)
			here := func(id replica.ID) bool { return id.Node() == n.id }
			if !slices.ContainsFunc(t.Voters, here) && !slices.ContainsFunc(t.Learners, here) {
				return fmt.Errorf("node %s still holds partition %d", n.name, p)
			}
		}
		if n.worker.Busy() {
			return fmt.Errorf("node %s is busy", n.name)
		}
	}
	return nil
}

// txnsUnsettled returns nil if nothing is left to do (invariant I13): no coordinator, recovery, vote or lock, all watermarks
// delivered, and all dead incarnations swept.
func (w *world) txnsUnsettled(s *meta.State) error {
	if w.cfg.TxnClients <= 0 {
		return nil
	}
	for _, n := range w.runningNodes() {
		if n.txns.incarnation == 0 {
			return fmt.Errorf("node %s has no incarnation", n.name)
		}
		if c := n.txns.service.TxnCounts(); c.Running+c.Recovering > 0 {
			return fmt.Errorf("node %s has unfinished transactions: %d coordinated, %d in recovery", n.name, c.Running, c.Recovering)
		}
	}
	for i := range s.Nodes {
		if m := &s.Nodes[i]; max(1, m.ForgottenBelow) < liveFrom(m) {
			return fmt.Errorf("incarnations of node %d below %d are swept only to %d", m.ID, liveFrom(m), m.ForgottenBelow)
		}
	}
	for p := range ring.PartitionID(w.cfg.Partitions) {
		if err := w.partitionAtRest(p); err != nil {
			return fmt.Errorf("partition %d: %w", p, err)
		}
	}
	return w.txns.remembered()
}

// remembered returns nil if watermarks or sweeps have made every group forget every transaction. All groups must be settled.
func (x *txnRecords) remembered() error {
	views := x.w.views()
	defer closeAll(views)
	for ; x.forgotten < len(x.all); x.forgotten++ {
		f := x.all[x.forgotten]
		for _, p := range f.plan.Participants() {
			st, err := storage.ReadTxn(views[p], p, f.id)
			if err != nil {
				return err
			}
			if !f.isForgotten(st.State) {
				return fmt.Errorf("transaction %v: partition %d still has it in state %d", f.id, p, st.State)
			}
		}
	}
	return nil
}

func (w *world) partitionAtRest(p ring.PartitionID) error {
	part, err := w.partition(p)
	switch {
	case err != nil:
		return err
	case part == nil:
		return fmt.Errorf("no leader")
	case len(part.InDoubt()) > 0:
		return fmt.Errorf("%d transactions in doubt, the first is %v", len(part.InDoubt()), part.InDoubt()[0].ID)
	case part.Locks().Len() > 0:
		return fmt.Errorf("%d keys are locked", part.Locks().Len())
	}
	if due, some := part.NextGC(); some && due <= part.Meta().Clock {
		return fmt.Errorf("records of finished transactions are left")
	}
	return nil
}

// maxInDoubt is how long an attempt may be in doubt after the last fault: elections, the leaders' timeout, and a recovery.
const maxInDoubt = 8 * time.Second

// watchInDoubt checks, from the end of the faults on, how long attempts stay in doubt.
func (w *world) watchInDoubt() {
	if w.cfg.TxnClients <= 0 {
		return
	}
	type attempt struct {
		p ring.PartitionID
		t command.TxnID
		a command.Attempt
	}
	since := make(map[attempt]time.Duration)
	var look func()
	look = func() {
		still := make(map[attempt]time.Duration)
		for p := range ring.PartitionID(w.cfg.Partitions) {
			part, err := w.partition(p)
			if err != nil || part == nil {
				continue // no leader yet
			}
			for _, o := range part.InDoubt() {
				k := attempt{p, o.ID, o.Attempt}
				first, known := since[k]
				if !known {
					first = w.now
				}
				still[k] = first
				w.stats.LongestInDoubt = max(w.stats.LongestInDoubt, w.now-first)
				if w.now-first > maxInDoubt {
					w.violate("partition %d: attempt %d of %v is in doubt %v after the faults", p, o.Attempt, o.ID, w.now-first)
				}
			}
		}
		since = still
		if !w.finished {
			w.after(settleStep, look)
		}
	}
	look()
}
