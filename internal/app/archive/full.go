package archive

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// Changes beyond minChanged and the size of the last full backup bring a new one. That bounds the time and the memory of a merge.
	minChanged = 64 << 20
	// maxBroken streams of changes in a row bring a full backup, in case something is wrong with those changes.
	maxBroken = 3
	deleters  = 8 // files that are deleted at a time
)

// fullBackup is one that is being stored.
type fullBackup struct {
	cut
	changedBefore int64 // writer.changed at its header
	done          chan fullResult
}

type fullResult struct {
	size int64
	err  error
}

// result returns nil, which blocks for ever, if no backup runs.
func (f *fullBackup) result() <-chan fullResult {
	if f == nil {
		return nil
	}
	return f.done
}

func (w *writer) needsFull() bool {
	now := time.Now()
	if w.running != nil || now.Before(w.fullRetry) {
		return false
	}
	return w.since == nil || !now.Before(w.fullDue) || w.changed > max(w.base.Size, minChanged) || w.broken >= maxBroken
}

// beginFull waits for the header of a full backup. Changes go on while the rest is stored.
func (w *writer) beginFull(ctx context.Context) error {
	s, err := w.open(ctx, func(ctx context.Context) (io.ReadCloser, error) { return w.Cluster.Backup(ctx, "") })
	if err != nil {
		return err
	}
	if err := w.prepareStore(ctx, s.File); err != nil {
		s.close()
		return err
	}
	full, archive := &fullBackup{cut: s.cut, changedBefore: w.changed, done: make(chan fullResult, 1)}, w.archive
	if w.running = full; w.since == nil {
		w.since, w.provisional = &full.cut, true
	}
	if w.fullErrors.count == 0 {
		w.Logger.Info("full backup begins", "file", s.Name, "keys", s.file.Header.Keys, "bytes", s.file.Header.Bytes)
	}
	w.workers.Go(func() {
		defer s.close()
		err := archive.store(ctx, s)
		full.done <- fullResult{s.Size, err}
	})
	return nil
}

func (w *writer) endFull(ctx context.Context, r fullResult) error {
	full := w.running
	took := time.Since(full.arrived)
	if w.running = nil; r.err != nil {
		if w.provisional {
			w.since, w.provisional = nil, false
		}
		if !w.isFinal(r.err) {
			w.fullFailed(ctx, r.err, took, true)
		}
		return r.err
	}
	w.fullErrors.note(ctx, nil)
	w.Logger.Info("full backup stored", "file", full.Name, "bytes", r.size, "took", took.Round(time.Millisecond))
	w.base, w.baseSeen, w.stored = full.File, time.Now(), true
	w.base.Size, w.changed, w.fullDue = r.size, w.changed-full.changedBefore, full.arrived.Add(w.FullEvery)
	if w.broken >= maxBroken && w.since != nil && w.since.Number < full.Number {
		w.since = &full.cut
	}
	last := &full.cut
	if w.provisional {
		last = w.since
	}
	w.provisional, w.broken = false, 0
	w.reporter.restorable(last.arrived)
	routine.Signal(w.prune)
	return nil
}

// fullFailed sets the time of the next attempt. backOff says that this one has cost the cluster a cut. If the target or the cut has failed,
// the cluster also rests as long as it has worked in vain.
func (w *writer) fullFailed(ctx context.Context, err error, took time.Duration, backOff bool) {
	w.fullErrors.note(ctx, err)
	if w.fullRetry = time.Now(); backOff {
		w.fullRetry = w.fullRetry.Add(w.fullErrors.pause(w.Interval))
	}
	if isTargetError(err) || errors.Is(err, api.ErrUnavailable) {
		w.fullRetry = w.fullRetry.Add(took)
	}
}

// pruneOnRequest deletes old files after each full backup.
func (w *writer) pruneOnRequest(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-w.prune:
		}
		if deleted, err := prune(ctx, w.Target, &w.Settings); err != nil && ctx.Err() == nil {
			w.Logger.Warn("old files were not deleted; the next attempt follows the next full backup", "error", err)
		} else if err == nil && deleted > 0 {
			w.Logger.Info("old files deleted", "files", deleted)
		}
	}
}

// prune deletes the expired files. It begins with the newest, so that an interruption leaves a shorter span and not files without a base.
func prune(ctx context.Context, t Target, s *Settings) (deleted int, err error) {
	c, err := readCatalog(ctx, t)
	if err != nil {
		return 0, err
	}
	expired := c.expired(s.Keep, s.MaxLag)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(deleters)
	for _, f := range slices.Backward(expired) {
		if ctx.Err() != nil {
			break
		}
		g.Go(func() error { return t.Delete(ctx, f.Name) })
	}
	return len(expired), g.Wait()
}
