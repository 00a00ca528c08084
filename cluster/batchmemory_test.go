package cluster

import (
	"context"
	"errors"
	"runtime"
	"runtime/pprof"
	"slices"
	"strings"
	"testing"
	"weak"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// A batch ends while its write waits for the worker, as behind a slow disk. Its request then gives its memory back to the budget, so the
// write must keep nothing of the batch.
func TestEndedBatchKeepsNoMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, w := c.nodes[0], keys.Write{Key: []byte("k")}
		_, _, err := n.Write(t.Context(), w)
		c.must("the put that waits for a leader", err)
		stalled, resume := make(chan struct{}), make(chan struct{})
		defer close(resume)
		n.executor.Do(func(*worker.Worker) { close(stalled); <-resume })
		<-stalled

		run := func() weak.Pointer[byte] {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			value := make([]byte, 1<<20)
			ops := []keys.BatchOp{{Write: w}, {Write: keys.Write{Value: value}, Err: router.ErrOverloaded}}
			n.Batch(ctx, keys.Batch{Ops: ops}, func([]int, bool) { cancel() })
			if !errors.Is(ops[0].Err, router.ErrUnknownOutcome) {
				t.Errorf("the waiting put: %v", ops[0].Err)
			}
			return weak.Make(&value[0])
		}
		value := run()
		if runtime.GC(); value.Value() != nil {
			t.Error("the waiting put keeps the value of another operation")
		}
	})
}

// Gets that have left their batch keep only the values that it will return, also while it takes no results because its client is slow.
// Otherwise they would fill the node's memory, for which the batch itself may wait.
func TestGetsThatGoAloneKeepNoSurplusValues(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const size, gets, returned = 256 << 10, 32, 2
		c := newTestCluster(t, 1)
		n, w := c.nodes[0], keys.Write{Key: []byte("k"), Value: make([]byte, size)}
		_, _, err := n.Write(t.Context(), w)
		c.must("put", err)
		pool := budget.NewPool(1 << 30)
		pool.Add(pool.Size()) // so the gets leave the batch
		ctx := budget.NewContext(t.Context(), pool)
		ops := append(slices.Repeat([]keys.BatchOp{{Get: true, Write: w}}, gets), keys.BatchOp{Get: true, Write: keys.Write{Key: []byte("{k}absent")}})
		calls := 0
		n.Batch(ctx, keys.Batch{Ops: ops, ValueBytes: size, TotalBytes: returned * size}, func([]int, bool) {
			if calls++; calls == 1 { // for the absent key
				pool.Add(-pool.Size())
				return
			}
			c.wait("the end of the gets", func() bool {
				var stacks strings.Builder
				_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1)
				return !strings.Contains(stacks.String(), "startAlone")
			})
			if used := pool.Used(); used > gets*size/4 {
				t.Errorf("%d bytes are in use for %d values of %d", used, returned, size)
			}
		})
		if rest := slices.DeleteFunc(ops[:gets], func(op keys.BatchOp) bool { return errors.Is(op.Err, keys.ErrBatchFull) }); len(rest) != returned || calls < 2 {
			t.Errorf("%d gets are not refused, after %d reports", len(rest), calls)
		}
	})
}
