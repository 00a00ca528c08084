package service_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// A transaction may wait for one that started earlier, once the cluster's level allows that.
func TestEarlierTransactionHasHigherRank(t *testing.T) {
	for level, falls := range map[feature.Level]bool{feature.FallingRanks - 1: false, feature.FallingRanks: true} {
		synctest.Test(t, func(t *testing.T) {
			g := newGroups(t)
			var ranks []command.Millis
			g.refuse = func(p ring.PartitionID, c *command.Command) error {
				if c.Kind == command.KindPrepare && p == c.Txn.Primary {
					ranks = append(ranks, c.Txn.Prepare.StartTS)
				}
				return nil
			}
			s := g.startWith(1, 1, service.Config{Level: func() feature.Level { return level }})
			defer s.Close()
			k := g.apart(2)
			for range 2 {
				if _, err := s.Transact(t.Context(), &txn.Request{Then: []command.TxnOp{put(k[0], "a"), put(k[1], "b")}}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Millisecond)
			}
			if len(ranks) != 2 || ranks[0] == ranks[1] || ranks[0] > ranks[1] != falls {
				t.Errorf("level %d: ranks %d, want them to fall: %t", level, ranks, falls)
			}
		})
	}
}
