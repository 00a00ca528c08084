package client

import (
	"context"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// noReservations stands for nodes below feature level 18. Package wholetest has the crowds of nodes that give reservations.
type noReservations struct{}

func (noReservations) reserve(context.Context, []reservedKey, time.Duration, time.Duration) (reservation, []api.Item) {
	return "", nil
}

func (noReservations) release(context.Context, reservation) {}

// modelCluster serves 2,000 requests a second in order of arrival, also those whose callers have gone. An answer takes latency more.
type modelCluster struct {
	latency time.Duration
	rng     *rand.Rand // safe for concurrent use

	mu               sync.Mutex // guards what follows
	busyUntil        time.Time
	versions         []int
	commits, unknown int
}

// request calls serve in its turn. It reports whether the answer has come before ctx ended.
func (m *modelCluster) request(ctx context.Context, serve func()) bool {
	if ctx.Err() != nil {
		return false
	}
	m.mu.Lock()
	queue := max(0, time.Until(m.busyUntil)) + time.Second/2000
	m.busyUntil = time.Now().Add(queue)
	m.mu.Unlock()
	time.Sleep(queue + m.latency)
	m.mu.Lock()
	defer m.mu.Unlock()
	serve()
	return ctx.Err() == nil
}

// readThenWrite is Client.Txn on two random keys, which may be the same.
func (m *modelCluster) readThenWrite(ctx context.Context, q *contention) (committed bool) {
	keys := [2]int{m.rng.IntN(len(m.versions)), m.rng.IntN(len(m.versions))}
	r := q.newRetrier(noReservations{})
	defer r.done(ctx)
	for {
		var read [2]int
		var changed []string
		for _, key := range keys {
			r.beforeRead(ctx, strconv.Itoa(key))
		}
		answered := m.request(ctx, func() { read = [2]int{m.versions[keys[0]], m.versions[keys[1]]} }) &&
			r.beforeCommit(ctx) && m.request(ctx, func() { changed = m.commit(ctx, keys, read) })
		if answered && changed == nil {
			return true
		}
		if !answered || !r.retry(ctx, changed, []reservedKey{{name: strconv.Itoa(keys[0])}, {name: strconv.Itoa(keys[1])}}) {
			return false
		}
	}
}

func (m *modelCluster) commit(ctx context.Context, keys, read [2]int) (changed []string) {
	for i, key := range keys {
		if m.versions[key] != read[i] {
			changed = append(changed, strconv.Itoa(key))
		}
	}
	if changed == nil {
		m.versions[keys[0]]++
		m.versions[keys[1]]++
	}
	if ctx.Err() != nil {
		m.unknown++
	} else if changed == nil {
		m.commits++
	}
	return changed
}

// TestCrowdOfWritersKeepsCommitting has 2,000 callers arrive within a second, and call again and again. One caller alone would commit 200
// times a second, or 10 times from far. The measured time includes two dips: the arrival, and the end of the longest timeout,
// when most callers begin anew.
func TestCrowdOfWritersKeepsCommitting(t *testing.T) {
	tier.NoRace(t)
	const callers, measured = 2000, 40 * time.Second
	const near, far = 2 * time.Millisecond, 50 * time.Millisecond
	for name, c := range map[string]struct {
		keys, clients int
		timeout       time.Duration
		leastRate     float64
		latency       time.Duration
	}{
		"one key, one client":     {1, 1, 6 * time.Second, 120, near},
		"one key, 20 clients":     {1, 20, 6 * time.Second, 120, near},
		"one key, a client each":  {1, callers, 30 * time.Second, 80, near},
		"20 keys, one client":     {20, 1, 6 * time.Second, 200, near},
		"20 keys, a client each":  {20, callers, 30 * time.Second, 160, near},
		"one key, one far client": {1, 1, 6 * time.Second, 8, far},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, queues := &modelCluster{latency: c.latency, rng: seed.Rand(t), versions: make([]int, c.keys)}, make([]contention, c.clients)
				crowd, leave := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				defer wg.Wait()
				defer leave()
				for i := range callers {
					wg.Go(func() {
						for committed := false; crowd.Err() == nil; {
							if !committed {
								time.Sleep(seed.N(m.rng, time.Second))
							}
							ctx, cancel := context.WithTimeout(crowd, c.timeout)
							committed = m.readThenWrite(ctx, &queues[i%c.clients])
							cancel()
						}
					})
				}
				time.Sleep(measured)
				m.mu.Lock()
				defer m.mu.Unlock()
				rate := float64(m.commits) / measured.Seconds()
				t.Logf("%.0f commits a second; %d outcomes are unknown", rate, m.unknown)
				if rate < c.leastRate || m.unknown > m.commits/100 {
					t.Errorf("want at least %.0f commits a second, and at most %d unknown outcomes", c.leastRate, m.commits/100)
				}
			})
		})
	}
}

// A writer that has lost often pauses for long. The others of its client must not wait for that.
func TestLongPauseStopsNoOtherWriter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q contention
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() {
			loser := q.newRetrier(noReservations{})
			defer loser.done(ctx)
			for loser.retry(ctx, []string{"key"}, []reservedKey{{name: "key"}}) {
				loser.beforeRead(ctx, "key")
				time.Sleep(5 * time.Millisecond)
			}
		})
		for range 20 {
			time.Sleep(time.Second)
			r := q.newRetrier(noReservations{})
			limited, cancel := context.WithTimeout(ctx, time.Second)
			if r.beforeRead(limited, "key"); limited.Err() != nil {
				t.Error("a writer has waited for 200 runs")
			}
			r.done(ctx)
			cancel()
		}
	})
}
