package service_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// With many partitions the groups take turns for their watermarks, and all get one.
func TestLoneWatermarksAreLimited(t *testing.T) {
	const many, perSecond = 256, 64
	synctest.Test(t, func(t *testing.T) {
		g := newGroupsOf(t, many)
		s := g.start(1, 1)
		defer s.Close()
		var r txn.Request
		for i, used := 0, map[ring.PartitionID]bool{}; len(used) < many; i++ {
			key := fmt.Sprint("k", i)
			if p := g.ring.Partition([]byte(key)); !used[p] {
				used[p], r.Then = true, append(r.Then, put(key, "x"))
			}
		}
		if _, err := s.Transact(t.Context(), &r); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second / 2) // virtual
		for second := 1; second <= many/perSecond+1; second++ {
			time.Sleep(time.Second)
			g.mu.Lock()
			if got, want := g.applied[command.KindWatermark], min(second*perSecond, many); got != want {
				t.Errorf("%d watermarks after %d s, want %d", got, second, want)
			}
			g.mu.Unlock()
		}
	})
}
