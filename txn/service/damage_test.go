package service_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/txn"
)

// A leader refuses the prepare, since it has lost a key. The client must learn that, and not that the partition has no leader.
func TestTransactionWithALostKeyNamesTheDamage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		g.mu.Lock()
		g.refuse = func(p ring.PartitionID, c *command.Command) error {
			if p == g.ring.Partition([]byte(k[0])) && (c.Kind == command.KindPrepare || c.Kind == command.KindSingle) {
				return errors.Join(errNoLeader, engine.ErrCorrupt)
			}
			return nil
		}
		g.mu.Unlock()
		r := &txn.Request{Then: []command.TxnOp{put(k[0], "x"), put(k[1], "x")}, Protocol: command.TwoPhase, Timeout: 300 * time.Millisecond}
		if _, err := s.Transact(t.Context(), r); !errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("got %v", err)
		}
		g.eventually("it has not ended", func() bool { return s.TxnCounts().Running == 0 })
	})
}
