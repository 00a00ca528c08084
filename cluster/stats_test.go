package cluster

import (
	"context"
	"reflect"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
)

// A scrape that a busy worker does not answer shows what the last one did: a counter that falls to 0 would look like a
// restart.
func TestStatsOfABusyWorker(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := newTestCluster(t, 1).nodes[0]
		before := n.Stats(t.Context())
		if len(before.Groups) == 0 || before.LogDisk == 0 {
			t.Fatalf("an idle worker: %+v", before)
		}
		busy := make(chan struct{})
		n.executor.Do(func(*worker.Worker) { <-busy })
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		st := n.Stats(ctx)
		close(busy) // the worker goes on, and answers what nobody waits for any more
		if !reflect.DeepEqual(st.Groups, before.Groups) || st.LogDisk != before.LogDisk || st.Expired != before.Expired {
			t.Errorf("a busy worker: %d groups, a log of %d bytes", len(st.Groups), st.LogDisk)
		}
		if err := n.executor.Wait(t.Context(), func(*worker.Worker) {}); err != nil {
			t.Error(err)
		}
	})
}
