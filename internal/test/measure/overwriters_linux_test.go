package measure

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/measure/sizetest"
)

const overwriterCount = 16

// overwriters overwrite random keys of a large partition, and remember the last value that was acknowledged for each.
type overwriters struct {
	c    *client.Client
	keys int
	skip int // keys between two that they overwrite

	perSecond atomic.Int64 // puts of all together; 0: as many as they can
	puts      atomic.Int64 // that were acknowledged

	mu      sync.Mutex  // guards what follows
	values  map[int]int // by key, the number of its value
	unknown map[int]bool
	slowest time.Duration
	failed  int
}

// largeKey returns keys in ascending order, which the engine loads with the fewest merges.
func largeKey(i int) string { return fmt.Sprintf("order/%09d", i) }

// run overwrites keys until ctx ends. No two writers share a key.
func (o *overwriters) run(ctx context.Context) {
	var writers sync.WaitGroup
	for w := range overwriterCount {
		writers.Go(func() {
			for ctx.Err() == nil {
				began := time.Now()
				stride := o.skip + 1
				o.put(context.WithoutCancel(ctx), (rand.N(o.keys/stride/overwriterCount)*overwriterCount+w)*stride)
				if rate := o.perSecond.Load(); rate > 0 {
					time.Sleep(overwriterCount*time.Second/time.Duration(rate) - time.Since(began))
				}
			}
		})
	}
	writers.Wait()
}

func (o *overwriters) put(ctx context.Context, key int) {
	value, began := rand.N(1<<30), time.Now()
	_, err := o.c.Put(ctx, largeKey(key), sizetest.Value(value, sizeValueBytes))
	o.mu.Lock()
	defer o.mu.Unlock()
	o.slowest = max(o.slowest, time.Since(began))
	if err != nil { // it may take effect at any later time
		o.unknown[key] = true
		o.failed++
		return
	}
	o.values[key] = value
	o.puts.Add(1)
}

// worst returns the longest time of a put and the number of failed ones since its last call.
func (o *overwriters) worst() (slowest time.Duration, failed int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	slowest, failed = o.slowest, o.failed
	o.slowest, o.failed = 0, 0
	return slowest, failed
}

// verify reads all keys with an acknowledged put through c, after run has returned. It returns their number.
func (o *overwriters) verify(ctx context.Context, c *client.Client) (int, error) {
	var reads errgroup.Group
	reads.SetLimit(64)
	verified := 0
	for key, value := range o.values {
		if o.unknown[key] {
			continue
		}
		verified++
		reads.Go(func() error {
			item, err := c.Get(ctx, largeKey(key))
			if err == nil && !bytes.Equal(item.Value, sizetest.Value(value, sizeValueBytes)) {
				err = fmt.Errorf("%s lacks its last acknowledged value", largeKey(key))
			}
			return err
		})
	}
	return verified, reads.Wait()
}
