//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// checkPutsAreFast puts a key now and then for some time. On idle nodes that takes 2 ms.
func (w *world) checkPutsAreFast(c *plainClient, key string, lasts time.Duration) {
	for end := time.Now().Add(lasts); time.Now().Before(end) && !w.failed(); time.Sleep(200 * time.Millisecond) {
		began := time.Now()
		ok := c.put(w.within(patience), key)
		if took := time.Since(began); !ok || took > 100*time.Millisecond {
			w.fail("a small put of a free key has taken %v; it succeeds: %v", took, ok)
		}
	}
}

// lockByALostPartition starts transactions on keys and a key without a majority, and returns a key that one of them has locked.
func (w *world) lockByALostPartition(c *plainClient, keys []string, gone string) string {
	for i, key := range keys {
		body := fmt.Appendf(nil, `{"timeout":"30s","protocol":"2pc","then":[{"op":"add","key":"{%s}%d","by":1},{"op":"add","key":%q,"by":1}]}`, gone, i, key)
		go c.succeeds(w.within(patience), http.MethodPost, api.PathTxn, body)
	}
	w.pass(5 * time.Second)
	for _, key := range keys {
		if !c.succeeds(w.within(patience), http.MethodPut, "/v1/kv/"+key+"?timeout=200ms", []byte("1")) {
			return key
		}
	}
	w.fail("no key is locked")
	return ""
}

func TestPutsOfALockedKeyDelayNoOthers(t *testing.T) {
	tier.Long(t)
	s := distantShape(5, 32, 300*time.Microsecond)
	s.cores = 2
	playScript(t, s, func(w *world) {
		has, c := slices.Contains[[]string], w.newPlainClient(1, w.nodes[0])
		healthy := w.keyWhere(func(_ string, replicas []string) bool { return !has(replicas, "n4") && !has(replicas, "n5") })
		gone := w.keyWhere(func(_ string, replicas []string) bool { return has(replicas, "n4") && has(replicas, "n5") })
		var keys []string
		for i := range 40 {
			l, err := w.nodes[0].admin.Locate(w.within(patience), fmt.Sprint("hot", i))
			w.must(err)
			if l.Leader != "n4" && l.Leader != "n5" && (!has(l.Replicas, "n4") || !has(l.Replicas, "n5")) {
				keys = append(keys, fmt.Sprint("hot", i))
			}
		}
		w.kill(w.nodes[3], true)
		w.kill(w.nodes[4], true)
		locked := w.lockByALostPartition(c, keys, gone)
		defer repeatRequests(w, 300, pausing(func(ctx context.Context, _ int) { c.put(ctx, locked) }))()
		time.Sleep(500 * time.Millisecond)
		w.checkPutsAreFast(c, healthy, 12*time.Second)
	})
}

// Slow readers of a large value hold the memory for results, and further gets wait for it.
func TestWaitsForMemoryDelayNoOthers(t *testing.T) {
	tier.Long(t)
	s := distantShape(3, 8, 300*time.Microsecond)
	s.cores = 2
	s.memory = 512 << 20
	playScript(t, s, func(w *world) {
		c := w.newPlainClient(1, w.nodes[0])
		c.succeeds(w.within(patience), http.MethodPut, "/v1/kv/large", make([]byte, 1<<20))
		defer repeatRequests(w, 150, func(ctx context.Context, _ int) {
			if resp, err := c.send(ctx, http.MethodGet, "/v1/kv/large", nil); err == nil {
				time.Sleep(1500 * time.Millisecond)
				_, _ = io.Copy(io.Discard, resp.Body)
				_ = resp.Body.Close()
			}
		})()
		w.checkPutsAreFast(c, "small", 6*time.Second)
	})
}
