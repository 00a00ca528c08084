package rangeread

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/sched"
	"github.com/ringkv/ringkv/ring"
)

// Cluster is the nodes as one request reaches them.
type Cluster interface {
	// Shares divides the partitions that may have keys of the range among their leaders. Attempts count from 0.
	Shares(attempt int) []Share
	// Verify has a node call Verify.
	Verify(ctx context.Context, node ring.NodeID, c Check) error
	// Unconfirmed is called when all nodes have verified. It returns those that have left their confirmation to the answers of others,
	// and did not get it. These must confirm by themselves in a second Verify.
	Unconfirmed() []ring.NodeID
}

// Reader finds a moment of a range: for a page by ReadPage, for a stream by OpenViews.
type Reader struct {
	Scheduler sched.Scheduler
	Cluster   Cluster
}

const (
	// failuresBeforeCut lets a few writes pass a reader without a cut, which delays writers and fails those that have no time to wait.
	failuresBeforeCut = 5
	// The wait between two attempts doubles. A transaction takes milliseconds.
	minWait = time.Millisecond
	maxWait = 32 * time.Millisecond
)

// repeat calls attempt until it returns neither ErrChanged nor ErrMoved. It returns ErrBusy if the range changes too often (S3).
func (r Reader) repeat(ctx context.Context, attempt func(shares []Share) error) error {
	var (
		failures int
		last     error
	)
	for n, wait := 0, minWait; ; n, wait = n+1, min(2*wait, maxWait) {
		switch err := attempt(r.Cluster.Shares(n)); {
		case err != nil && last != nil && ctx.Err() != nil: // the attempt was cut short, so the one before says why
			return last
		case errors.Is(err, ErrChanged):
			last = ErrNoMoment
			if failures++; failures >= failuresBeforeCut {
				return ErrBusy
			}
		case errors.Is(err, ErrMoved):
			last = err
		default:
			return err
		}
		if !sched.Sleep(ctx, r.Scheduler, wait) {
			return last
		}
	}
}

// each calls fn for all shares at once. The first error cancels the other calls.
func (r Reader) each(ctx context.Context, shares []Share, fn func(ctx context.Context, i int) error) error {
	if len(shares) == 1 {
		return fn(ctx, 0)
	}
	return sched.Parallel(ctx, r.Scheduler, len(shares), fn)
}

// verify is S2. marks[i] are those of shares[i].
func (r Reader) verify(ctx context.Context, shares []Share, marks [][]Mark, keys Range) error {
	verify := func(ctx context.Context, i int) error {
		return r.Cluster.Verify(ctx, shares[i].Node, Check{keys, marks[i]})
	}
	if err := r.each(ctx, shares, verify); err != nil {
		return err
	}
	again := r.Cluster.Unconfirmed()
	if len(again) == 0 {
		return nil
	}
	return r.each(ctx, shares, func(ctx context.Context, i int) error {
		if !slices.Contains(again, shares[i].Node) {
			return nil
		}
		return verify(ctx, i)
	})
}

// Views keeps views open at the nodes.
type Views interface {
	// Open has a node call Open, and keep the view under an ID.
	Open(ctx context.Context, id uint64, s Share) ([]Mark, error)
	// Close has a node close the view, if it has one. It does not wait.
	Close(id uint64, node ring.NodeID)
}

// OpenViews opens views that together show a range as of one moment during the call (S4). The caller reads the partitions of each share
// in the view of its node, and must close the views. Errors: ErrBusy, ErrNoMoment, and those of the interfaces.
func (r Reader) OpenViews(ctx context.Context, views Views, keys Range) (id uint64, open []Share, err error) {
	err = r.repeat(ctx, func(shares []Share) error {
		id, open = r.Scheduler.Seed(), shares
		marks := make([][]Mark, len(shares))
		err := r.each(ctx, shares, func(_ context.Context, i int) (err error) {
			marks[i], err = views.Open(ctx, id, shares[i]) // is not canceled, or Close could overtake it
			return err
		})
		if err == nil {
			err = r.verify(ctx, shares, marks, keys)
		}
		if err != nil {
			for _, s := range shares {
				views.Close(id, s.Node)
			}
		}
		return err
	})
	return id, open, err
}
