package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// G4: a worker at its bound reports that. The call ignores its context, so it keeps the only turn after its entry was skipped.
func TestWorkerAtItsBoundSaysSoAfterASkip(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 2)
		g := pointsGroup
		g.Concurrency = 1
		released := make(chan struct{})
		defer close(released)
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if e.Position.Number == 1 {
				<-released
			}
			return countEntry(ctx, tx, e)
		})
		time.Sleep(40 * time.Second)
		m.resume("{1}", 1)
		time.Sleep(time.Second)
		m.wantReported("{1} failing")
		m.wantPoints(10*time.Minute, map[string]int64{"{1}": 1})
		m.wantReason("The worker is at its concurrency")
	})
}

// A partner first refuses, and then hangs. Half of the turns are free when another journal fails once.
func TestHangingRetriesDelayNoOtherRetry(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(2, 1)
		g := pointsGroup
		g.Concurrency = 4
		var called sync.Map
		m.start(m.c, g, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			if _, again := called.LoadOrStore(e.ID(), true); !again {
				return errors.New("try again")
			}
			if e.Name != "{fine}" {
				<-ctx.Done()
			}
			return countEntry(ctx, tx, e)
		})
		time.Sleep(time.Minute)
		m.append("{fine}", 1)
		m.wantPoints(10*time.Minute, map[string]int64{"{fine}": 1})
	})
}

// The function leaves work to a goroutine.
func TestContextOfACommittedCallLastsAsLongAsTheWorker(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(1, 1)
		given := make(chan context.Context, 1)
		m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			given <- ctx
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(time.Second, want)
		if err := (<-given).Err(); err != nil {
			t.Errorf("the worker runs, but the context of its call has ended: %v", err)
		}
	})
}

// Nodes abort the commits for a while, as they do at a contended key. So the function runs again although it has read nothing.
func TestConflictsDoNotRaiseTheDefaultConcurrency(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(100, 1)
		healed := time.Now().Add(20 * time.Second)
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			aborted := r.URL.Path == api.PathTxn && time.Now().Before(healed)
			if aborted {
				clienttest.WriteProblem(w, r, api.ErrConflict)
			}
			return aborted
		})
		var mu sync.Mutex
		var calls, most int
		count := func(by int) {
			mu.Lock()
			defer mu.Unlock()
			calls += by
			most = max(most, calls)
		}
		stop := m.start(newClient(t, client.Config{Nodes: m.cluster.Addrs(), Direct: true, MaxAttempts: 1}), pointsGroup,
			func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				count(1)
				defer count(-1)
				time.Sleep(time.Second)
				return countEntry(ctx, tx, e)
			})
		m.wantPoints(2*time.Minute, want)
		stop()
		if most > 16 {
			t.Errorf("%d calls have run at a time, and none was slow", most)
		}
	})
}

// G4: all other journals go on. Each call reads a tariff. It changes once, while the call for {hangs} runs, and the second run hangs.
func TestHangingCallThatHasLostAConflictSlowsNoOtherJournal(t *testing.T) {
	for _, lost := range []bool{false, true} {
		testnet.Run(t, fmt.Sprint("lost ", lost), func(t *testing.T) {
			m := newMarket(t)
			var runs, handled atomic.Int64
			m.start(m.newClient(), pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				if _, err := tx.Get(ctx, "tariff"); err != nil {
					return err
				}
				if e.Name != "{hangs}" {
					handled.Add(1)
					return countEntry(ctx, tx, e)
				}
				if runs.Add(1) == 1 && lost {
					m.commit(client.NewTxn().Add("tariff", 1))
					return nil
				}
				<-ctx.Done()
				return ctx.Err()
			})
			m.append("{hangs}", 1)
			time.Sleep(10 * time.Minute)
			m.fill(1000, 1)
			time.Sleep(10 * time.Second)
			if got := handled.Load(); got < 1000 {
				t.Errorf("after 10 s, %d of 1000 other journals are handled", got)
			}
		})
	}
}

// A call takes one second, and a commit three. Turns in a commit let others begin, and wait for their place afterwards.
func TestCommitsLeaveTheDefaultConcurrencyToOtherCalls(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(100, 3)
		var calls, commits peak
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathTxn {
				commits.during(3 * time.Second)
			}
			return false
		})
		stop := m.start(m.newClient(), pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			calls.during(time.Second)
			return countEntry(ctx, tx, e)
		})
		m.wantPoints(2*time.Minute, want)
		stop()
		if calls.most != 16 || commits.most < 2*16 {
			t.Errorf("up to %d calls and %d commits ran at a time; want 16, and at least 32", calls.most, commits.most)
		}
	})
}

// peak has the highest number of things that ran at a time.
type peak struct {
	mu            sync.Mutex
	running, most int
}

func (p *peak) during(d time.Duration) {
	p.mu.Lock()
	p.running++
	p.most = max(p.most, p.running)
	p.mu.Unlock()
	time.Sleep(d)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running--
}

// The function reads nothing and takes 200 ms, so each entry has a commit of its own. A conflict aborts that of entry 1, once.
func TestOneConflictInTheMiddleOfATurnIsNoProblem(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		want := m.fill(1, 5)
		var armed atomic.Bool
		var calls atomic.Int64
		m.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			aborted := r.URL.Path == api.PathTxn && armed.CompareAndSwap(true, false)
			if aborted {
				clienttest.WriteProblem(w, r, api.ErrConflict)
			}
			return aborted
		})
		m.start(newClient(t, client.Config{Nodes: m.cluster.Addrs(), Direct: true, MaxAttempts: 1}), pointsGroup,
			func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				time.Sleep(200 * time.Millisecond)
				armed.Store(calls.Add(1) == 1)
				return countEntry(ctx, tx, e)
			})
		m.wantPoints(time.Minute, want)
		m.wantReported()
	})
}

// The second page of the journals hangs, as on a frozen node. The journals of the first page need not wait for it.
func TestJournalsThatAScanHasFoundDoNotWaitForItsNextPage(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.fill(1200, 1)
		m.create(pointsGroup)
		var hung, handled atomic.Int64
		m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != api.PathKV || r.URL.Query().Get(api.QueryCursor) == "" {
				return false
			}
			hung.Add(1)
			<-r.Context().Done()
			return true
		})
		m.start(m.newClient(), pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			handled.Add(1)
			return countEntry(ctx, tx, e)
		})
		time.Sleep(3 * time.Second)
		if handled.Load() == 0 {
			t.Errorf("no journal is handled after 3 s; %d requests hang", hung.Load())
		}
		time.Sleep(2 * time.Minute)
	})
}
