//go:build unix

package redis_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// Three workers, one at each node, count into the same hashes with the defaults of go-redis. Nothing fails, and round trips take 2 ms.
// Each increment that is acknowledged must be stored once.
func TestPipelinesOnSharedKeysAreAppliedOnce(t *testing.T) {
	const workers, rounds = 3, 3
	for _, tc := range []struct {
		name            string
		increments, ids int
		multi           bool
	}{
		{"HINCRBY", 1000, 2000, false},
		{"MULTI", 300, 200, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inCluster(t, settings{nodes: 3}, func(c *testCluster) {
				c.delay(time.Millisecond)
				time.Sleep(5 * time.Second)
				ctx := c.t.Context()
				var running sync.WaitGroup
				var acknowledged, failed atomic.Int64
				for i := range workers {
					dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return c.clients.Dial(ctx, addr) }
					app := goredis.NewClient(&goredis.Options{Addr: c.nodes[i%3].ip.String() + ":6379", Dialer: dial})
					defer app.Close()
					rng := rand.New(rand.NewPCG(uint64(i), 7))
					running.Go(func() {
						for range rounds {
							p, began := app.Pipeline(), time.Now()
							var results []goredis.Cmder
							for range tc.increments {
								key := fmt.Sprint("s", rng.IntN(tc.ids))
								if !tc.multi {
									results = append(results, p.HIncrBy(ctx, key, "n", 1))
									continue
								}
								p.Do(ctx, "MULTI")
								p.Do(ctx, "HINCRBY", key, "n", 1)
								p.Do(ctx, "EXPIRE", key, 600)
								results = append(results, p.Do(ctx, "EXEC"))
							}
							_, err := p.Exec(ctx)
							c.t.Logf("worker %d: %v, error %v", i, time.Since(began), err)
							for _, r := range results {
								if r.Err() == nil {
									acknowledged.Add(1)
								} else {
									failed.Add(1)
								}
							}
						}
					})
				}
				running.Wait()
				time.Sleep(10 * time.Second)
				r, stored := c.dial(0), int64(0)
				var reads []string
				for id := range tc.ids {
					reads = append(reads, fmt.Sprint("HGET s", id, " n"))
				}
				r.send(reads...)
				for range reads {
					n, _ := strconv.ParseInt(r.read().text, 10, 64)
					stored += n
				}
				if stored != acknowledged.Load() || failed.Load() > 0 {
					c.t.Errorf("%d increments were acknowledged and %d failed, but %d are stored", acknowledged.Load(), failed.Load(), stored)
				}
			})
		})
	}
}
