package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// A transaction may wait for one that started earlier.
func TestEarlierTransactionHasHigherRank(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroups(t)
		var ranks []command.Millis
		g.refuse = func(p ring.PartitionID, c *command.Command) error {
			if c.Kind == command.KindPrepare && p == c.Txn.Primary {
				ranks = append(ranks, c.Txn.Prepare.StartTS)
			}
			return nil
		}
		s := g.start(1, 1)
		defer s.Close()
		k := g.apart(2)
		for range 2 {
			if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "a"), put(k[1], "b")}}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Millisecond)
		}
		if len(ranks) != 2 || ranks[0] <= ranks[1] {
			t.Errorf("ranks %d, want them to fall", ranks)
		}
	})
}
