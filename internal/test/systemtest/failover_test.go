package systemtest

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// TestFailover kills each node in turn, and shows that the other nodes serve all keys that it led. With -v it logs
// how long the first reads take.
func TestFailover(t *testing.T) {
	t.Parallel()
	fleet.InWay(t, testFailover, fleet.Today, fleet.Mixed, fleet.Secured)
}

func testFailover(t *testing.T) {
	f := fleet.New(t, 3)
	f.Start(0)
	f.Ready(0)
	f.Start(1)
	f.Start(2)
	f.Ready(0, 1, 2)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 3)
	var keys []string
	for i := range 200 {
		key := fmt.Sprintf("key/%d", i)
		if _, err := c.Put(t.Context(), key, []byte(key)); err != nil {
			t.Fatal(err)
		}
		keys = append(keys, key)
	}
	for i, p := range f.Nodes {
		led := keysLedBy(f, c, p.Name, keys)
		if len(led) == 0 {
			t.Fatalf("%s leads none of %d keys", p.Name, len(keys))
		}
		p.Kill()
		took := readAll(f, c, led)
		t.Logf("%s killed: %d keys that it led were read again, half of them within %v, all within %v",
			p.Name, len(led), took[len(took)/2].Round(time.Millisecond), took[len(took)-1].Round(time.Millisecond))
		f.Start(i)
		f.Ready(i)
		f.Settled(c, 3)
	}
}

// keysLedBy returns the keys whose partitions the named node leads.
func keysLedBy(f *fleet.Fleet, c *client.Client, name string, keys []string) []string {
	f.T.Helper()
	var led []string
	for _, key := range keys {
		at, err := c.Locate(f.T.Context(), key)
		if err != nil {
			f.T.Fatal(err)
		}
		if at.Leader == name {
			led = append(led, key)
		}
	}
	return led
}

// readAll reads all keys in parallel, and returns the sorted latencies.
func readAll(f *fleet.Fleet, c *client.Client, keys []string) []time.Duration {
	f.T.Helper()
	ctx, cancel := context.WithTimeout(f.T.Context(), fleet.Patience)
	defer cancel()
	took := make([]time.Duration, len(keys))
	errs := make([]error, len(keys))
	var wg sync.WaitGroup
	begun := time.Now()
	for i, key := range keys {
		wg.Go(func() {
			var item client.Item
			if item, errs[i] = c.Get(ctx, key); errs[i] == nil && string(item.Value) != key {
				errs[i] = fmt.Errorf("it is %q", item.Value)
			}
			took[i] = time.Since(begun)
		})
	}
	wg.Wait()
	for i, err := range errs {
		if err != nil {
			f.T.Fatalf("get %s after the kill of its leader: %v", keys[i], err)
		}
	}
	slices.Sort(took)
	return took
}
