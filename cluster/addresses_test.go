package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// n2 is down while n3 joins and becomes the only voter of the metadata group. n2 hears of n3 only by answering it.
func TestReturningNodeAnswersLeaderThatJoinedMeanwhile(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 3, func(_ int, c *Config) { c.Replicas, c.Partitions = 1, 1 })
		s := r.firstState(2)
		place(s, 0, 1)
		r.found(s)
		r.start(1, 2)
		r.awaitReady()
		hash := [32]byte{7}
		token, err := r.running[1].tokens.Create(t.Context(), hash, meta.Token{Name: "shop"}, 0)
		r.must("create token", err)
		r.wait("n2 has the token", func() bool { _, err := r.running[2].tokens.Find(t.Context(), hash, time.Now()); return err == nil })
		r.stop(2)
		r.start(3)
		r.awaitReady()
		r.change(1, func(s *meta.State) (*meta.State, error) { return s.Drain(2) })
		r.change(1, func(s *meta.State) (*meta.State, error) { return s.Drain(1) })
		r.awaitMetaVoters(3)
		r.must("revoke token", r.running[3].tokens.Revoke(t.Context(), token.ID))

		r.start(2)
		r.wait("n2 knows n3", func() bool { _, ok := r.running[2].router.State().Node(3); return ok })
		r.awaitReady()
		if _, err := r.running[2].tokens.Find(t.Context(), hash, time.Now()); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("n2 is ready, and looks up a revoked token: %v", err)
		}
	})
}

// n3 is down while n4 joins and replaces n1. Then n2 fails and n3 returns: only n4 can be elected, and needs the vote of n3.
func TestReturningNodeVotesForMemberThatJoinedMeanwhile(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		r := newRoster(t, 4)
		r.found(r.firstState(3))
		r.start(1, 2, 3)
		r.awaitReady()
		r.stop(3)
		r.start(4)
		r.wait("n4 is a member", r.running[4].proc.IsMember)
		r.change(2, func(s *meta.State) (*meta.State, error) { return s.Drain(1) })
		r.awaitMetaVoters(2, 3, 4)
		r.wait("no group needs n1", func() bool {
			empty, err := executor.Ask(t.Context(), r.running[1].executor, (*worker.Worker).NotNeeded)
			return err == nil && empty
		})
		r.stop(1, 2)

		r.start(3)
		r.awaitLeaders(4)
		r.awaitLeaders(3)
	})
}
