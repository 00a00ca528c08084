package cluster

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// A batch gets a small value and several large ones from another node, and drops the large ones. The small value that it keeps must not
// keep the whole answer of that node in memory: the node's budget knows nothing of it.
func TestSmallResultKeepsNoAnswerOfAnotherNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const batches, large, size = 4, 7, 1 << 20
		c := newTestCluster(t, 2, func(cfg *Config) { cfg.Replicas = 1 })
		n, tag := c.nodes[0], ""
		for _, key := range c.keys() {
			if p, _ := n.router.Partition([]byte(key)); n.router.Leader(p) == c.nodes[1].ID() {
				tag = "{" + key + "}"
			}
		}
		small, big := keys.Write{Key: []byte(tag + "small"), Value: []byte("v")}, keys.Write{Key: []byte(tag + "large"), Value: make([]byte, size)}
		for _, w := range []keys.Write{small, big} {
			_, _, err := n.Write(t.Context(), w)
			c.must("put", err)
		}
		heap := func() int64 {
			var m runtime.MemStats
			runtime.GC()
			runtime.GC()
			runtime.ReadMemStats(&m)
			return int64(m.HeapAlloc)
		}
		pool := budget.NewPool(1 << 30)
		pool.Add(pool.Size()) // other requests hold the memory, so only the small value is admitted
		before := heap()
		kept, errs := make(chan [][]byte, batches), make(chan error, batches)
		for range batches {
			go func() {
				ops := []keys.BatchOp{{Get: true, Write: keys.Write{Key: small.Key}}}
				for range large {
					ops = append(ops, keys.BatchOp{Get: true, Write: keys.Write{Key: big.Key}})
				}
				n.Batch(budget.NewContext(t.Context(), pool), keys.Batch{Ops: ops, ValueBytes: 8 << 20, TotalBytes: 8 << 20}, func([]int, bool) {})
				var values [][]byte // as an answer in JSON keeps them until its last result is known, and until the client has read it
				for _, op := range ops {
					if op.Err == nil {
						values = append(values, op.Item.Value)
					}
				}
				if len(values) != 1 {
					errs <- fmt.Errorf("%d gets have succeeded, want only the small one", len(values))
				}
				kept <- values
			}()
		}
		var all [][]byte
		for range batches {
			all = append(all, <-kept...)
		}
		if len(errs) > 0 {
			t.Fatal(<-errs)
		}
		if grown := heap() - before; grown > batches*size {
			t.Errorf("%d results of one byte each keep %d MiB in memory", len(all), grown>>20)
		}
		runtime.KeepAlive(all)
	})
}

// The time of a batch ends while its client takes the first results. A write whose result has arrived meanwhile is not unknown.
func TestBatchReportsResultsThatCameInTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		n, w := c.nodes[0], keys.Write{Key: []byte("k"), Value: []byte("v")}
		c.must("the put that waits for a leader", c.put(0, "{k}other"))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		ops := []keys.BatchOp{{Write: w}, {Write: w, Err: router.ErrOverloaded}} // the second one ends first
		n.Batch(ctx, keys.Batch{Ops: ops}, func(_ []int, last bool) {
			if !last { // the client is slow
				c.must("a later put to the same partition", c.put(0, "{k}other"))
				cancel()
			}
		})
		c.must("get", c.get(0, "k", false))
		if ops[0].Err != nil {
			t.Errorf("the put was applied and answered before the batch's time ended, but its result is: %v", ops[0].Err)
		}
	})
}
