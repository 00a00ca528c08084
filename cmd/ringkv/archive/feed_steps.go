package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/command"
)

// progressEvery is the time between two log lines about a long step.
const progressEvery = 5 * time.Second

// noStepError says why the archive has no restore point after the standby's. One may still come.
type noStepError struct{ error }

// stepTaker is what a feed needs of a standby.
type stepTaker interface {
	// send takes the step from the restore point with a number to the next one. If write fails, the step may stay announced.
	send(ctx context.Context, from uint64, to api.StandbyPoint, write bodyWriter) error
}

// bodyWriter writes the body of a step.
type bodyWriter func(context.Context, io.Writer) error

// stepper is the state with which a feed gives its restore points to a standby, as steps in place of events. A step keeps the
// idempotency keys. The feed's restore point is always the standby's last complete one.
type stepper struct {
	standby   stepTaker // nil in all other feeds
	log       *slog.Logger
	zstd      *backupfile.Compressor
	announced string // the cursor of a step that has begun, and must be completed first

	promotes    bool      // the rest is only for a promotion
	listed      bool      // a failover has listed all folders once
	unloadable  error     // why a failover cannot load the archive's newest files; nil if it can
	wanted      string    // the ID of the suspension that a switchover waits for
	wantedSince time.Time // when the switchover began to wait for it
	passed      bool      // the feed has been at a restore point with that ID
	logAt       time.Time // when the switchover logs that it waits
}

func newStepFeed(s stepper, follow bool) (f *feed, err error) {
	warn := func(err error) { s.log.Warn("archive has a problem", "error", err) }
	f = newFeed(Query{Follow: follow, Warn: warn}, func(*Event) error { return nil })
	f.stepper = s
	f.zstd, err = backupfile.NewCompressor()
	return f, err
}

// openLabel reads the archive's label, once, and returns the ID of its cluster. It lists no file.
func (f *feed) openLabel(ctx context.Context, t Target, key *Key) (cluster string, err error) {
	if f.archive == nil {
		a, err := open(ctx, t, key, func(context.Context, Target) (*Catalog, error) { return new(Catalog), nil })
		if err != nil {
			return "", err
		}
		f.archive, a.Catalog = a, nil
	}
	return f.archive.label.Cluster, nil
}

// seek moves to the standby's restore point. It lists only the names from there on, so its time does not grow with the archive.
func (f *feed) seek(ctx context.Context, c cursor, announced string) error {
	f.announced = announced
	if _, known := f.current(); known && !f.promotes && f.cursorAt(f.at).String() == c.String() {
		return nil // a failed attempt must not restart the wait for a late file
	}
	f.at, f.ahead = point{}, nil
	if c == (cursor{}) {
		return nil
	}
	if err := f.resume(ctx, c); err != nil {
		return err
	}
	f.newest = namePrefix(c.file)
	if err := f.poll(ctx); err != nil || f.presence != lost {
		return err
	}
	return f.relist(ctx) // it confirms the loss, so that a follower need not wait for the file
}

// isFirst reports whether the next step is the standby's first.
func (f *feed) isFirst() bool { return f.at.Time.IsZero() }

// current returns the feed's restore point, and false unless the feed has read the header of its file.
func (f *feed) current() (point, bool) { return f.at, f.presence == present && f.at.position != nil }

// contents returns the counts of the feed's restore point. It reads the file, unless it has done so before.
func (f *feed) contents(ctx context.Context) (c Contents, err error) {
	if f.at.manifest == nil {
		if f.at.manifest, err = f.archive.readManifest(ctx, f.at.File); err != nil {
			return c, lostIfMissing(err)
		}
	}
	return contentsOf(f.at.File, f.at.manifest), nil
}

// advance takes the next steps, or gets past an obstacle. If there is nothing to do, it returns a noStepError.
func (f *feed) advance(ctx context.Context) error {
	switch {
	case f.announced != "" && (f.isFirst() || f.presence == present):
		return f.repeat(ctx)
	case f.isFirst():
		return f.loadFirst(ctx)
	}
	if path := f.path(); len(path) > 0 {
		return f.readFiles(ctx, path)
	}
	if obstacle := f.obstacle(); obstacle != nil {
		return f.overcome(ctx, obstacle)
	}
	return noStepError{errNoNewFile}
}

// waitForStep waits for a file, unless the archive has ended.
func (f *feed) waitForStep(ctx context.Context, cause error) error {
	switch {
	case f.end > 0:
		return fmt.Errorf("%w to older data. The standby stays as it is, "+
			"and may have writes that its source has lost. %s", ErrEnded, RebuildAdvice)
	case f.isFirst():
		f.warnOfSilence(cause)
		routine.Sleep(ctx, f.archive.listingPause())
		return ctx.Err()
	}
	return f.wait(ctx, cause)
}

// repeat completes the announced step. Until then the standby has a mix of two restore points, and takes no other step.
func (f *feed) repeat(ctx context.Context) error {
	to, err := f.findAnnounced(ctx)
	if err != nil {
		return err
	}
	if !f.isFirst() && f.presence != present { // the listing has shown a new archive
		return nil
	}
	if !f.isFirst() && (to.appliesTo(f.at.Number) || to.Number == f.at.Number) {
		if err := f.readFiles(ctx, []File{to.File}); err != nil {
			return err
		}
		return lostIfMissing(f.failed[to.Name])
	}
	if err := f.list(ctx); err != nil {
		return err
	}
	defer f.logProgress("verifying the restore point")()
	m, err := f.archive.withNames().Moment(Number(to.Number))
	if err == nil {
		err = f.check(ctx, m)
	}
	if err != nil {
		return lostIfMissing(err)
	}
	return f.loadAll(ctx, m, to)
}

// lostIfMissing returns ErrStandbyLost for an error that says that a file is missing, and any other error as it is.
func lostIfMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrNoMoment) || errors.As(err, new(*GapError)) {
		return fmt.Errorf("%w: %v", ErrStandbyLost, err)
	}
	return err
}

func (f *feed) findAnnounced(ctx context.Context) (point, error) {
	c, err := parseCursor(f.announced)
	if err != nil {
		return point{}, err
	}
	isIt := func(file File) bool { return compareCuts(file, c.file) == 0 }
	if !slices.ContainsFunc(f.ahead, isIt) {
		if err := f.relist(ctx); err != nil {
			return point{}, err
		}
	}
	for _, file := range f.ahead {
		if !isIt(file) {
			continue
		}
		if p, err := f.readHeader(ctx, file.named()); err != nil || p.id == c.id {
			return p, lostIfMissing(err)
		}
	}
	return point{}, fmt.Errorf("%w: it lacks restore point %s, which is partly loaded", ErrStandbyLost, describe(c.file))
}

// list lists all folders, unless the last listing has.
func (f *feed) list(ctx context.Context) error {
	if f.archive.Catalog != nil {
		return nil
	}
	return f.relist(ctx)
}

func (f *feed) loadFirst(ctx context.Context) error {
	if err := f.relist(ctx); err != nil {
		return err
	}
	if f.end > 0 {
		return fmt.Errorf(`%w, so there is nothing to follow. Name the new archive, or use "ringkv restore"`, ErrEnded)
	}
	return f.loadNewest(ctx, errors.New("the archive's first full backup is not complete"))
}

// passGap goes to the newest restore point, in one step. cause is a *GapError, or damage to the next file.
func (f *feed) passGap(ctx context.Context, cause error) error {
	if f.presence != present {
		return fmt.Errorf("%w: it lacks the standby's restore point, %s. That file was pruned, or this is a new archive",
			ErrStandbyLost, describe(f.at.File))
	}
	err := f.loadNewest(ctx, fmt.Errorf("%w. There is no restore point after it until the archiver has stored a full backup", cause))
	if !errors.As(cause, new(*GapError)) && (errors.As(err, new(noStepError)) || errors.As(err, new(*FileError)) && isDamage(err)) {
		return cause // it has the advice
	}
	return err
}

// loadNewest loads all keys of the newest intact restore point in the last full listing, if that is after the standby's.
func (f *feed) loadNewest(ctx context.Context, otherwise error) error {
	defer f.logProgress("verifying the restore point")()
	m, err := f.findIntact(ctx)
	if err != nil {
		return err
	}
	if m == nil {
		return noStepError{otherwise}
	}
	to, err := f.readHeader(ctx, m.File)
	if err != nil {
		return err
	}
	return f.loadAll(ctx, m, to)
}

// loadAll takes a step that has all keys of a checked restore point. to has the same number.
func (f *feed) loadAll(ctx context.Context, m *Moment, to point) error {
	files, stored := m.Stored()
	var write bodyWriter = func(ctx context.Context, w io.Writer) error {
		_, err := m.Write(ctx, w, "", f.countRead)
		return err
	}
	if f.isFirst() {
		f.log.Info("first load begins", "restore_point", FormatTime(to.Time), "files", files, "bytes", stored)
	} else {
		f.log.Warn("no file of changes leads to the next restore point, so all its keys are loaded",
			"from", FormatTime(f.at.Time), "restore_point", FormatTime(to.Time), "files", files, "bytes", stored)
		deleted, err := f.deletedInGap(ctx, m, to)
		if err != nil {
			return err
		}
		write = f.stepWriter(to, deleted, func(ctx context.Context, out *backupWriter) (*backupfile.Manifest, error) {
			manifest, _, err := m.archive.merge(ctx, m.chain, f.countRead, sink{out.add, out.flushIfDue})
			return manifest, err
		})
	}
	defer f.logProgress("loading the restore point")()
	f.total = stored
	if err := f.takeStep(ctx, to, write); err != nil {
		return err
	}
	f.log.Info("the restore point is loaded", "restore_point", FormatTime(to.Time))
	return nil
}

// deletedInGap returns the keys that the standby has, and a later restore point lacks.
func (f *feed) deletedInGap(ctx context.Context, m *Moment, to point) ([][]byte, error) {
	if !f.at.position.Precedes(to.position) {
		return nil, &FileError{Name: to.Name, Err: fmt.Errorf("%w (it does not follow restore point %d)", ErrForeignFile, f.at.Number)}
	}
	keys := newHashSet()
	defer f.logProgress("looking for deleted keys")()
	err := f.merge(ctx, m, func(rec *command.RestoredRecord) error {
		if rec.Item != nil {
			keys.isNew(rec.Item.Key, true)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	deleted, err := f.deletedBy(ctx, func(key []byte) bool { return keys.isNew(key, false) })
	if err != nil && ctx.Err() == nil && isDueToFiles(err) {
		return nil, fmt.Errorf("%w: the keys of the standby's restore point are needed to pass a gap: %v", ErrStandbyLost, err)
	}
	return deleted, err
}

// loadFile takes the step of a file of changes. A file with the standby's own number changes no key.
func (f *feed) loadFile(ctx context.Context, v *verifiedFile, deleted [][]byte) error {
	write := f.stepWriter(v.point, deleted, func(ctx context.Context, out *backupWriter) (*backupfile.Manifest, error) {
		if v.Number == f.at.Number {
			return v.manifest, nil
		}
		return v.manifest, f.eachRecord(ctx, v, out.add)
	})
	return f.takeStep(ctx, v.point, write)
}

// stepWriter returns the writer of a file of changes with some deletions, and with the records that fill adds. fill returns the manifest
// of the restore point. The nodes keep its highest version, for a promotion without the archive.
func (f *feed) stepWriter(to point, deleted [][]byte, fill func(context.Context, *backupWriter) (*backupfile.Manifest, error)) bodyWriter {
	return func(ctx context.Context, w io.Writer) error {
		h := backupfile.Header{ID: to.id, Cluster: to.position.Cluster, Created: to.Time, Level: to.level, Indexes: to.indexes}
		file, err := backupfile.NewChangesWriter(w, h)
		if err != nil {
			return err
		}
		out := &backupWriter{Writer: file, zstd: f.zstd, flushed: time.Now()}
		if err := eachDeletion(deleted, out.add); err != nil {
			return err
		}
		manifest, err := fill(ctx, out)
		if err != nil {
			return err
		}
		if err := out.flush(); err != nil {
			return err
		}
		return out.Close(f.archive.raise(manifest.HighestVersion, to.Time), nil)
	}
}

// takeStep sends a step to the standby, and continues at its restore point.
func (f *feed) takeStep(ctx context.Context, to point, write bodyWriter) error {
	if err := f.standby.send(ctx, f.at.Number, api.StandbyPoint{Cursor: f.cursorAt(to).String(), Time: to.Time}, write); err != nil {
		return err
	}
	f.announced, f.passed = "", f.passed || to.suspension == f.wanted
	if to.Number == f.at.Number {
		clear(f.failed) // this file replaces none of them
	}
	return f.commit(to)
}

// logProgress logs now and then how far the feed has read, until the returned function is called.
func (f *feed) logProgress(what string) (end func()) {
	logged := time.Now()
	f.done, f.total = 0, 0
	f.Progress = func(done, total int64) {
		if time.Since(logged) >= progressEvery {
			logged = time.Now()
			f.log.Info(what, "percent", min(100*done/max(total, 1), 100))
		}
	}
	return func() { f.Progress = nil }
}
