package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

// archiver is what lasts as long as Run.
type archiver struct {
	Config
	reporter *reporter
	lag      *lagLog
	stored   bool   // a file was stored, so the credentials and the target are no typing error
	label    *label // nil until the target has one

	clusterRefusals refusals
	targetRefusals  refusals // of reads, one of which precedes each file
}

// Run keeps an archive up to date until ctx ends, and then returns nil. It repeats whatever fails, unless no repetition can succeed:
// ErrOtherCluster, ErrWrongKey, ErrBadLabel, ErrForeignFile, rights that are missing from the start, or credentials that stay refused.
// It reports such an end to the cluster.
func Run(ctx context.Context, cfg Config) error {
	if err := cfg.Check(); err != nil {
		return err
	}
	a := &archiver{Config: cfg}
	a.reporter, a.lag = newReporter(&a.Config), newLagLog(&a.Config)
	err := a.run(ctx)
	if err != nil {
		a.reporter.reportEnd(ctx, err)
	}
	return err
}

func (a *archiver) run(ctx context.Context) error {
	// Until the target is open, the lag counts from this start. A report with a problem cannot lower the lag that the cluster knows.
	a.reporter.setProblem(storing, "the archiver has not opened its target yet")
	defer routine.Start(ctx, a.reporter.run)()
	defer routine.Start(ctx, a.lag.run)()
	failures := failureLog{log: a.Logger, failed: "archive cannot be opened", recovered: "archive opened"}
	for {
		a.lag.begin(usingTarget)
		w, err := a.resume(ctx)
		if err == nil {
			a.outcome(ctx, storing, &failures, nil)
			err = w.run(ctx)
		}
		if errors.As(err, new(rollbackError)) {
			w.endArchive(ctx, err)
		}
		if ctx.Err() == nil && a.isFinal(err) {
			return err
		}
		a.outcome(ctx, storing, &failures, err)
		a.lag.begin(retrying)
		if !routine.Sleep(ctx, failures.pause(a.Interval)) {
			return nil
		}
	}
}

// restorable notes a moment whose files are all stored.
func (a *archiver) restorable(moment time.Time) {
	a.reporter.restorable(moment, a.label.Started)
	a.lag.restorable(moment)
}

// isFinal reports whether an error ends the archiver.
func (a *archiver) isFinal(err error) bool {
	is := func(kinds ...error) bool {
		for _, kind := range kinds {
			if errors.Is(err, kind) {
				return true
			}
		}
		return false
	}
	if is(ErrOtherCluster, ErrWrongKey, ErrForeignFile, errRefused) {
		return true
	}
	return !a.stored && (is(ErrBadLabel, api.ErrUnauthorized, api.ErrForbidden) || isTargetError(err) && is(fs.ErrPermission, fs.ErrInvalid))
}

// resume lists the newest folders, and returns a writer that continues at the last file that can be restored.
func (a *archiver) resume(ctx context.Context) (*writer, error) {
	w := newWriter(a)
	found, err := open(ctx, a.Target, a.Key, recentFiles(a.Now()))
	switch err = a.targetRefusals.note(err); {
	case errors.Is(err, ErrNoArchive) && a.label == nil:
		a.Logger.Info("archive begins", "target", a.Target.String(), "encrypted", a.Key != nil)
		return w, nil
	case err != nil: // also an archive that has vanished: its disk may come back
		return nil, err
	case found.Ended:
		return nil, endedError(a.Target)
	}
	if a.label == nil { // an earlier run has begun the archive
		a.reporter.noteEarlierReport()
	}
	w.recorded, w.pruneIfFull = found.recorded(), true
	w.archive, a.label = &Archive{target: found.target, label: found.label, cipher: found.cipher}, &found.label
	last, newest := found.lastRestorable(), len(found.files)-1
	if last < newest {
		a.Logger.Warn("the archive's newest file cannot be restored, so a full backup follows", "error", found.gapBefore(newest))
	}
	if last == none {
		a.reporter.behindSince(a.monotonic(found.label.Started))
		return w, w.learnHistory(ctx, found)
	}
	f := found.files[last]
	a.reporter.behindSince(a.monotonic(f.Time))
	err = found.read(ctx, f, nil, func(r *reader) error {
		w.since = &cut{File: f, since: r.Header.Position, position: r.position}
		if f.Full { // it may be too large to read at each start
			return nil
		}
		return r.verify()
	})
	switch {
	case err == nil:
		w.history = w.since.position
		w.resumed = slices.Clone(found.files[found.links[last].base : last+1])
		if w.countSinceFull(found.Catalog, last); last < newest {
			w.fullDue = time.Time{}
			w.history = nil // the cluster must also follow the files behind the gap
		}
		a.Logger.Info("archive resumes", "target", a.Target.String(), "file", f.Name)
		return w, w.learnHistory(ctx, found)
	case !isDamage(err) || errors.Is(err, ErrForeignFile):
		return nil, err
	}
	a.Logger.Warn("the archive's last file is damaged, so a full backup follows", "error", err)
	w.since = nil
	return w, w.learnHistory(ctx, found)
}

// monotonic converts a time of the wall clock. One in the future becomes now.
func (a *archiver) monotonic(wall time.Time) time.Time {
	return time.Now().Add(-max(a.Now().Sub(wall), 0))
}

// learnHistory takes the position of the newest file with an intact header, so that no other history is added to the archive.
func (w *writer) learnHistory(ctx context.Context, found *Archive) error {
	for i := len(found.files) - 1; i >= 0 && w.history == nil; i-- {
		err := found.read(ctx, found.files[i], nil, func(r *reader) error {
			w.history = r.position
			return nil
		})
		if err != nil && !isDamage(err) || errors.Is(err, ErrForeignFile) {
			return err
		}
	}
	return nil
}

// countSinceFull finds out when the next full backup is due.
func (w *writer) countSinceFull(c *Catalog, last int) {
	base := c.links[last].base
	w.base = c.files[base]
	w.fullDue = w.monotonic(w.base.Time).Add(w.FullEvery)
	for _, f := range c.chain(last) {
		if !f.Full {
			w.changed += f.Size
		}
	}
}

// create writes archive.json, unless another archiver has been faster.
func (w *writer) create(ctx context.Context, first *cut) error {
	l, err := readLabel(ctx, w.Target)
	if errors.Is(err, ErrNoArchive) {
		err = writeLabel(ctx, w.Target, label{Format: format, Cluster: first.position.Cluster, Started: first.Time, Key: w.Key.fingerprint()})
		if err != nil {
			return fmt.Errorf("store %s in %v: %w", labelName, w.Target, err)
		}
		l, err = readLabel(ctx, w.Target)
	}
	if err != nil {
		return err
	}
	c, err := w.Key.cipherFor(l.Key)
	if err == nil {
		w.archive, w.label = &Archive{target: w.Target, label: l, cipher: c}, &l
	}
	return err
}
