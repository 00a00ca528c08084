package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/routine"
)

// errVanished ends a writer whose files are gone. The next one lists the target.
var errVanished = errors.New("a file of the archive has vanished")

// writer adds files to an archive. One goroutine owns it. Others only store a full backup, check files, and delete old ones.
type writer struct {
	*archiver
	archive *Archive             // without a Catalog; nil until the target has archive.json
	history *backupfile.Position // the newest that is known; nil in a new archive
	resumed []File               // from the last full backup to the file at which the writer began
	workers sync.WaitGroup
	prune   chan struct{}

	recorded    map[string]time.Duration // by flag, what the target states for new files
	pruneIfFull bool                     // the writer continues an archive, and has not asked for pruning yet
	justStored  atomic.Pointer[File]     // the full backup that pruning follows; it was verified on its way

	// The changes:
	since        *cut // where the next begin; nil if that is the next full backup
	provisional  bool // since can be restored only when the running or next full backup is stored
	tokens       []backupfile.Token
	suspension   string                  // the ID in the last file of changes
	successor    string                  // the cluster that this file names as the source's successor
	indexes      []fieldindex.Definition // in the last file of changes
	lastStored   time.Time               // of changes; zero before the first
	broken       int                     // streams in a row
	changeErrors failureLog

	// The full backups:
	base       File        // the last that was stored
	baseSeen   time.Time   // when it last was in the target
	changed    int64       // bytes of changes since its header
	running    *fullBackup // nil if none
	fullDue    time.Time
	fullRetry  time.Time // no attempt before it
	fullRest   time.Time // nor before this, while the changes give new moments
	fullErrors failureLog

	pruneErrors failureLog // of the goroutine that prunes
}

func newWriter(a *archiver) *writer {
	return &writer{
		archiver: a, prune: make(chan struct{}, 1), baseSeen: time.Now(), recorded: map[string]time.Duration{},
		changeErrors: failureLog{log: a.Logger, failed: "changes were not archived", recovered: "changes are archived again"},
		fullErrors:   failureLog{log: a.Logger, failed: "full backup failed", recovered: "full backup succeeded again"},
		pruneErrors:  failureLog{log: a.Logger, failed: "old files were not deleted", recovered: "old files are deleted again"},
	}
}

// run takes a turn in each interval. It returns when ctx ends, after a final error, and with errVanished.
func (w *writer) run(ctx context.Context) error {
	defer w.workers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	w.workers.Go(func() { w.pruneOnRequest(ctx) })
	w.workers.Go(func() { w.removeAbandoned(ctx) })
	checked, resumedBase := make(chan error, 1), w.base.Name
	if archive, files := w.archive, w.resumed; len(files) > 0 { // in a bucket this may take minutes, so the changes do not wait for it
		w.workers.Go(func() { checked <- archive.checkEnds(ctx, files) })
	}
	w.resumed = nil
	next := time.NewTimer(0)
	defer next.Stop()
	for {
		var err error
		select {
		case <-ctx.Done():
			return ctx.Err()
		case result := <-w.running.result():
			err = w.endFull(ctx, result)
		case bad := <-checked:
			if bad != nil && ctx.Err() == nil && w.base.Name == resumedBase { // after a new full backup, no moment needs the file
				w.replaceBase(bad)
			}
		case <-next.C:
			began, pause := time.Now(), w.Interval
			if err = w.turn(ctx); isTargetError(err) { // each attempt costs the cluster a cut, of ever more changes
				pause = max(pause, w.changeErrors.pause(w.Interval))
			}
			next.Reset(pause - time.Since(began))
		}
		if w.isFinal(err) || errors.Is(err, errVanished) {
			return err
		}
		w.lag.begin(w.betweenTurns())
	}
}

// betweenTurns returns what the next restore point waits for until the next turn.
func (w *writer) betweenTurns() activity {
	needsFull := w.since == nil || w.provisional
	switch {
	case needsFull && w.running != nil:
		return awaitingFull
	case needsFull || w.changeErrors.count > 0:
		return retrying
	}
	return idle
}

// turn takes the changes, and begins a full backup if one is needed. It returns a final error, or that of the changes.
func (w *writer) turn(ctx context.Context) error {
	var failed error
	w.noteOverdue()
	if w.since != nil {
		failed = w.takeChanges(ctx)
		if w.isFinal(failed) || errors.Is(failed, errVanished) {
			return failed
		}
		w.outcome(ctx, storing, &w.changeErrors, failed)
		w.pruneForSpace(failed)
	}
	// While a leader is missing, a request for a full backup would hold the writers of all other partitions again and again.
	if began := time.Now(); w.needsFull() && !errors.Is(failed, api.ErrUnavailable) {
		if err := w.beginFull(ctx); w.isFinal(err) {
			return err
		} else if err != nil {
			w.fullFailed(ctx, err, time.Since(began), isTargetError(err))
		}
	}
	return failed
}

// checkBase looks now and then whether the last full backup is still there, up to its last byte. Without it no later file is a moment.
func (w *writer) checkBase(ctx context.Context) error {
	if w.base.Name == "" || w.provisional || time.Since(w.baseSeen) < w.MaxLag/2 {
		return nil
	}
	end, err := readEnd(ctx, w.Target, w.base, 1)
	switch err = w.targetRefusals.note(err); {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(end) == 0 && w.base.Size > 0:
		return fmt.Errorf("%w: %s", errVanished, w.base.Name)
	case err == nil:
		w.baseSeen = time.Now()
	}
	return err
}

// open sends a request for a file, and checks that its cut continues the archive.
func (w *writer) open(ctx context.Context, request func(context.Context) (io.ReadCloser, error)) (*stream, error) {
	w.lag.begin(awaitingCut)
	s, err := openStream(ctx, w.Now, request)
	w.lag.begin(usingTarget)
	if err = w.clusterRefusals.note(err); errors.Is(err, api.ErrOtherHistory) {
		return nil, w.explainRefusal(ctx, err)
	} else if err != nil {
		return nil, err
	}
	if w.archive == nil {
		err = w.create(ctx, &s.cut)
	}
	if err == nil {
		err = w.checkHistory(s.position)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	w.history = s.position
	return s, nil
}

// pruneForSpace takes the result of storing a file. It lets a start with a shorter --keep free a full target, which takes no full backup.
// No other start deletes anything.
func (w *writer) pruneForSpace(err error) {
	if w.pruneIfFull && isNoSpace(err) {
		w.pruneIfFull = false
		routine.Signal(w.prune)
	}
}

// prepareStore must succeed before a file is stored.
func (w *writer) prepareStore(ctx context.Context, f File) error {
	if err := w.checkNotEnded(ctx); err != nil {
		return err
	}
	return w.recordFlags(ctx, f)
}

func (w *writer) requestChanges(ctx context.Context) (io.ReadCloser, error) {
	body, err := w.Cluster.Changes(ctx, w.since.since)
	if err != nil {
		return nil, err
	}
	return timedBody{body, w.lag}, nil
}

func (w *writer) takeChanges(ctx context.Context) error {
	s, err := w.open(ctx, w.requestChanges)
	if errors.Is(err, api.ErrCursorTooOld) {
		w.skipGap(err)
		return nil
	} else if err != nil {
		return err
	}
	defer s.close()
	if err := w.checkBase(ctx); err != nil { // after the request, so that an unreachable target hides no rollback
		return err
	}
	if s.fill(smallFile); w.isUnchanged(s) && time.Since(w.lastStored) < w.MaxLag/2 {
		w.broken = 0
		return nil
	}
	if err := w.prepareStore(ctx, s.File); err != nil {
		return err
	}
	if err := w.archive.store(ctx, s); err != nil {
		if s.broken() != nil {
			w.broken++
		}
		return err
	}
	w.since, w.tokens, w.lastStored, w.stored, w.broken = new(s.cut), s.file.Manifest.Tokens, s.arrived, true, 0
	w.suspension, w.successor = s.file.Header.Suspension, s.file.Header.Successor
	w.indexes = s.file.Header.Indexes
	if w.changed += s.Size; !w.provisional {
		w.restorable(s.arrived)
	}
	return nil
}

// isUnchanged reports whether a stream has nothing that the last file lacks. If no entry was applied, its records are repeated ones.
func (w *writer) isUnchanged(s *stream) bool {
	if s.file.Header.Suspension != w.suspension { // a switchover waits for this file
		return false
	}
	if s.file.Header.Successor != w.successor { // it keeps other standbys from taking over
		return false
	}
	if !fieldindex.SameDefinitions(s.file.Header.Indexes, w.indexes) { // a create or a drop raises no number
		return false
	}
	sameToken := func(a, b backupfile.Token) bool { return a.Hash == b.Hash && bytes.Equal(a.Rights, b.Rights) }
	hasKeys := s.records || len(s.file.Header.Whole) > 0
	return s.file.Manifest != nil && (!hasKeys || s.Number == s.After) && slices.EqualFunc(s.file.Manifest.Tokens, w.tokens, sameToken)
}

// skipGap gives up the changes that the cluster no longer has. They go on from the header of a full backup: the change log might not
// outlast its end.
func (w *writer) skipGap(cause error) {
	w.Logger.Warn("the cluster no longer has the changes since the last file, so a full backup follows", "file", w.since.Name, "error", cause)
	if w.running != nil && w.running.Number > w.since.Number {
		w.since, w.provisional = &w.running.cut, true
	} else {
		w.since, w.provisional = nil, false
	}
}
