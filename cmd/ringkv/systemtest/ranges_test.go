package systemtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/tier"
)

var rangeKills = flag.Int("range-kills", 3, "how many nodes TestRanges kills, one after the other")

// rangeLoad is the clients of TestRanges. They end their round when stop is set, so that every outcome is known.
type rangeLoad struct {
	t    *testing.T
	c    *client.Client
	stop atomic.Bool

	hours, jobs, pages, payments atomic.Int64 // progress
}

// TestRanges kills each node in turn. Meanwhile exactly one of the concurrent bookings of an hour must win, a queue must give each job
// once, and each snapshot page of a bank must have the right sum.
func TestRanges(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testRanges, fleet.Today, fleet.Secured)
}

func testRanges(t *testing.T) {
	f := fleet.New(t, 3)
	f.Extra = []string{"--partitions", "16"}
	for i := range f.Nodes {
		f.Start(i)
		f.Ready(i)
	}
	l := &rangeLoad{t: t, c: f.Client()}
	defer l.c.Close()
	var all sync.WaitGroup
	defer func() {
		l.stop.Store(true)
		all.Wait()
		t.Logf("%d hours booked, %d jobs taken; %d snapshots beside %d payments", l.hours.Load(), l.jobs.Load(), l.pages.Load(), l.payments.Load())
	}()
	all.Go(l.bookRooms)
	all.Go(l.runQueue)
	all.Go(l.runBank)
	l.awaitProgress(f)
	for n := range *rangeKills {
		i := n % len(f.Nodes)
		f.Nodes[i].Kill()
		l.awaitProgress(f)
		f.Start(i)
		f.Ready(i)
	}
	l.awaitProgress(f)
}

// awaitProgress waits until each kind of client has done some more.
func (l *rangeLoad) awaitProgress(f *fleet.Fleet) {
	hours, jobs, pages, payments := l.hours.Load(), l.jobs.Load(), l.pages.Load(), l.payments.Load()
	f.Eventually("all clients make progress", func() bool {
		return l.t.Failed() || l.hours.Load() > hours+3 && l.jobs.Load() > jobs+20 && l.pages.Load() > pages+3 && l.payments.Load() > payments+10
	})
}

// untilDecided repeats a read, or a write with ExactlyOnce, while it fails without effect. It returns nil or a false condition; other errors fail
// the test.
func (l *rangeLoad) untilDecided(call func(ctx context.Context) error) error {
	ctx, cancel := context.WithTimeout(l.t.Context(), fleet.Patience)
	defer cancel()
	for {
		err := call(ctx)
		switch {
		case err == nil, errors.Is(err, client.ErrConditionFailed):
			return err
		case ctx.Err() != nil, errors.Is(err, client.ErrUnknownOutcome), !isTransient(err):
			l.t.Error(err)
			l.stop.Store(true)
			return err
		}
	}
}

func isTransient(err error) bool {
	return errors.Is(err, client.ErrUnavailable) || errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrOverloaded)
}

func (l *rangeLoad) transact(t *client.Txn) (r *client.TxnResult, err error) {
	err = l.untilDecided(func(ctx context.Context) (err error) {
		r, err = l.c.Transact(ctx, t)
		return err
	})
	return r, err
}

// bookRooms lets four guests want each hour at once. Each writes a key of its own, so only the range makes them conflict.
func (l *rangeLoad) bookRooms() {
	for hour := 0; !l.stop.Load(); hour++ {
		prefix := fmt.Sprintf("{room%d}/", hour%8) // so that every node leads some
		during := client.Range{Prefix: prefix, Start: fmt.Sprintf("%s%06d", prefix, hour), End: fmt.Sprintf("%s%06d", prefix, hour+1)}
		var guests sync.WaitGroup
		won := make([]string, 4)
		for guest := range won {
			guests.Go(func() {
				if key := fmt.Sprintf("%s:%d", during.Start, guest); l.book(during, key) {
					won[guest] = key
				}
			})
		}
		guests.Wait()
		won = slices.DeleteFunc(won, func(key string) bool { return key == "" })
		r, err := l.transact(client.NewTxn().ListKeys(during, 10))
		if err == nil && (len(won) != 1 || len(r.Results[0].Items) != 1 || r.Results[0].Items[0].Key != won[0]) {
			l.t.Errorf("hour %d: %q have won, and %+v is stored", hour, won, r.Results[0].Items)
		}
		l.hours.Add(1)
	}
}

// book reports whether it has put key into an empty range: by a condition or by Tx.List.
func (l *rangeLoad) book(during client.Range, key string) (won bool) {
	if rand.IntN(2) == 0 {
		_, err := l.transact(client.NewTxn(client.ExactlyOnce()).IfEmpty(during).Put(key, nil))
		return err == nil
	}
	err := l.untilDecided(func(ctx context.Context) error {
		return l.c.Txn(ctx, func(tx *client.Tx) error {
			others, err := tx.List(ctx, during, 1)
			if won = len(others) == 0; won {
				tx.Put(key, nil)
			}
			return err
		}, client.ExactlyOnce())
	})
	return won && err == nil
}

// runQueue adds jobs while three workers take them, and then checks that each was taken once.
func (l *rangeLoad) runQueue() {
	var (
		workers sync.WaitGroup
		added   atomic.Bool // no more jobs will come
		mu      sync.Mutex
		taken   []string
		want    []string
	)
	for range 3 {
		workers.Go(func() {
			for !l.t.Failed() {
				last := added.Load()
				jobs := l.takeJobs()
				if last && len(jobs) == 0 {
					return
				}
				mu.Lock()
				taken = append(taken, jobs...)
				mu.Unlock()
			}
		})
	}
	for !l.stop.Load() {
		add := client.NewTxn(client.ExactlyOnce())
		for range 5 {
			want = append(want, fmt.Sprintf("{jobs}/%09d", len(want)))
			add.Put(want[len(want)-1], []byte("work"))
		}
		_, _ = l.transact(add) // an error has failed the test
	}
	added.Store(true)
	workers.Wait()
	if slices.Sort(taken); !slices.Equal(taken, want) && !l.t.Failed() { // after a failure the workers leave jobs behind
		l.t.Errorf("of %d jobs, %d were taken, %d different ones", len(want), len(taken), len(slices.Compact(taken)))
	}
}

// takeJobs returns the keys of the first jobs, and deletes them.
func (l *rangeLoad) takeJobs() (keys []string) {
	queue, limit := client.Range{Prefix: "{jobs}/"}, 1+rand.IntN(5)
	r, err := l.transact(client.NewTxn(client.ExactlyOnce(), client.TxnTimeout(2*time.Second)).List(queue, limit).DeleteFirst(queue, limit))
	if err != nil {
		return nil
	}
	for _, job := range r.Results[0].Items {
		keys = append(keys, job.Key)
	}
	if r.Results[1].Deleted != len(keys) {
		l.t.Errorf("%q were listed, and %d deleted", keys, r.Results[1].Deleted)
	}
	l.jobs.Add(int64(len(keys)))
	return keys
}
