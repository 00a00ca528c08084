package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// The recovery has concluded, but the groups take no commit for a second. A query that spins meanwhile keeps virtual time from passing.
func TestStatusWaitsForTheConclusionToArrive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		g.leave(1, k[0], k[1])
		g.leave(1, k[1], k[0])
		until := time.Now().Add(time.Second)
		g.mu.Lock()
		g.refuse = func(_ ring.PartitionID, c *command.Command) error {
			if c.Kind == command.KindCommit && time.Now().Before(until) {
				return errNoLeader
			}
			return nil
		}
		g.mu.Unlock()
		primary := min(g.ring.Partition([]byte(k[0])), g.ring.Partition([]byte(k[1])))
		id := txn.FormatID(command.TxnID{Node: 7, Incarnation: 1, Seq: 1}, primary, clusterID)
		if status, err := s.TxnStatus(t.Context(), id); err != nil || status != txn.StatusCommitted {
			t.Errorf("the status is %d, %v", status, err)
		}
	})
}
