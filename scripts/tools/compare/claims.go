package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// claimRows are the names for -rows of the table claims.
const claimRows = "backlog,light,rare"

const (
	// jobLease outlasts every measurement, so no job may be claimed twice.
	jobLease = time.Hour
	// backlogPerSecond is the number of jobs that a backlog has for each second of a load.
	backlogPerSecond = 20_000
)

// jobStore is a shop that hands out due jobs.
type jobStore interface {
	servers() *cluster
	// storeJobs fills a new queue. A job's number is the index of its due time.
	storeJobs(ctx context.Context, queue string, due []time.Time) error
	// dispatch claims and finishes jobs over a connection of its own, until ctx ends or an error occurs.
	dispatch(ctx context.Context, queue string, log *claimLog) error
}

func (c *cluster) servers() *cluster { return c }

// claimLoad is one row of the table claims.
type claimLoad struct {
	row, what string
	rate      int // jobs that become due each second; 0: all are due from the start
	counts    []int
	duration  time.Duration
}

// claimsTable compares Claim to PostgreSQL's SKIP LOCKED.
func claimsTable(ctx context.Context, cfg *config) (*table, error) {
	hasDelay := func(r *result) bool { return r.p99 > 0 }
	t := &table{about: "due jobs", columns: []column{
		{"claims/s", perSecond.value, "%.0f"},
		{"lost races for each claim", func(r *result) float64 { return float64(r.lostRaces) / float64(r.ops) }, "%.2f"},
		nodesCPU,
		column{"p50 of the delay", p50.value, "%.0f ms"}.only(hasDelay),
		column{"p99 of the delay", p99.value, "%.0f ms"}.only(hasDelay),
	}}
	counts := cfg.clientCounts(2, 8, 32)
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) (err error) {
		if cfg.postgres != "" && cfg.quota == 0 {
			p := &postgres{bin: cfg.postgres}
			defer func() { err = errors.Join(err, p.stop()) }()
			if err := p.start(ctx, cfg.dir, slices.Max(counts)); err != nil {
				return fmt.Errorf("%s: %w", p.name(), err)
			}
			shops = append(shops, p)
		}
		for _, l := range []claimLoad{
			{"backlog", "backlog", 0, counts, cfg.duration * 2 / 5},
			{"light", "100 due each second", 100, counts, cfg.duration * 2 / 5},
			{"rare", "10 due each second", 10, counts[:1], cfg.duration},
		} {
			if err := cfg.measureClaims(ctx, t, shops, &l); err != nil {
				return err
			}
		}
		return nil
	})
}

func (cfg *config) measureClaims(ctx context.Context, t *table, shops []shop, l *claimLoad) error {
	if !cfg.wants(l.row) {
		return nil
	}
	for round := range cfg.rounds {
		for turn, n := range l.counts {
			queue := fmt.Sprintf("%s-%d-%d", l.row, round, turn)
			err := alternate(t, fmt.Sprintf("%s, %d dispatchers", l.what, n), round, shops, func(i int) (*result, error) {
				return l.run(ctx, shops[i].(jobStore), queue, n)
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// dueTimes returns the times of all jobs of one measurement.
func (l *claimLoad) dueTimes() (due []time.Time) {
	const spare = 20 * time.Second // for storing the jobs, and for catching up
	now := time.Now()
	if l.rate == 0 {
		for i := int((warmup + l.duration).Seconds() * backlogPerSecond); i > 0; i-- {
			due = append(due, now.Add(-time.Duration(i)*time.Millisecond))
		}
		return due
	}
	for after := time.Duration(0); after < spare+warmup+l.duration; after += time.Second / time.Duration(l.rate) {
		due = append(due, now.Add(after))
	}
	return due
}

// run measures n dispatchers on a new queue.
func (l *claimLoad) run(ctx context.Context, s jobStore, queue string, n int) (*result, error) {
	log := &claimLog{due: l.dueTimes(), claimed: map[int]bool{}}
	if err := s.storeJobs(ctx, queue, log.due); err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	for range n {
		running.Go(func() { stop(s.dispatch(ctx, queue, log)) })
	}
	if l.rate > 0 {
		log.awaitCatchUp(ctx)
	}
	timing := load{clients: n, warmup: warmup, duration: l.duration, noMemory: true}
	r, err := timing.measure(ctx, s.servers(), &log.began)
	stop(nil)
	running.Wait()
	switch {
	case err != nil:
		return nil, err
	case log.twice != nil:
		return nil, log.twice
	case len(log.delays) == 0:
		return nil, errNoSuccess
	case len(log.claimed) > len(log.due)*19/20:
		return nil, fmt.Errorf("the queue has nearly run out: %d of %d jobs are claimed", len(log.claimed), len(log.due))
	}
	r.ops = len(log.delays)
	r.lostRaces = int(log.lost.Load())
	if l.rate > 0 {
		r.p50 = quantile(log.delays, 0.5)
		r.p99 = quantile(log.delays, 0.99)
	}
	return r, nil
}

// claimLog records what the dispatchers of one queue do. It is safe for concurrent use.
type claimLog struct {
	due   []time.Time
	began atomic.Pointer[time.Time] // start of the measured time
	lost  atomic.Int64              // races in the measured time

	mu      sync.Mutex // guards what follows
	claimed map[int]bool
	twice   error    // names a job that was claimed twice
	delays  []uint32 // microseconds, for each claim in the measured time
}

// awaitCatchUp waits for as many claims as there are due jobs now. Those have become due while the jobs were stored, and would otherwise
// raise the delay.
func (l *claimLog) awaitCatchUp(ctx context.Context) {
	overdue, _ := slices.BinarySearchFunc(l.due, time.Now(), time.Time.Compare)
	for caughtUp := false; !caughtUp && sleep(ctx, probePause); {
		l.mu.Lock()
		caughtUp = len(l.claimed) >= overdue
		l.mu.Unlock()
	}
}

func (l *claimLog) noteClaim(job int) {
	delay := time.Since(l.due[job])
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.claimed[job] {
		l.twice = fmt.Errorf("job %d was claimed twice within its lease", job)
	}
	l.claimed[job] = true
	if l.began.Load() != nil {
		l.delays = append(l.delays, uint32(delay.Microseconds()))
	}
}

func (l *claimLog) noteLoss() {
	if l.began.Load() != nil {
		l.lost.Add(1)
	}
}
