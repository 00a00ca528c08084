package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/internal/load/hotkeys"
	"github.com/ringkv/ringkv/storage/command"
)

// leader is what the leader of a group keeps in memory for one term. Losing it is safe: its requests fail, and clients repeat them
// at the next leader. Proposed entries are not part of it, since the next leader may commit them.
type leader struct {
	*workerTime
	g      *group
	shared *leaderShared

	lockQueue lockqueue.Queue
	reserved  reservations
	commits   []*Op // delayed commits, in order of arrival
	acquires  pendingAcquires
	inDoubt   inDoubtTxns
	expiring  map[expiringName]struct{} // of the requests that queueExpiries has in lockQueue
	hadRange  bool                      // a transaction with a range has arrived since the last tick
	proposed  maintenanceProposals
	nextStamp command.Millis // is the earliest time for the next stamp of an idle partition
	retained  retainedIndexes
	copies    copies
	paced     paceQueue
	watched   []uint64 // members that get each commit index at once

	// awaitsIndexedUntil is the tick until which a stopping leader hands over to no unindexed voter. It is 0 before it has met one.
	awaitsIndexedUntil int
}

// leaderShared is what the leaders on a node have in common.
type leaderShared struct {
	freezes       freezes
	hold          hold
	stopping      bool                 // see Worker.PrepareStop
	groupCommands int                  // the share of each group in nodeCommands, as of the last tick
	copyingGroups int                  // is the number of groups that share Config.CopyEntries, as of the last tick
	commitLatency time.Duration        // moving average, from proposing to applying
	roundTrip     time.Duration        // the longest one to another node
	roundTripTick int                  // at which roundTrip was read
	reservedBytes int                  // the memory of all reservations that are in force
	conflicts     hotkeys.Log          // of writes and transactions that waited for a key
	decisions     []lockqueue.Decision // reused memory
}

func newLeader(g *group, shared *leaderShared) *leader {
	return &leader{
		workerTime: &g.host.workerTime, g: g, shared: shared,
		lockQueue: *lockqueue.New(lockqueue.Limits{}), inDoubt: make(inDoubtTxns), retained: make(retainedIndexes),
		expiring: make(map[expiringName]struct{}), copies: make(copies),
		acquires: pendingAcquires{waiting: make(map[command.WaiterID]*Op), abandoned: make(map[command.WaiterID]abandonedWaiter)},
	}
}

// close fails all requests that wait at the leader, and leaves it empty. The term has ended, or the state machine has stopped.
func (l *leader) close(err error) {
	l.dropPaced(err)
	l.dropHeld()
	l.dropFrozen()
	for _, op := range l.commits {
		l.g.finish(op, err)
	}
	l.commits = nil
	l.closeReservations(err)
	for _, r := range l.lockQueue.Clear(nil) {
		if op, ok := r.Owner.(*Op); ok {
			op.finish(err)
		}
	}
	l.endWaits(err)
	clear(l.acquires.abandoned)
	clear(l.inDoubt)
	clear(l.expiring)
}

// updateLeader reports a new leader or term, and ends the previous leadership. It is called after each Ready, the only place where
// a replica changes its role. So g.lead is set exactly while the replica leads.
func (g *group) updateLeader(shared *leaderShared) {
	lead, term, cfg := g.rep.Leader(), g.rep.Term(), &g.host.cfg
	if lead == g.leader && term == g.term {
		if (g.lead != nil) != g.rep.Leading() { // a replica that begins or ceases to lead knows another leader than before
			panic(g.broken("the role changed in term %d, but not the leader", term))
		}
		return
	}
	if g.lead != nil {
		if !g.rep.HandingOver() && cfg.OnDeposed != nil {
			cfg.OnDeposed()
		}
		g.lead.close(g.notLeader())
	}
	g.leader, g.term, g.lead, g.handOverAt = lead, term, nil, g.host.now+handOverEvery
	if lead != 0 {
		g.presumedLeader = lead
	}
	g.delayed.commitUpdates = nil
	if g.rep.Leading() {
		g.lead = newLeader(g, shared)
	} else if lead != 0 {
		g.formerLeader = lead
	}
	if cfg.OnLead != nil {
		cfg.OnLead(g.id, lead, term)
	}
}

// take removes the elements that match from a list, and returns them in their order. The caller may add to the list while it handles them.
func take[T any](list *[]T, match func(T) bool) (taken []T) {
	*list = slices.DeleteFunc(*list, func(x T) bool {
		if !match(x) {
			return false
		}
		taken = append(taken, x)
		return true
	})
	return taken
}
