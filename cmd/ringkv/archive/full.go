package archive

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// Changes beyond minChanged and the size of the last full backup bring a new one. That bounds the time and the memory of a merge.
	minChanged = 64 << 20
	// maxBroken streams of changes in a row bring a full backup, in case something is wrong with those changes.
	maxBroken = 3
	// longestRest limits the pause after failed full backups that the newest moments do not need.
	longestRest = time.Hour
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
	if w.since == nil || w.provisional || w.broken >= maxBroken { // there is no new moment without it
		return true
	}
	return !now.Before(w.fullRest) && (!now.Before(w.fullDue) || w.changed > max(w.base.Size, minChanged))
}

// noteOverdue covers full backups that never end, as when the archiver is killed during each.
func (w *writer) noteOverdue() {
	problem := ""
	if !w.fullDue.IsZero() && time.Since(w.fullDue)-w.MaxLag > w.FullEvery {
		problem = problemTexts[overdue]
	}
	w.reporter.setProblem(overdue, problem)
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
	w.outcome(ctx, backingUp, &w.fullErrors, nil)
	w.fullRest = time.Time{}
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
	w.noteOverdue()
	w.restorable(last.arrived)
	w.pruneIfFull = false
	w.justStored.Store(new(w.base))
	routine.Signal(w.prune)
	return nil
}

// fullFailed sets the time of the next attempt. backOff says that this one has cost the cluster a cut. If the target or the cut has failed,
// the cluster also rests as long as it has worked in vain.
func (w *writer) fullFailed(ctx context.Context, err error, took time.Duration, backOff bool) {
	w.outcome(ctx, backingUp, &w.fullErrors, err)
	w.pruneForSpace(err)
	w.fullRest = time.Now().Add(min(w.fullErrors.lasted()/4, longestRest))
	if w.fullRetry = time.Now(); backOff {
		w.fullRetry = w.fullRetry.Add(w.fullErrors.pause(w.Interval))
	}
	if isTargetError(err) || errors.Is(err, api.ErrUnavailable) {
		w.fullRetry = w.fullRetry.Add(took)
	}
}
