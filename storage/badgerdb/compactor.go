package badgerdb

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// spareBytes is the disk space that merges leave to commits and the raft log.
	spareBytes = 64 << 20
	// retryAfter is the pause after a merge that failed or had no space.
	retryAfter = 2 * time.Second
)

// compactor runs one merge at a time: in its goroutine those that the policy or the sweeper asks for, or those of compactAll.
type compactor struct {
	tree   *tree
	free   func(dir string) (int64, error)
	logger *slog.Logger
	pacer  *pacer

	woken chan struct{} // holds a token after a commit
	done  chan struct{} // closed when the goroutine has ended

	merging sync.Mutex // held during a merge; guards policy.lastMerged
	policy  policy
	sweeper sweeper
}

func startCompactor(t *tree, p policy, free func(dir string) (int64, error), logger *slog.Logger) *compactor {
	c := &compactor{tree: t, policy: p, free: free, logger: logger, pacer: newPacer(), woken: make(chan struct{}, 1), done: make(chan struct{})}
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
	for failing := false; ; {
		c.merging.Lock()
		merged, err := c.mergeOnce(c.next)
		sweepIn := time.Until(c.sweeper.due())
		c.merging.Unlock()
		woken, retry := c.woken, (<-chan time.Time)(nil)
		switch {
		case errors.Is(err, errStopped), errors.Is(err, engine.ErrFailed): // the next commit reports a failure
			return
		case err != nil:
			if !failing {
				c.logger.Warn("compaction failed and is repeated; reads get slower until it succeeds", "err", err)
			}
			woken, retry = nil, time.After(retryAfter)
		case c.policy.sweepEvery > 0:
			retry = time.After(sweepIn)
		}
		if failing = err != nil; merged {
			continue
		}
		c.pacer.idle()
		select {
		case <-c.pacer.stopped:
			return
		case <-woken:
		case <-retry:
		}
	}
}

// next returns the merge that the policy asks for, or else one that frees the space of garbage.
func (c *compactor) next(l *levels, room int64) (merge, bool) {
	if m, needed := c.policy.next(l, room); needed || c.policy.sweepEvery == 0 {
		return m, needed
	}
	if s := &c.sweeper; len(s.left) == 0 && !time.Now().Before(s.due()) {
		s.begin(l)
	}
	return c.sweeper.next(l, room)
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
		err = fmt.Errorf("%w: %d MiB are free, a merge needs %d MiB", syscall.ENOSPC, free>>20, (bytes+spareBytes)>>20+1)
	}
	return err
}

// mergeOnce runs the merge that next returns, if there is one and the disk has space for it. The caller must hold merging.
func (c *compactor) mergeOnce(next func(l *levels, room int64) (merge, bool)) (merged bool, err error) {
	if err := errors.Join(c.pacer.err(), c.tree.failure()); err != nil {
		return false, err
	}
	l, err := c.tree.acquire()
	if err != nil {
		return false, err
	}
	free, err := c.free(c.tree.dir)
	outputBytes := c.policy.outputBytes(l)
	stepBytes := (stepTables + 1) * outputBytes
	m, needed := next(l, free-spareBytes-stepBytes)
	l.release()
	if err != nil || !needed {
		return false, err
	}
	if err := c.checkSpace(totalBytes(m.tables) + stepBytes); err != nil {
		return false, err
	}
	c.pacer.begin()
	steps := merger{merge: m, tree: c.tree, outputBytes: outputBytes, readers: c.tree.readers(), pacer: c.pacer, checkSpace: c.checkSpace}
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
