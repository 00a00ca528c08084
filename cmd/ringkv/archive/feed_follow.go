package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	pollEvery = time.Second
	// namesPerRequest is the size of a page in the listing of a bucket.
	namesPerRequest = 1000
	// minPollTimeout is the least time that a poll may take. Otherwise a poll ends when a warning is due.
	minPollTimeout = 5 * time.Second
)

var errNoNewFile = errors.New("check that the archiver runs")

// waitError is an error that a follower waits out, although the target has not caused it.
type waitError struct{ error }

func (e waitError) Unwrap() error { return e.error }

// follower is the state with which a feed waits for files.
type follower struct {
	maxLag  time.Duration // as the target records it
	newest  string        // the last name with the feed's number; a poll asks for the names after it
	heard   time.Time     // when the archiver last showed that it is alive
	warned  time.Time
	pollAt  time.Time // no poll before it
	listAt  time.Time // when a full listing replaces the poll
	copying partialFile
}

// partialFile is a file that has failed to verify, and may still be on its way.
type partialFile struct {
	name  string
	read  int64     // the most bytes that an attempt has read
	since time.Time // of that attempt
}

func (f *feed) noteLife() {
	f.heard = time.Now()
	if f.doubt == unobstructed {
		f.listAt = f.heard.Add(f.maxLag)
	}
}

// wait polls once, after a pause. If no file has applied for --max-lag, it lists all folders instead: after a jump of the archiver's
// clock, or when numbers gain a digit, new names sort before the last one. cause is for the warning.
func (f *feed) wait(ctx context.Context, cause error) error {
	if f.Progress != nil {
		f.Progress(f.total, f.total)
		f.Progress = nil
	}
	if !time.Now().Before(f.listAt) {
		return f.relist(ctx)
	}
	if f.archive.Catalog != nil { // only a full listing shows that there is no new file
		f.warnOfSilence(cause)
	}
	if !routine.Sleep(ctx, time.Until(f.pollAt)) {
		return ctx.Err()
	}
	return f.poll(ctx)
}

// poll lists the names after the newest one. They include ended.json and the records of --max-lag, since letters sort after digits.
// The next poll follows after one second for each request of this one, whatever names it has listed.
func (f *feed) poll(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, max(f.maxLag-time.Since(f.heard), minPollTimeout))
	defer cancel()
	var c Catalog
	f.archive.Catalog, f.doubt = nil, min(f.doubt, suspected)
	err := f.archive.target.ListAfter(limited, f.newest, c.addNameless)
	if err != nil {
		return f.pauseAfter(ctx, asTargetError(err))
	}
	f.pollAt = time.Now().Add(pollEvery * time.Duration(1+c.listed/namesPerRequest))
	if c.Ended {
		return f.relist(ctx)
	}
	slices.SortFunc(c.files, compareFiles)
	slices.SortFunc(c.lags, compareRecords)
	if err := f.adopt(&c); err != nil {
		return err
	}
	f.noteFiles()
	if len(f.path()) == 0 && f.presence != awaited {
		return nil
	}
	// A new archive in the same target may have files that seem to apply, but are of another history.
	if l, err := readLabel(limited, f.archive.target); err != nil || !l.Started.Equal(f.archive.label.Started) {
		return f.relist(ctx)
	}
	return f.retry(ctx, func() error { return f.findCursor(ctx) })
}

// relist lists all folders. If the target has a new archive by now, the feed continues there as a cursor would.
func (f *feed) relist(ctx context.Context) error {
	return f.retry(ctx, func() error {
		a, err := openLocked(ctx, f.archive.target, readNameless)
		if errors.Is(err, ErrNoArchive) {
			return waitError{err} // its disk may come back
		} else if err != nil {
			return err
		}
		if err := f.adopt(a.Catalog); err != nil {
			return err
		}
		f.archive.Catalog = a.Catalog
		if f.doubt == suspected {
			f.doubt = confirmed
		}
		if old := f.archive.label; a.label.Cluster != old.Cluster || a.label.Key != old.Key {
			return fmt.Errorf("%v has another archive than at the start of this command, of cluster %q", a.target, a.label.Cluster)
		} else if !a.label.Started.Equal(old.Started) {
			f.archive.label, f.presence, f.newest = a.label, lost, ""
		}
		if err := f.findCursor(ctx); err != nil {
			return err
		}
		f.noteFiles()
		f.listAt = time.Now().Add(max(f.maxLag, a.listingPause()))
		return nil
	})
}

// listingPause returns the least time between two full listings. Two polls for each of their requests keep the average below two
// requests a second.
func (c *Catalog) listingPause() time.Duration {
	requests := 2 + c.listed/namesPerRequest
	return 2 * pollEvery * time.Duration(requests)
}

// adopt takes the result of a listing. A file that was damaged or missing gets another attempt, since a copy may have been in progress.
func (f *feed) adopt(c *Catalog) error {
	f.ahead, f.end = c.files, c.lastNumber
	if len(c.lags) > 0 {
		f.maxLag = c.lags[len(c.lags)-1].value
	}
	maps.DeleteFunc(f.failed, func(_ string, err error) bool { return errors.As(err, new(*FileError)) })
	return c.CheckEndRecord() // without the number of the end, the feed could cross it
}

// noteFiles looks for new files with the feed's own number. The archiver of an idle cluster stores them.
func (f *feed) noteFiles() {
	for _, file := range f.ahead {
		if f.presence == present && file.Number == f.at.Number && file.named().Name > f.newest {
			f.newest = file.named().Name
			f.noteLife()
		}
	}
}

// retry calls attempt until it succeeds, or pauseAfter refuses its error.
func (f *feed) retry(ctx context.Context, attempt func() error) error {
	for {
		err := attempt()
		if err == nil {
			return nil
		}
		if err := f.pauseAfter(ctx, err); err != nil {
			return err
		}
	}
}

// pauseAfter returns nil after a pause if the feed follows the archive, and the error may go away. Otherwise it returns the error. A
// standby's follower waits here only for a file that is being copied. It retries the rest by itself, to notice a promotion meanwhile.
func (f *feed) pauseAfter(ctx context.Context, err error) error {
	if !f.Follow || ctx.Err() != nil || (isLasting(err) || f.standby != nil && !f.promotes) && !f.awaitsCopy(err) {
		return err
	}
	if err := f.checkPatience(err); err != nil {
		return err
	}
	f.warnOfSilence(err)
	if !routine.Sleep(ctx, pollEvery) {
		return ctx.Err()
	}
	return nil
}

// isLasting reports whether an error of the archive stays until an operator acts.
func isLasting(err error) bool {
	return (isDueToFiles(err) || errors.Is(err, fs.ErrPermission) || errors.Is(err, fs.ErrInvalid)) && !errors.As(err, new(waitError))
}

// awaitsCopy reports whether a follower tries a damaged file again. cp and scp write under the final name, so the file may be incomplete.
// The follower gives up when the file has not grown for --max-lag.
func (f *feed) awaitsCopy(err error) bool {
	if !f.Follow || !isDamage(err) || errors.Is(err, ErrForeignFile) || errors.As(err, new(sinkError)) {
		return false
	}
	failed, isFile := errors.AsType[*FileError](err)
	if errors.Is(err, ErrBadLabel) {
		failed = &FileError{Name: labelName}
	} else if !isFile {
		return false
	}
	if failed.Name != f.copying.name || failed.read > f.copying.read {
		f.copying = partialFile{failed.Name, failed.read, time.Now()}
	}
	return time.Since(f.copying.since) < f.maxLag
}

// warnOfSilence warns at most once in each --max-lag, and only after that long without a sign of the archiver.
func (f *feed) warnOfSilence(cause error) {
	if silence := time.Since(f.heard); silence >= f.maxLag && time.Since(f.warned) >= f.maxLag {
		f.warned = time.Now()
		f.warn(fmt.Errorf("no new restore point for %v, still waiting: %w", silence.Round(time.Second), cause))
	}
}
