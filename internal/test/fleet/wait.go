package fleet

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/ring"
)

// Patience is the time limit for waiting. It is much longer than necessary, because the machine may be busy.
const Patience = 4 * time.Minute

// Ready waits until the nodes report that they are ready.
func (f *Fleet) Ready(nodes ...int) {
	f.T.Helper()
	began := time.Now()
	for _, i := range nodes {
		var last string
		for {
			ok, reason := f.Nodes[i].IsReady()
			if ok {
				break
			}
			last = reason
			if time.Since(began) > Patience {
				f.T.Fatalf("%s is not ready; its last warning: %s; /readyz: %s", f.Nodes[i].Name, f.Nodes[i].lastWarning(), last)
			}
			f.backOff(began)
		}
	}
}

// Eventually waits until so returns true.
func (f *Fleet) Eventually(what string, so func() bool) {
	f.T.Helper()
	for deadline := time.Now().Add(Patience); !so(); f.Pause(100 * time.Millisecond) {
		if time.Now().After(deadline) {
			f.T.Fatalf("not within %v: %s", Patience, what)
		}
	}
}

// Within waits at most d until ok returns true.
func (f *Fleet) Within(d time.Duration, what string, ok func() bool) {
	f.T.Helper()
	for began := time.Now(); !ok(); f.backOff(began) {
		if time.Since(began) > d {
			f.T.Fatalf("waited in vain for %s", what)
		}
	}
}

// backOff pauses between two polls, the longer the more time has passed since the first. A poll may cost a TLS handshake or a process.
func (f *Fleet) backOff(began time.Time) {
	f.Pause(min(20*time.Millisecond+time.Since(began)/4, 400*time.Millisecond))
}

// Pause waits for d or the end of the test.
func (f *Fleet) Pause(d time.Duration) {
	select {
	case <-time.After(d):
	case <-f.T.Context().Done():
	}
}

// Settled waits until the cluster has n active nodes that share the partitions evenly.
func (f *Fleet) Settled(c *client.Client, n int) {
	f.T.Helper()
	deadline := time.Now().Add(Patience)
	for {
		state, ok := Describe(f.T.Context(), c, n)
		if ok {
			return
		}
		if time.Now().After(deadline) {
			f.T.Fatalf("cluster does not settle on %d nodes: %s", n, state)
		}
		f.Pause(100 * time.Millisecond)
	}
}

// KeysWithPrefix returns one key of each partition.
func KeysWithPrefix(t *testing.T, prefix string, partitions int) []string {
	t.Helper()
	r, err := ring.New(partitions)
	if err != nil {
		t.Fatal(err)
	}
	keys := make([]string, partitions)
	for i, missing := 0, partitions; missing > 0; i++ {
		key := fmt.Sprint(prefix, i)
		if p := r.Partition([]byte(key)); keys[p] == "" {
			keys[p] = key
			missing--
		}
	}
	return keys
}

// Describe returns the state of the nodes as text, and whether n are active and lead even shares of the partitions.
func Describe(ctx context.Context, c *client.Client, n int) (string, bool) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return err.Error(), false
	}
	active, leaders := 0, 0
	for _, node := range cl.Nodes {
		if node.State != "active" || !node.Alive {
			continue
		}
		active++
		if low := cl.Partitions / n; node.Leaders >= low && node.Leaders <= low+1 {
			leaders += node.Leaders
		}
	}
	return fmt.Sprintf("%+v", cl.Nodes), active == n && leaders == cl.Partitions
}
