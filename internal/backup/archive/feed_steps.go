package archive

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// progressEvery is the time between two log lines about a long step.
const progressEvery = 5 * time.Second

// noStepError says why the archive has no restore point after the standby's. One may still come.
type noStepError struct{ error }

// advance takes the next steps, or gets past an obstacle. If there is nothing to do, it returns a noStepError.
func (s *standby) advance(ctx context.Context) error {
	f := s.feed
	switch first := s.state.Applied == nil; {
	case s.state.Applying != nil && (first || f.presence == present):
		return s.repeat(ctx)
	case first:
		return s.loadFirst(ctx)
	}
	if path := f.path(); len(path) > 0 {
		return f.readFiles(ctx, path)
	}
	for _, file := range slices.Backward(s.renewals) {
		if f.failed[file.Name] == nil {
			return f.readFiles(ctx, []File{file})
		}
	}
	obstacle := f.obstacle()
	if obstacle == nil {
		return noStepError{errNoNewFile}
	}
	err := f.overcome(ctx, obstacle)
	confirmed := errors.Is(err, obstacle)
	switch {
	case !confirmed:
		return err
	case f.presence != present:
		return fmt.Errorf("%w: it lacks the standby's restore point, %s. That file was pruned, or this is a new archive",
			ErrStandbyLost, describe(f.at.File))
	}
	return s.passGap(ctx, err)
}

func (s *standby) noteRenewal(file File) {
	if compareCuts(file, s.feed.at.File) > 0 && compareCuts(file, s.lastRenewal()) > 0 && (!file.Full || s.renewsToFulls) {
		s.renewals = append(s.renewals, file.named())
	}
}

// lastRenewal returns the zero File if there is none.
func (s *standby) lastRenewal() File {
	if len(s.renewals) == 0 {
		return File{}
	}
	return s.renewals[len(s.renewals)-1]
}

// repeat completes the announced step. Until then the standby has a mix of two restore points, and takes no other step.
func (s *standby) repeat(ctx context.Context) error {
	f := s.feed
	to, err := s.findAnnounced(ctx)
	if err != nil {
		return err
	}
	if s.state.Applied != nil && f.presence != present { // the listing has shown a new archive
		return nil
	}
	if s.state.Applied != nil && (to.appliesTo(f.at.Number) || to.Number == f.at.Number) {
		if err := f.readFiles(ctx, []File{to.File}); err != nil {
			return err
		}
		return lostIfMissing(f.failed[to.Name])
	}
	if err := s.list(ctx); err != nil {
		return err
	}
	defer s.logProgress("verifying the restore point")()
	m, err := f.archive.withNames().Moment(Number(to.Number))
	if err == nil {
		err = f.check(ctx, m)
	}
	if err != nil {
		return lostIfMissing(err)
	}
	return s.loadAll(ctx, m, to)
}

// lostIfMissing returns ErrStandbyLost for an error that says that a file is missing, and any other error as it is.
func lostIfMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, ErrNoMoment) || errors.As(err, new(*GapError)) {
		return fmt.Errorf("%w: %v", ErrStandbyLost, err)
	}
	return err
}

func (s *standby) findAnnounced(ctx context.Context) (point, error) {
	f := s.feed
	c, err := parseCursor(s.state.Applying.Cursor)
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
func (s *standby) list(ctx context.Context) error {
	if s.feed.archive.Catalog != nil {
		return nil
	}
	return s.feed.relist(ctx)
}

func (s *standby) loadFirst(ctx context.Context) error {
	if err := s.feed.relist(ctx); err != nil {
		return err
	}
	if s.feed.end > 0 {
		return fmt.Errorf(`%w, so there is nothing to follow. Name the new archive, or use "ringkv restore"`, ErrEnded)
	}
	return s.loadNewest(ctx, errors.New("the archive's first full backup is not complete"))
}

// passGap goes to the newest restore point, in one step. cause is a *GapError, or damage to the next file.
func (s *standby) passGap(ctx context.Context, cause error) error {
	err := s.loadNewest(ctx, fmt.Errorf("%w. There is no restore point after it until the archiver has stored a full backup", cause))
	if !errors.As(cause, new(*GapError)) && (errors.As(err, new(noStepError)) || errors.As(err, new(*FileError)) && isDamage(err)) {
		return cause // it has the advice
	}
	return err
}

// loadNewest loads all keys of the newest intact restore point in the last full listing, if that is after the standby's.
func (s *standby) loadNewest(ctx context.Context, otherwise error) error {
	f := s.feed
	defer s.logProgress("verifying the restore point")()
	m, err := f.findIntact(ctx, func(c *Catalog) int {
		for i, file := range slices.Backward(c.files) {
			if c.restorable(i) && file.Number <= f.limit() && (s.state.Applied == nil || file.Number > f.at.Number) {
				return i
			}
		}
		return none
	})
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
	return s.loadAll(ctx, m, to)
}

// loadAll takes a step that has all keys of a checked restore point. to has the same number.
func (s *standby) loadAll(ctx context.Context, m *Moment, to point) error {
	f := s.feed
	files, stored := m.Stored()
	var write bodyWriter = func(ctx context.Context, w io.Writer) error {
		_, err := m.Write(ctx, w, "", f.countRead)
		return err
	}
	if s.state.Applied == nil {
		s.Logger.Info("first load begins", "restore_point", FormatTime(to.Time), "files", files, "bytes", stored)
	} else {
		s.Logger.Warn("no file of changes leads to the next restore point, so all its keys are loaded",
			"from", FormatTime(f.at.Time), "restore_point", FormatTime(to.Time), "files", files, "bytes", stored)
		deleted, err := s.deletedInGap(ctx, m, to)
		if err != nil {
			return err
		}
		write = s.stepWriter(to, deleted, func(ctx context.Context, out *backupWriter) (*backupfile.Manifest, error) {
			manifest, _, err := m.archive.merge(ctx, m.chain, f.countRead, sink{out.add, out.flushIfDue})
			return manifest, err
		})
	}
	defer s.logProgress("loading the restore point")()
	f.total = stored
	if err := s.send(ctx, to, nil, write); err != nil {
		return err
	}
	s.Logger.Info("the restore point is loaded", "restore_point", FormatTime(to.Time))
	return nil
}

// deletedInGap returns the keys that the standby has, and a later restore point lacks. That one counts as a file with one whole partition.
func (s *standby) deletedInGap(ctx context.Context, m *Moment, to point) ([][]byte, error) {
	f := s.feed
	if !precedes(f.at.position, to.position) {
		return nil, &FileError{Name: to.Name, Err: fmt.Errorf("%w (it does not follow restore point %d)", ErrForeignFile, f.at.Number)}
	}
	one, err := ring.New(1)
	if err != nil {
		return nil, err
	}
	v := &verifiedFile{ring: one, whole: []bool{true}, keys: newHashSet()}
	defer s.logProgress("looking for deleted keys")()
	err = f.merge(ctx, m, func(rec *command.RestoredRecord) error {
		if rec.Item != nil {
			v.keys.isNew(rec.Item.Key, true)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	deleted, err := f.deletedBy(ctx, v)
	if err != nil && ctx.Err() == nil && isDueToFiles(err) {
		return nil, fmt.Errorf("%w: the keys of the standby's restore point are needed to pass a gap: %v", ErrStandbyLost, err)
	}
	return deleted, err
}

// loadFile takes the step of a file of changes. A file with the standby's own number changes no key.
func (s *standby) loadFile(ctx context.Context, v *verifiedFile, deleted [][]byte) error {
	write := s.stepWriter(v.point, deleted, func(ctx context.Context, out *backupWriter) (*backupfile.Manifest, error) {
		if v.Number == s.feed.at.Number {
			return v.manifest, nil
		}
		return v.manifest, s.feed.eachRecord(ctx, v, out.add)
	})
	return s.send(ctx, v.point, v.manifest, write)
}

// bodyWriter writes the body of a step.
type bodyWriter func(context.Context, io.Writer) error

// stepWriter returns the writer of a file of changes with some deletions, and with the records that fill adds. fill returns the manifest
// of the restore point. The nodes keep its highest version, for a promotion without the archive.
func (s *standby) stepWriter(to point, deleted [][]byte, fill func(context.Context, *backupWriter) (*backupfile.Manifest, error)) bodyWriter {
	return func(ctx context.Context, w io.Writer) error {
		h := backupfile.Header{ID: to.id, Cluster: to.position.Cluster, Created: to.Time, Level: to.level}
		file, err := backupfile.NewChangesWriter(w, h)
		if err != nil {
			return err
		}
		out := &backupWriter{Writer: file, age: func() command.Millis { return 0 }, zstd: s.zstd, flushed: time.Now()}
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
		_, raise := s.feed.archive.versionBase(to.Time)
		return out.Close(manifest.HighestVersion+raise, nil)
	}
}

// send takes a step, and moves the feed. If write fails, the body lacks its manifest, so the step stays announced. manifest may be nil.
func (s *standby) send(ctx context.Context, to point, manifest *backupfile.Manifest, write bodyWriter) error {
	step := api.StandbyStep{From: cursorOf(s.state.Applied), To: api.StandbyPoint{Cursor: s.feed.cursorAt(to).String(), Time: to.Time}}
	body, w := io.Pipe()
	writing, stop := context.WithCancel(ctx)
	written := make(chan error, 1)
	go func() {
		err := write(writing, w)
		written <- err
		w.CloseWithError(err)
	}()
	state, err := s.Cluster.LoadStandby(ctx, step, body)
	stop()
	_ = body.Close()
	failed := <-written
	switch {
	case err == nil && cursorOf(state.Applied) != step.To.Cursor:
		return errMoved
	case err == nil:
		s.state, s.asked, s.manifest = state, time.Now(), manifest
		return s.moveTo(to)
	case errors.Is(err, api.ErrNotEmpty):
		return notEmpty(err)
	case failed != nil && !errors.Is(failed, io.ErrClosedPipe) && !errors.Is(failed, context.Canceled):
		err = failed // the next attempt verifies the files again
	}
	return requestError{fmt.Errorf("load restore point %s: %w", describe(to.File), err)}
}

// moveTo moves the feed after a step.
func (s *standby) moveTo(to point) error {
	s.suspensions[to.suspension] = true
	s.renewals = slices.DeleteFunc(s.renewals, func(file File) bool { return compareCuts(file, to.File) <= 0 })
	if to.Number == s.feed.at.Number {
		clear(s.feed.failed) // a renewal replaces none of these files
	}
	return s.feed.commit(to)
}

// logProgress logs now and then how far the feed has read, until the returned function is called.
func (s *standby) logProgress(what string) (end func()) {
	f, logged := s.feed, time.Now()
	f.done, f.total = 0, 0
	f.Progress = func(done, total int64) {
		if time.Since(logged) >= progressEvery {
			logged = time.Now()
			s.Logger.Info(what, "percent", min(100*done/max(total, 1), 100))
		}
	}
	return func() { f.Progress = nil }
}
