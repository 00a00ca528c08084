package archive

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
)

// historyRange is how far History looks back by default.
const historyRange = time.Hour

// History emits a put for each new version of the key q.Prefix, a delete for each removal, and a gap wherever changes are missing. By
// default it starts an hour before q.Until. For a time without a restore point it takes the nearest one within the range, and warns.
// Errors: those of Changes, except *GapError.
func History(ctx context.Context, t Target, key *Key, q Query, emit func(*Event) error) error {
	h := history{key: []byte(q.Prefix), emit: emit}
	f := newFeed(q, h.take)
	f.isHistory = true
	return f.run(ctx, t, key)
}

// history reduces the events of one key to its changes. A file may repeat a version, or delete an absent key.
type history struct {
	key  []byte
	emit func(*Event) error

	started bool        // a row was emitted, or the initial state was read
	version api.Version // as of then; 0 if the key was absent
	unsure  bool        // a gap has followed
	inState bool        // a reset has come, and no put or commit since
}

func (h *history) take(e *Event) error {
	switch e.Kind {
	case Gap:
		h.unsure = true
		return h.emit(e)
	case Reset:
		h.inState, h.started = true, true
		return nil
	case Commit:
		if !h.inState {
			return nil
		}
		e = &Event{Kind: Delete, Item: api.Item{Key: h.key}, At: e.At} // the state lacks the key
	}
	repeated := h.started && e.Item.Version == h.version
	row := *e
	row.MaybeOlder = !h.started || h.unsure
	h.started, h.version, h.unsure, h.inState = true, e.Item.Version, false, false
	if repeated {
		return nil
	}
	return h.emit(&row)
}

// historySince returns the start of a history that ends with file last, or none if the rules of a restore decide.
func (f *feed) historySince(last int) int {
	c := f.archive.Catalog
	switch {
	case f.Since == nil:
		return c.before(last, historyRange)
	case f.Since.time == nil:
		return none
	}
	t := *f.Since.time
	if fits := c.fitting(t); len(fits) > 0 {
		return fits[0] // if a clock went back, the longest range
	}
	previous, next := c.around(t)
	if next == none {
		return none
	}
	advice := "the archive's first"
	if previous != none {
		advice = fmt.Sprintf("the next one. For the changes up to it, give --since %d", c.files[previous].Number)
	}
	f.warn(fmt.Errorf("--since: there is no restore point at %s, so the history starts at %s, %s", FormatTime(t), describe(c.files[next]), advice))
	return next
}

// historyUntil returns the end of a history up to a time, or none if the archive has no restore point until then.
func (f *feed) historyUntil(t time.Time) int {
	c := f.archive.Catalog
	if fits := c.fitting(t); len(fits) > 0 {
		return fits[len(fits)-1]
	}
	previous, _ := c.around(t)
	if previous != none {
		f.warn(fmt.Errorf("--until: there is no restore point at %s, so the history ends at %s, the previous one",
			FormatTime(t), describe(c.files[previous])))
	}
	return previous
}

// before returns the last restore point that is at least d older than file i, or else the archive's first. Without any it returns none.
func (c *Catalog) before(i int, d time.Duration) int {
	found := none
	for k := i; k >= 0; k-- {
		if !c.restorable(k) {
			continue
		}
		found = k
		if c.files[i].Time.Sub(c.files[k].Time) >= d {
			break
		}
	}
	return found
}

// skip emits a gap, and continues behind it. Files of changes show the versions of a key even if they cannot be restored.
func (f *feed) skip(ctx context.Context, gap *GapError) error {
	if err := f.emit(&Event{Kind: Gap, Gap: gap}); err != nil {
		return asSinkError(err)
	}
	if gap.To.Full && gap.To.Number <= f.limit() && f.Initial {
		return f.startAt(ctx, f.archive.withNames().indexOf(gap.To.Name))
	}
	next := point{File: gap.To, position: f.at.position}
	if gap.To.After > f.at.Number {
		next.Number = gap.To.After
	}
	f.moveTo(next)
	return nil
}
