package archive

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/ringkv/ringkv/internal/routine"
)

// start opens the archive, and moves to the restore point after which the output begins.
func (f *feed) start(ctx context.Context, t Target, key *Key) error {
	var from cursor
	if f.After != "" {
		var err error
		if from, err = parseCursor(f.After); err != nil {
			return err
		}
	}
	var first int
	err := f.retry(ctx, func() (err error) {
		if f.archive, err = open(ctx, t, key, readNameless); err != nil {
			return err
		}
		if err := f.adopt(f.archive.Catalog); err != nil {
			return err
		}
		first, err = f.selectRange()
		if errors.As(err, new(waitError)) {
			routine.Sleep(ctx, f.archive.listingPause()) // retry notices if ctx has ended
		}
		return err
	})
	if err != nil {
		return err
	}
	if f.After != "" {
		err = f.retry(ctx, func() error { return f.resume(ctx, from) })
	} else {
		err = f.startAt(ctx, first)
	}
	f.noteFiles()
	for _, file := range f.later() {
		if !file.Full && file.Number <= f.limit() {
			f.total += file.Size
		}
	}
	return withoutFile(ctx, err)
}

// selectRange sets until, and returns the file at which the query starts, or none with a cursor.
func (f *feed) selectRange() (first int, err error) {
	c := f.archive.Catalog
	last := len(c.files) - 1 // even if it cannot be restored: the query then ends with a gap
	if !f.Follow && f.Until != (When{}) {
		if last, err = f.findUntil(); err != nil {
			return none, err
		}
	}
	if !f.Follow && last != none {
		f.until = c.files[last].Number
	}
	if f.After != "" {
		return none, nil
	}
	if first, err = f.findSince(last); err != nil {
		return none, err
	}
	if c.files[first].Number > f.until {
		return none, fmt.Errorf("%w, which is %s: give an earlier --since", ErrBadRange, describe(c.files[first]))
	}
	if f.Selected != nil && !f.Follow {
		f.Selected(c.files[first], c.files[last])
	}
	return first, nil
}

func (f *feed) findUntil() (int, error) {
	if f.isHistory && f.Until.time != nil {
		if i := f.historyUntil(*f.Until.time); i != none {
			return i, nil
		}
	}
	return f.find("--until", f.Until)
}

// findSince returns the start of a query that ends with file last.
func (f *feed) findSince(last int) (int, error) {
	if f.isHistory {
		if i := f.historySince(last); i != none {
			return i, nil
		}
	}
	if i, gap := f.gapAtSince(); gap != nil && (!f.Initial || i == none) {
		return none, fmt.Errorf("--since: %w", gap)
	} else if gap != nil {
		f.warn(gap)
		return i, nil
	}
	if f.Since != nil {
		return f.find("--since", *f.Since)
	}
	i, err := f.find("--since", When{})
	if err != nil && f.waits() {
		err = waitError{err} // the next full backup makes the latest file a restore point
	}
	return i, err
}

// gapAtSince returns a gap if --since is a number that the archive has lost, and the first restore point after it, which may be none. The
// standby of a deleted archive has such a number. Within a span, a number without a file is only mistyped.
func (f *feed) gapAtSince() (next int, _ *GapError) {
	if f.Since == nil || f.Since.number == nil || f.isHistory {
		return none, nil
	}
	c, n := f.archive.Catalog, *f.Since.number
	i := slices.IndexFunc(c.files, func(file File) bool { return file.Number >= n })
	if i == none || c.files[i].Number == n || c.links[i].continues {
		return none, nil
	}
	gap := &GapError{From: File{Number: n}, Reason: "the archive has no file with that number, and has lost the changes in between"}
	for ; i < len(c.files); i++ {
		if c.restorable(i) {
			gap.To = c.files[i]
			return i, gap
		}
	}
	return none, gap
}

// find selects a restore point as a restore does, after Resolve.
func (f *feed) find(flag string, w When) (int, error) {
	i, err := f.archive.find(f.archive.Resolve(w, flag, f.warn), flag)
	if err != nil {
		return none, fmt.Errorf("%s: %w", flag, err)
	}
	return i, nil
}

// startAt starts at file i of the catalog.
func (f *feed) startAt(ctx context.Context, i int) error {
	if f.Initial {
		m := f.archive.withNames().moment(i)
		m.byNumber = true // files with one number have the same keys
		if err := f.check(ctx, m); err != nil {
			return err
		}
		return f.emitState(ctx, m)
	}
	return f.retry(ctx, func() error {
		p, err := f.readHeader(ctx, f.archive.files[i].named())
		if err == nil {
			f.moveTo(p)
		}
		return err
	})
}

// resume starts at the file of a cursor. If the archive lacks that file, the feed stands before a gap.
func (f *feed) resume(ctx context.Context, from cursor) error {
	switch own := f.cursorAt(point{}); {
	case from.cluster != own.cluster:
		return fmt.Errorf("%w: it is of cluster %q, and the archive of cluster %q. Name its archive, or start a new copy with --initial alone",
			ErrBadCursor, from.cluster, own.cluster)
	case from.prefix != own.prefix:
		return fmt.Errorf("%w: it was printed for another --prefix. Give the same one, or start a new copy with --initial alone", ErrBadCursor)
	}
	f.moveTo(point{File: from.file, id: from.id})
	f.presence = awaited
	if f.archive.label.Started.After(from.file.Time) {
		f.presence = lost
	}
	return f.findCursor(ctx)
}

// findCursor looks for the file of the feed's restore point in the last listing, unless the feed has found it before.
//
// An idle cluster keeps its number, so the cursor of a running follower can become older than --keep. If the cursor's own archive now
// begins with that number, no change is lost, and the feed continues there.
func (f *feed) findCursor(ctx context.Context) error {
	if f.presence == present {
		return nil
	}
	i, listed := slices.BinarySearchFunc(f.ahead, f.at.File, compareCuts)
	pruned := f.presence == awaited && i == 0 && !listed && len(f.ahead) > 0
	for _, file := range f.ahead[i:] {
		if file.Number != f.at.Number || !pruned && !file.Time.Equal(f.at.Time) {
			break
		}
		p, err := f.readHeader(ctx, file.named())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if err == nil && (pruned || p.id == f.at.id) {
			f.moveTo(p)
			return nil
		}
	}
	if pruned {
		f.presence = lost
	}
	if f.presence == lost && f.archive.Catalog != nil { // the file was stored before this full listing began, so it is not late
		f.doubt = confirmed
	}
	return nil
}

func (f *feed) readHeader(ctx context.Context, file File) (p point, err error) {
	err = f.archive.read(ctx, file, nil, func(r *reader) error {
		p = r.point()
		return nil
	})
	return p, err
}
