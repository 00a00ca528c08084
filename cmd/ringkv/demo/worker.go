package demo

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// Tally counts transactions by outcome.
type Tally struct {
	Committed int64  `json:"committed"`
	Refused   int64  `json:"refused"`   // a condition or bound of the business failed, for example because of too little money
	Conflicts int64  `json:"conflicts"` // number of retries after conflicts
	GivenUp   int64  `json:"given_up"`  // transactions aborted by conflicts until their time limit
	Replayed  int64  `json:"replayed"`  // committed by an earlier attempt whose response was lost
	Unknown   int64  `json:"unknown"`   // the outcome is unknown
	Failed    int64  `json:"failed"`    // aborted for another reason, for example because there was no majority
	LastError string `json:"last_error,omitempty"`
}

// tally is a Tally for concurrent use.
type tally struct {
	committed, refused, conflicts, givenUp, replayed, unknown, failed atomic.Int64
	lastError                                                         atomic.Pointer[string]
}

func (t *tally) now() Tally {
	now := Tally{
		Committed: t.committed.Load(), Refused: t.refused.Load(), Conflicts: t.conflicts.Load(),
		GivenUp: t.givenUp.Load(), Replayed: t.replayed.Load(), Unknown: t.unknown.Load(), Failed: t.failed.Load(),
	}
	if text := t.lastError.Load(); text != nil {
		now.LastError = *text
	}
	return now
}

// newLatencies returns a histogram for microseconds, up to one minute, with three significant digits.
func newLatencies() *hdrhistogram.Histogram {
	const maxMicroseconds, digits = 60_000_000, 3
	return hdrhistogram.New(1, maxMicroseconds, digits)
}

// worker runs transactions of the business and records their outcomes. Only one goroutine uses it while the workers run.
type worker struct {
	run       *run
	number    int
	rand      *rand.Rand
	latencies *hdrhistogram.Histogram

	committed, unknown int64 // number of transactions with these outcomes
	state              any   // for the business
}

func newWorker(r *run, number int) *worker {
	return &worker{
		run: r, number: number, latencies: newLatencies(),
		rand: rand.New(rand.NewPCG(rand.Uint64(), uint64(number))),
	}
}

// errRefused is the error of a step whose transaction was correctly refused, for example because of too little money.
var errRefused = errors.New("refused")

// work runs transactions until the run or ctx ends. Only txnCtx cancels one that has begun.
func (w *worker) work(ctx, txnCtx context.Context) {
	for w.run.next(ctx) {
		stepCtx, cancel := context.WithTimeout(txnCtx, txnTimeout)
		err := w.run.business.step(stepCtx, w)
		cancel()
		w.count(ctx, err)
	}
}

// count counts a transaction by its error, and waits after a failure.
func (w *worker) count(ctx context.Context, err error) {
	t := &w.run.tally
	switch {
	case err == nil:
		w.committed++
		t.committed.Add(1)
		return
	case errors.Is(err, errRefused):
		t.refused.Add(1)
		return
	case errors.Is(err, client.ErrUnknownOutcome):
		w.unknown++
		t.unknown.Add(1)
	case errors.Is(err, client.ErrConflict):
		t.givenUp.Add(1)
	default:
		t.failed.Add(1)
	}
	text := err.Error()
	t.lastError.Store(&text)
	routine.Sleep(ctx, failurePause)
}

// options returns the options of every transaction.
func (w *worker) options() []client.TxnOption {
	return append([]client.TxnOption{client.ExactlyOnce()}, w.run.cfg.Options...)
}

// newTxn returns an empty transaction.
func (w *worker) newTxn() *client.Txn { return client.NewTxn(w.options()...) }

// transact runs t. The error is errRefused if a condition or bound failed.
func (w *worker) transact(ctx context.Context, t *client.Txn) error {
	start := time.Now()
	r, err := w.run.client.Transact(ctx, t)
	if errors.Is(err, client.ErrConditionFailed) {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if err != nil {
		return err
	}
	w.recordLatency(start)
	w.run.tally.conflicts.Add(int64(max(0, r.Attempts-1)))
	if r.Replayed {
		w.run.tally.replayed.Add(1)
	}
	return nil
}

// txn runs fn as a transaction. The error is errRefused if a bound failed.
func (w *worker) txn(ctx context.Context, fn func(tx *client.Tx) error) error {
	start, runs := time.Now(), int64(0)
	err := w.run.client.Txn(ctx, func(tx *client.Tx) error {
		runs++
		return fn(tx)
	}, w.options()...)
	w.run.tally.conflicts.Add(max(0, runs-1))
	if errors.Is(err, client.ErrConditionFailed) {
		return fmt.Errorf("%w: %w", errRefused, err)
	}
	if err == nil {
		w.recordLatency(start)
	}
	return err
}

// recordLatency records the latency of a transaction that has just committed.
func (w *worker) recordLatency(start time.Time) {
	_ = w.latencies.RecordValue(max(1, time.Since(start).Microseconds()))
}

// checkCommits checks that each transaction was applied exactly once. n is how many were applied according to the data. It must be
// the number that the workers saw commit, plus any of those whose outcome is unknown.
func checkCommits(what string, n int64, workers []*worker) Check {
	var committed, unknown int64
	for _, w := range workers {
		committed += w.committed
		unknown += w.unknown
	}
	detail := fmt.Sprintf("%d %s applied, %d committed", n, what, committed)
	if unknown > 0 {
		detail += fmt.Sprintf(", %d with unknown outcome", unknown)
	}
	return Check{Name: "exactly once", Kept: committed <= n && n <= committed+unknown, Detail: detail}
}
