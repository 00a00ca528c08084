package service

import (
	"context"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// maxClosedGroups limits the groups of the collections that start at one tick. A collection costs two log entries in
// every group, and after a restart of the cluster each node needs one.
const maxClosedGroups = 4096

// removeDeadIncarnations works on the node that leads the metadata group: it removes dead incarnations from all groups (R11).
// If the node dies, the next leader starts again.
func (s *Service) removeDeadIncarnations(ctx context.Context) {
	for sched.Sleep(ctx, s.sched, incarnationGCInterval) {
		groups := 0
		for _, dead := range s.cfg.Groups.DeadIncarnations() {
			if groups < maxClosedGroups {
				groups += s.startIncarnationGC(dead)
			}
		}
	}
}

// startIncarnationGC starts a collection unless it runs, and returns the number of its groups.
func (s *Service) startIncarnationGC(dead DeadIncarnations) int {
	s.mu.Lock()
	if s.identity == nil || s.collecting[dead.Node] >= dead.First || s.ctx.Err() != nil {
		s.mu.Unlock()
		return 0
	}
	s.collecting[dead.Node] = dead.First
	groups := make([]ring.PartitionID, s.identity.Ring.Partitions())
	for i := range groups {
		groups[i] = ring.PartitionID(i)
	}
	s.mu.Unlock()
	s.cfg.Logger.Info("removing transaction state of a node's earlier incarnations", "node_id", uint32(dead.Node), "below", dead.First)
	var t *task
	t = s.newTask(txn.NewIncarnationGC(dead.Node, dead.First, groups), func(e *txn.Effects) {
		for i := range e.Recover {
			s.recoverFor(t, e.Recover[i])
		}
		if e.Finished {
			s.spawn(func(ctx context.Context) { s.incarnationsRemoved(ctx, dead) })
		}
	})
	t.step(txn.Start{})
	return len(groups)
}

// recoverFor recovers an open transaction that gc has found, and reports the end to gc.
func (s *Service) recoverFor(gc *task, o command.InDoubtTxn) {
	s.spawn(func(ctx context.Context) {
		if err := s.awaitRecovery(ctx, o); err != nil {
			return // the service stops
		}
		gc.step(txn.Recovered{ID: o.ID, Attempt: o.Attempt})
	})
}

// incarnationsRemoved stores in the metadata group that the incarnations are removed. If that fails, the next tick starts again.
func (s *Service) incarnationsRemoved(ctx context.Context, dead DeadIncarnations) {
	ctx, cancel := sched.WithTimeout(ctx, s.sched, defaultTimeout)
	defer cancel()
	if err := s.cfg.Groups.SetForgotten(ctx, dead.Node, dead.First); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.collecting, dead.Node)
	}
}
