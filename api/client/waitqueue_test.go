package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
)

// runWriters starts n writers one after another, each of which runs for 100 ms. It returns the order in which they ran, and the
// maximum number of concurrent ones. conflicts reports whether the first attempt of a writer has a conflict.
func runWriters(t *testing.T, q *contention, n int, conflicts func(i int) bool) (order []int, concurrent int) {
	var wg sync.WaitGroup
	var mu sync.Mutex
	running := 0
	for i := range n {
		wg.Go(func() {
			time.Sleep(time.Duration(i) * time.Millisecond)
			r := q.newRetrier(noReservations{})
			defer r.done(t.Context())
			r.beforeRead(t.Context(), "b")
			mu.Lock()
			order = append(order, i)
			running++
			concurrent = max(concurrent, running)
			mu.Unlock()
			time.Sleep(100 * time.Millisecond)
			if conflicts(i) && !r.retry(t.Context(), []string{"a", "b"}, []reservedKey{{name: "a"}}) {
				t.Error("gave up")
			}
			mu.Lock()
			running--
			mu.Unlock()
		})
	}
	wg.Wait()
	return order, concurrent
}

// openQueue returns a writer that had a conflict, so that there is a queue for its two keys, in which it holds a slot.
func openQueue(t *testing.T, q *contention) *retrier {
	r := q.newRetrier(noReservations{})
	if !r.retry(t.Context(), []string{"a", "b"}, []reservedKey{{name: "a"}}) {
		t.Fatal("gave up")
	}
	if r.slot == nil || q.queues.find("a") != r.slot || q.queues.find("b") != r.slot {
		t.Fatal("no queue for both keys")
	}
	return &r
}

func checkClosed(t *testing.T, q *contention) {
	t.Helper()
	if len(q.queues.byKey) != 0 || q.queues.count.Load() != 0 {
		t.Errorf("queues are left: %v, %d open", q.queues.byKey, q.queues.count.Load())
	}
}

// TestQueueOrder shows that writers with conflicts run one at a time and in order, even if some wait for longer than maxConflictPause.
func TestQueueOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &contention{}
		first := openQueue(t, q)
		time.AfterFunc(100*time.Millisecond, first.releaseSlot)
		order, concurrent := runWriters(t, q, 40, func(int) bool { return true })
		if !slices.IsSorted(order) || concurrent != 1 {
			t.Errorf("they ran in the order %v, %d concurrently", order, concurrent)
		}
		checkClosed(t, q)
	})
}

// TestQueueLimitGrows shows that the writers of a queue run concurrently again when they have no more conflicts.
func TestQueueLimitGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &contention{}
		first := openQueue(t, q)
		time.AfterFunc(100*time.Millisecond, first.releaseSlot)
		began := time.Now()
		_, concurrent := runWriters(t, q, 100, func(int) bool { return false })
		if took := time.Since(began); concurrent < 5 || took > 4*time.Second {
			t.Errorf("%d concurrent writers at most, in %v", concurrent, took)
		}
		checkClosed(t, q)
	})
}

// TestQueueTimeout shows that a writer stops waiting for a slot when its context ends, or after maxConflictPause.
func TestQueueTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &contention{}
		first := openQueue(t, q)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late, second := q.newRetrier(noReservations{}), q.newRetrier(noReservations{})
		begun := time.Now()
		late.beforeRead(ctx, "a")
		if late.slot != nil || time.Since(begun) != time.Second {
			t.Errorf("with an ended context it has a slot: %t, after %v", late.slot != nil, time.Since(begun))
		}
		begun = time.Now()
		second.beforeRead(t.Context(), "b")
		if second.slot != nil || time.Since(begun) != maxConflictPause {
			t.Errorf("after %v it has a slot: %t", time.Since(begun), second.slot != nil)
		}
		first.done(t.Context())
		late.done(t.Context())
		second.done(t.Context())
		checkClosed(t, q)
	})
}

// TestHangingWriterDelaysOnlyOneWait shows that later writers pass a writer that hangs with its slot, and still take turns among themselves.
func TestHangingWriterDelaysOnlyOneWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &contention{}
		hanging := openQueue(t, q)
		begun := time.Now()
		for range 10 {
			r := q.newRetrier(noReservations{})
			r.beforeRead(t.Context(), "a")
			r.done(t.Context())
		}
		if took := time.Since(begun); took != maxConflictPause {
			t.Errorf("ten writers have waited for %v", took)
		}
		next := openQueue(t, q)
		hanging.done(t.Context())
		if q.queues.find("a") != next.slot {
			t.Error("the end of the hanging writer has removed the new queue")
		}
		next.done(t.Context())
		checkClosed(t, q)
	})
}

// TestWaitIsNotPartOfTheRun shows that a run waits for a slot only once, and that this time does not count as a part of the run when
// retry estimates whether another run is possible before the deadline.
func TestWaitIsNotPartOfTheRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := &contention{}
		first := openQueue(t, q)
		ctx, cancel := context.WithTimeout(t.Context(), maxConflictPause+time.Second)
		defer cancel()
		r := q.newRetrier(noReservations{})
		begun := time.Now()
		r.beforeRead(ctx, "a")
		r.beforeRead(ctx, "b")
		if took := time.Since(begun); took != maxConflictPause {
			t.Errorf("it waited for %v", took)
		}
		if !r.retry(ctx, nil, nil) {
			t.Error("gave up a second before the deadline")
		}
		r.done(t.Context())
		first.done(t.Context())
		checkClosed(t, q)
	})
}

// TestReadsWaitForASlot shows that each method of a transaction that reads a key acquires a slot first.
func TestReadsWaitForASlot(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, err := New(Config{Nodes: []string{"127.0.0.1:1"}, MaxAttempts: 1, HTTPClient: &http.Client{Transport: testnet.Transport(t)}})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		first := openQueue(t, &c.contention)
		first.slot.limit = 2 // so that the next writer need not wait
		for name, read := range map[string]func(*Tx) error{
			"Get":    func(tx *Tx) error { _, err := tx.Get(t.Context(), "a"); return err },
			"GetAll": func(tx *Tx) error { _, err := tx.GetAll(t.Context(), "x", "a"); return err },
		} {
			r := c.newRetrier()
			if err := read(&Tx{client: c, retrier: &r}); err == nil {
				t.Errorf("%s succeeded without a node", name)
			}
			if r.slot != first.slot {
				t.Errorf("%s has read without a slot", name)
			}
			r.done(t.Context())
		}
		first.done(t.Context())
		checkClosed(t, &c.contention)
	})
}
