package demo

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// txnTimeout is the time limit of one transaction with its retries.
	txnTimeout = 30 * time.Second
	// snapshotTimeout is the time limit for reading the snapshot.
	snapshotTimeout = time.Minute
	// cleanUpTimeout is the time limit for deleting the keys.
	cleanUpTimeout = 30 * time.Second
	// interruptGrace is how long running transactions may go on after the run was interrupted.
	interruptGrace = 2 * time.Second
	// progressInterval is the time between two calls of Config.Progress.
	progressInterval = 200 * time.Millisecond
	// failurePause is the time that a worker waits after a failed transaction, to spare a cluster that has no majority.
	failurePause = 50 * time.Millisecond
)

// run is the state of a run.
type run struct {
	cfg      Config
	client   *client.Client
	prefix   string
	business business

	started   atomic.Int64          // number of transactions started
	stop      atomic.Bool           // no more transactions may start
	violation atomic.Pointer[Check] // the first failed check while the workers ran
	workers   []*worker
	tally     tally
}

// execute writes the initial values, runs the workers, and checks the data.
func (r *run) execute(ctx context.Context) (*Report, error) {
	if err := r.writeInitial(ctx); err != nil {
		return nil, fmt.Errorf("set up: %w", err)
	}
	worked := r.work(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	report := r.report(worked)
	snapshotCtx, cancel := context.WithTimeout(ctx, snapshotTimeout)
	defer cancel()
	data, how, err := readSnapshot(snapshotCtx, r.client, r.prefix)
	if err != nil {
		return report, fmt.Errorf("read the data: %w", err)
	}
	report.Keys, report.ReadIn = len(data), how
	report.Checks = r.business.check(data, r.workers)
	if c := r.violation.Load(); c != nil {
		report.Checks = append([]Check{*c}, report.Checks...)
	}
	return report, report.err()
}

// pageSize is the maximum number of operations in a transaction that writes the initial values or reads the snapshot.
const pageSize = 500

// writeInitial writes the initial values.
func (r *run) writeInitial(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, txnTimeout)
	defer cancel()
	values := r.business.initial()
	for part := range slices.Chunk(slices.Sorted(maps.Keys(values)), pageSize) {
		t := client.NewTxn(client.ExactlyOnce())
		for _, key := range part {
			t.Put(key, values[key])
		}
		if _, err := r.client.Transact(ctx, t); err != nil {
			return err
		}
	}
	return nil
}

// work runs the workers until the time or the count is reached, and returns how long that took. Running transactions are finished.
func (r *run) work(ctx context.Context) time.Duration {
	start := time.Now()
	// A cancelled transaction may still commit, and would then write its keys again after cleanUp.
	txnCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, cancel) })()
	var wg sync.WaitGroup
	for i := range r.cfg.Clients {
		w := newWorker(r, i)
		r.workers = append(r.workers, w)
		wg.Go(func() { w.work(ctx, txnCtx) })
	}
	if r.cfg.Count == 0 {
		defer time.AfterFunc(r.cfg.Duration, func() { r.stop.Store(true) }).Stop()
	}
	defer routine.Start(ctx, func(ctx context.Context) { r.showProgress(ctx, start) })()
	wg.Wait()
	return time.Since(start)
}

// showProgress reports the progress until ctx ends.
func (r *run) showProgress(ctx context.Context, start time.Time) {
	for now := range routine.Ticks(ctx, progressInterval) {
		part := float64(now.Sub(start)) / float64(r.cfg.Duration)
		if r.cfg.Count > 0 {
			part = float64(r.started.Load()) / float64(r.cfg.Count)
		}
		r.cfg.Progress(min(1, part), r.tally.now())
	}
}

// next reports whether a worker may start one more transaction.
func (r *run) next(ctx context.Context) bool {
	if ctx.Err() != nil || r.stop.Load() {
		return false
	}
	return r.started.Add(1) <= r.cfg.Count || r.cfg.Count == 0
}

// fail ends the run because a worker has seen inconsistent data.
func (r *run) fail(c Check) {
	r.violation.CompareAndSwap(nil, &c)
	r.stop.Store(true)
}

func (r *run) report(worked time.Duration) *Report {
	report := &Report{
		Business: r.cfg.Business, Prefix: r.prefix, Clients: r.cfg.Clients, Size: r.cfg.Size,
		Seconds: worked.Seconds(), Tally: r.tally.now(),
	}
	report.PerSecond = float64(report.Committed) / report.Seconds
	h := newLatencies()
	for _, w := range r.workers {
		h.Merge(w.latencies)
	}
	if h.TotalCount() > 0 {
		report.P50Ms, report.P99Ms = float64(h.ValueAtQuantile(50))/1000, float64(h.ValueAtQuantile(99))/1000
		report.MaxMs = float64(h.Max()) / 1000
	}
	return report
}

// cleanUp deletes all keys of the run, even if ctx has ended.
func (r *run) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanUpTimeout)
	defer cancel()
	err := r.deleteJournals(ctx)
	if err == nil {
		_, err = r.client.DeletePrefix(ctx, r.prefix)
	}
	if err != nil {
		return fmt.Errorf("some keys with the prefix %s may remain: %w", r.prefix, err)
	}
	return nil
}

// deleteJournals deletes the journals whose counters the nodes protect from DeletePrefix.
func (r *run) deleteJournals(ctx context.Context) error {
	var calls errgroup.Group
	calls.SetLimit(16)
	for item, err := range r.client.List(ctx, client.ListOptions{Prefix: r.prefix + historyFolder, Delimiter: "/", KeysOnly: true}) {
		if err != nil {
			return errors.Join(err, calls.Wait())
		}
		if keyformat.IsProtected(item.ContentType) {
			calls.Go(func() error {
				_, err := r.client.DeleteJournal(ctx, item.Key, client.DeleteJournalOptions{})
				return err
			})
		}
	}
	return calls.Wait()
}
