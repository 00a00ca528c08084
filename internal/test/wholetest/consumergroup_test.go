//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
)

const (
	groupPrefix    = "group/"
	groupPositions = groupPrefix + "at/"
	groupJournals  = 3
	groupHost      = workers + 3 // the first of two; the workload's clients have those before

	// maxLag is the limit of the archive, the standby and the consumer group in random runs. It is short, so that faults outlast it.
	maxLag = 20 * time.Second

	countHandled = "entries that the consumer group has handled"
)

// consumerGroup is a monitored group beside the workload: a client appends to journals, and two workers count each entry once.
type consumerGroup struct {
	*trace
	reader      *client.Client // no fault cuts it off, and it has no limit
	stopAppends func()
	stopWorkers []func()
	hangsUntil  atomic.Int64 // a time of the trace; until then no call for the first journal returns

	mu       sync.Mutex // guards appended
	appended [groupJournals][]appendedEntry
}

// appendedEntry is an append that was acknowledged.
type appendedEntry struct {
	number int64
	at     time.Duration
}

func groupJournal(i int) string { return fmt.Sprintf("%sjournals/{%d}", groupPrefix, i) }

// handledKey counts the handled entries of a journal. It has no tag, so most effects span two partitions.
func handledKey(journal string) string {
	return fmt.Sprintf("%shandled/%x", groupPrefix, journal)
}

// startConsumerGroup starts the group in a whole cluster, and waits until health monitors it.
func (w *world) startConsumerGroup() *consumerGroup {
	g := &consumerGroup{trace: w.trace, reader: w.newClient(w.desk, client.Config{Nodes: w.httpAddrs()})}
	rng := seed.New(w.shape.seed, "consumer group")
	for i := range 2 {
		c := w.connect(groupHost+i, false, rng)
		g.stopWorkers = append(g.stopWorkers, routine.Start(w.t.Context(), func(ctx context.Context) { g.work(ctx, c) }))
	}
	c := w.connect(1, false, rng)
	g.stopAppends = routine.Start(w.t.Context(), func(ctx context.Context) {
		for routine.Sleep(ctx, between(rng, 0, 4*time.Second)) {
			g.appendTo(ctx, c, rng)
		}
	})
	err := w.await(func() error {
		h, err := g.reader.Health(w.within(patience))
		if err == nil && !slices.ContainsFunc(h.Checks, func(c api.HealthCheck) bool { return c.Code == "consumer_groups" }) {
			return errors.New("it does not list the group")
		}
		return err
	})
	if err != nil {
		w.fail("health of a whole cluster: %v", err)
	}
	return g
}

func (g *consumerGroup) stop() {
	g.stopAppends()
	for _, stop := range g.stopWorkers {
		stop()
	}
}

func (g *consumerGroup) appendTo(ctx context.Context, c *client.Client, rng *rand.Rand) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	i := rng.IntN(groupJournals)
	result, err := c.Transact(ctx, client.NewTxn().Append(groupJournal(i), nil))
	if err != nil {
		return
	}
	number, err := result.Results[0].Int()
	if err != nil {
		g.fail("the number of an entry: %v", err)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.appended[i] = append(g.appended[i], appendedEntry{number, g.now()})
}

// work runs one worker. An entry that takes effect twice makes the count of its journal too high.
func (g *consumerGroup) work(ctx context.Context, c *client.Client) {
	group := client.Group{
		Journals: groupPrefix + "journals/", Positions: groupPositions, Effects: []string{groupPrefix + "handled/"},
		MaxLag: maxLag, OnProblem: g.onProblem,
	}
	err := c.Consume(ctx, group, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
		if e.Journal == groupJournal(0) {
			routine.Sleep(ctx, time.Duration(g.hangsUntil.Load())-g.now())
		}
		tx.Add(handledKey(e.Journal), 1)
		return ctx.Err()
	})
	if ctx.Err() == nil {
		g.fail("a worker of the consumer group has ended: %v", err)
	}
}

func (g *consumerGroup) onProblem(p client.JournalProblem) {
	g.line("consumer group: %+v", p)
	if p.Kind != client.ProblemFailing {
		g.fail("the consumer group has stopped at a journal: %+v", p)
	}
}

// lag returns for how long the oldest acknowledged entry that has not taken effect has waited. It skips journals that it cannot read.
func (g *consumerGroup) lag(ctx context.Context) (longest time.Duration) {
	for i := range groupJournals {
		began := g.now()
		handled, err := g.read(ctx, handledKey(groupJournal(i)))
		g.mu.Lock()
		next := slices.IndexFunc(g.appended[i], func(e appendedEntry) bool { return e.number > handled })
		if err == nil && next >= 0 {
			longest = max(longest, began-g.appended[i][next].at)
		}
		g.mu.Unlock()
	}
	return longest
}

// read returns a counter; 0 if it does not exist.
func (g *consumerGroup) read(ctx context.Context, key string) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	item, err := g.reader.Get(ctx, key)
	if errors.Is(err, client.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return item.Int()
}

// checkConsumerGroup requires that each entry has taken effect exactly once. The cluster must be whole.
func (w *world) checkConsumerGroup() {
	g := w.group
	g.stopAppends()
	for i := range groupJournals {
		var handled int64
		err := w.await(func() (err error) {
			if handled, err = g.read(w.within(patience), handledKey(groupJournal(i))); err != nil {
				return err
			}
			last, err := g.read(w.within(patience), groupJournal(i))
			if err == nil && handled != last {
				return fmt.Errorf("%d entries of %d have taken effect", handled, last)
			}
			return err
		})
		if err != nil {
			w.fail("the consumer group, in %s: %v", groupJournal(i), err)
		}
		w.add(countHandled, int(handled))
	}
}
