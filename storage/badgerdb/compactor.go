package badgerdb

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/storage/jobs"
)

const (
	// spareBytes is the disk space that merges leave to commits and the raft log.
	spareBytes = 64 << 20
	// sweepBytes is how much of spareBytes a sweep may use, since it gives more back at once. A node takes deletes down to 64 MiB at the
	// lowest. That leaves space for the largest table.
	sweepBytes = spareBytes / 2
	// retryAfter is the pause after a merge that failed or had no space.
	retryAfter = 2 * time.Second
)

// compactor runs one merge at a time: in its goroutine those that the policy or the sweeper asks for, or those of compactAll.
type compactor struct {
	tree   *tree
	free   func(dir string) (int64, error)
	logger *slog.Logger
	board  *jobs.Board
	pacer  *pacer

	woken chan struct{} // holds a token after a commit
	done  chan struct{} // closed when the goroutine has ended

	// choosing holds a token of the goroutine or of compactAll, whichever chooses the merges. It is taken before merging. It is no mutex,
	// because virtual time stands still while a goroutine waits for one, and this wait lasts for a whole merge.
	choosing chan struct{}
	merging  sync.Mutex // held during a merge; guards the fields below
	policy   policy
	sweeper  sweeper

	merges, sweeps attempts
	failedLevel    int // target of the last merge that has failed
}

// attempts is how the merges or the sweeps of the goroutine fare.
type attempts struct {
	job     jobs.Name
	failing bool
	retryAt time.Time
}

func startCompactor(t *tree, p policy, free func(dir string) (int64, error), config Config) *compactor {
	c := &compactor{
		tree: t, policy: p, free: free, logger: config.Logger, board: config.Jobs, pacer: newPacer(),
		woken: make(chan struct{}, 1), done: make(chan struct{}), merges: attempts{job: jobs.Merge}, sweeps: attempts{job: jobs.Sweep},
		choosing: make(chan struct{}, 1),
	}
	c.pacer.onSlice = config.OnMergeSlice
	c.sweeper.tree, c.sweeper.policy, c.sweeper.began = t, &c.policy, time.Now()
	go c.run()
	return c
}

// wake makes the goroutine look for work.
func (c *compactor) wake() {
	select {
	case c.woken <- struct{}{}:
	default:
	}
}

// stop interrupts the current merge and waits for the goroutine.
func (c *compactor) stop() {
	c.pacer.stop()
	<-c.done
}

func (c *compactor) run() {
	defer close(c.done)
	defer c.pacer.idle()
	for c.ended() == nil { // the next commit reports a failure
		merged, pause := c.work()
		if merged {
			continue
		}
		c.pacer.idle()
		select {
		case <-c.pacer.stopped:
		case <-c.woken:
		case <-pause:
		}
	}
}

// choose waits until nobody else chooses the merges, and lets the caller do so until it calls the returned function.
func (c *compactor) choose() (end func()) {
	c.choosing <- struct{}{}
	return func() { <-c.choosing }
}

// ended returns an error if no merge can run any more.
func (c *compactor) ended() error { return errors.Join(c.pacer.err(), c.tree.failure()) }

// work runs the merge that the policy asks for. If there is none, or it fails, work sweeps: that may free the space which the merge lacks.
// Unless it has merged, pause fires when there is more to do without a commit.
func (c *compactor) work() (merged bool, pause <-chan time.Time) {
	defer c.choose()()
	c.merging.Lock()
	defer c.merging.Unlock()
	if !time.Now().Before(c.merges.retryAt) && c.tryMerge() {
		return true, nil
	}
	var due []time.Time
	if c.merges.failing {
		due = append(due, c.merges.retryAt)
	}
	if c.policy.sweepEvery > 0 {
		if !time.Now().Before(c.sweepDue()) && c.trySweep() {
			return true, nil
		}
		due = append(due, c.sweepDue())
	}
	if len(due) == 0 {
		return false, nil
	}
	return false, time.After(time.Until(slices.MinFunc(due, time.Time.Compare)))
}

func (c *compactor) sweepDue() time.Time {
	if due := c.sweeper.due(); due.After(c.sweeps.retryAt) {
		return due
	}
	return c.sweeps.retryAt
}

// tryMerge runs the merge that the policy asks for. A success on another level does not end a failure: the small tables of level 0 are
// merged beside most failures.
func (c *compactor) tryMerge() (merged bool) {
	var level int
	merged, err := c.mergeOnce(func(l *levels, room int64) (merge, bool) {
		m, needed := c.policy.next(l, room)
		level = m.level
		return m, needed
	})
	if err != nil {
		c.failedLevel = level
	}
	if !merged || level == c.failedLevel {
		c.report(&c.merges, err)
	}
	return merged
}

// trySweep begins a sweep or continues it. Only a whole sweep without an error ends a failure.
func (c *compactor) trySweep() (merged bool) {
	s := &c.sweeper
	merged, err := c.mergeOnce(func(l *levels, room int64) (merge, bool) {
		if len(s.left) == 0 {
			s.begin(l)
		}
		return s.next(l, room)
	})
	err, s.sampleErr = cmp.Or(err, s.sampleErr), nil
	if s.failed = s.failed || err != nil; err != nil || len(s.left) == 0 && !s.failed {
		c.report(&c.sweeps, err)
	}
	return merged
}

// report tells the board the outcome of an attempt, and logs the first failure of a series.
func (c *compactor) report(a *attempts, err error) {
	if c.ended() != nil {
		return
	}
	if err != nil && !a.failing {
		c.logger.Warn("compaction failed and is retried", "job", a.job, "err", err)
	}
	if a.failing = err != nil; a.failing {
		a.retryAt = time.Now().Add(retryAfter)
	}
	c.board.Report(a.job, err)
}

// salvageAll replaces the tables that are known to be damaged.
func (c *compactor) salvageAll() error {
	defer c.pacer.hurry()()
	c.merging.Lock()
	defer c.merging.Unlock()
	return c.tree.salvageMarked(c.checkSpace)
}

// checkSpace returns an error if writing so many bytes would leave less than spareBytes. Others use the disk too, and scans keep the
// space of replaced tables.
func (c *compactor) checkSpace(bytes int64) error {
	free, err := c.free(c.tree.dir)
	if err == nil && free-bytes < spareBytes {
		err = fmt.Errorf("%w: %d MiB are free, a compaction needs %d MiB", syscall.ENOSPC, free>>20, (bytes+spareBytes)>>20+1)
	}
	return err
}

// mergeOnce runs the merge that next returns, if there is one and the disk has space for it. room is the free space beyond spareBytes. The
// caller must hold merging.
func (c *compactor) mergeOnce(next func(l *levels, room int64) (merge, bool)) (merged bool, err error) {
	if err := c.ended(); err != nil {
		return false, err
	}
	free, err := c.free(c.tree.dir)
	if err != nil {
		return false, err
	}
	l, err := c.tree.acquire()
	if err != nil {
		return false, err
	}
	m, needed := next(l, free-spareBytes)
	steps := merger{merge: m, tree: c.tree, outputBytes: c.policy.outputBytes(l), pacer: c.pacer, checkSpace: c.checkSpace}
	need := totalBytes(m.tables)
	if m.sweep {
		steps.checkSpace = func(bytes int64) error { return c.checkSpace(bytes - sweepBytes) }
	} else if m.level > 0 {
		need += c.policy.stepBytes(l)
	}
	if l.release(); !needed {
		return false, nil
	}
	if err := steps.checkSpace(need); err != nil {
		return false, err
	}
	c.pacer.begin()
	steps.readers = c.tree.readers()
	err = steps.run()
	return err == nil, err
}

func (c *compactor) backlog() float64 {
	l, err := c.tree.acquire()
	if err != nil {
		return 0
	}
	defer l.release()
	return c.policy.backlog(l)
}
