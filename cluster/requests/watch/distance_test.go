package watch_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
)

const roundTrip = 100 * time.Millisecond

// farView is a cluster in which each partition has two of ten sources, all a round trip away.
type farView struct{ view }

func (farView) Sources(p ring.PartitionID) []ring.NodeID {
	return []ring.NodeID{ring.NodeID(1 + p%10), ring.NodeID(1 + (p+1)%10)}
}

func (s farView) Read(ctx context.Context, node ring.NodeID, q watch.Query) ([]watch.Answer, error) {
	time.Sleep(roundTrip)
	return s.view.Read(ctx, node, q)
}

func TestResumingAsksEachNodeNotEachPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions = 256
		f := newFake(partitions, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10)
		h := watch.New(watch.Config{Cluster: farView{view{f, 1}}})
		defer h.Close()
		cursor := begin(t, h, "k", "").Cursor()
		for p := range ring.PartitionID(partitions) {
			f.commit(p, "k")
			f.commit(p, "other", "k")
		}
		time.Sleep(time.Second) // until the feed has read them

		began := time.Now()
		w := begin(t, h, "k", cursor)
		if took := time.Since(began); took > roundTrip {
			t.Errorf("the start takes %v, want one round trip", took)
		}
		got := make([][]string, partitions)
		for range 2 * partitions {
			e, err := w.Next(t.Context(), time.Minute)
			if e == nil {
				t.Fatal(err)
			}
			got[e.Partition] = append(got[e.Partition], string(e.Value))
		}
		if want := f.committed("k"); !slices.EqualFunc(got, want, slices.Equal) {
			t.Errorf("got %v, want %v", got, want)
		}
		if took := time.Since(began); took > 11*roundTrip {
			t.Errorf("catching up takes %v, want at most one round trip for each node", took)
		}
	})
}
