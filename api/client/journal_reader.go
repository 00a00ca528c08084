package client

import (
	"cmp"
	"context"
	"errors"
	"math"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// journalReader finds the entries that follow a position, and tells a gap from a change that is half visible.
//
// A listing contains every write that any read has seen before the listing began. Of later writes it may contain any part: entry 43
// without entry 42, for example. So an entry is known to be gone only if a listing lacks it although a number at least as high was seen
// earlier.
type journalReader struct {
	c   *Client
	op  string // as in Error.Op
	key string
	at  JournalPosition // of the last entry that was yielded; zero only until the first read

	counter     int64 // if not 0, the caller has read the counter for the next view
	pageSize    int   // of its listings; 0 for the default
	interrupted error // an *Error if ctx ended between two entries; nil if it did not
}

// journalView is the result of one read of the counter and one listing after it.
type journalView struct {
	counter int64   // 0 if it is absent
	entries []Entry // after the position, ascending
	more    bool    // the journal is known to continue after entries
}

// highest returns the highest number in v.
func (v *journalView) highest() int64 {
	if len(v.entries) == 0 {
		return v.counter
	}
	return max(v.counter, v.entries[len(v.entries)-1].Position.Number)
}

// first returns the lowest number after the position that is not known to be gone. seen is the highest number of an earlier view: the
// listing is complete up to that number, and up to the counter.
func (v *journalView) first(seen int64) int64 {
	complete := min(max(seen, v.counter), math.MaxInt64-1)
	if len(v.entries) == 0 {
		return complete + 1
	}
	return min(complete+1, v.entries[0].Position.Number)
}

// hasGapAfter reports whether v has a number above n, but lacks entry n+1.
func (v *journalView) hasGapAfter(n int64) bool {
	return v.highest() > n && (len(v.entries) == 0 || v.entries[0].Position.Number != n+1)
}

// consecutive returns v without the entries that follow a gap.
func (v *journalView) consecutive() journalView {
	if len(v.entries) == 0 {
		return journalView{counter: v.counter}
	}
	n := 1
	for n < len(v.entries) && v.entries[n].Position.Number == v.entries[n-1].Position.Number+1 {
		n++
	}
	return journalView{counter: v.counter, entries: v.entries[:n], more: v.more || v.highest() > v.entries[n-1].Position.Number}
}

// next returns the next entries, which are consecutive; none at the end of the journal. It is one call for the hook. Errors: *Error.
func (r *journalReader) next(ctx context.Context) (_ journalView, err error) {
	ctx, o := r.c.observe(ctx, r.op, r.key)
	defer o.end(&err)
	if err := r.check(); err != nil {
		return journalView{}, r.failed(err)
	}
	view, err := r.lookUntilCertain(ctx)
	if err != nil {
		return journalView{}, r.failed(err)
	}
	return view.consecutive(), nil
}

// lookUntilCertain returns a view without a gap after the position. It replaces the zero position by the one before the first entry that
// is left, or that is appended next. So an entry that is deleted after this call is a gap, even if none was yielded yet.
func (r *journalReader) lookUntilCertain(ctx context.Context) (journalView, error) {
	view, err := r.look(ctx)
	for seen := int64(0); err == nil; {
		first := view.first(seen)
		if r.at == (JournalPosition{}) && (len(view.entries) == 0 || view.entries[0].Position.Number == first) {
			r.at = positionBefore(first)
		}
		switch {
		case r.at == JournalPosition{}: // the listing may lack an earlier entry that is being committed
		case !view.hasGapAfter(r.at.Number):
			return view, nil
		case seen > 0:
			return journalView{}, &TrimmedError{First: first, due: r.at.Number + 1}
		}
		seen = view.highest()
		view, err = r.look(ctx)
	}
	return journalView{}, err
}

// lastNumber returns the number of the highest entry from the position on, whatever the counter says; 0 if there is none. It is one call
// for the hook. Errors: *Error.
func (r *journalReader) lastNumber(ctx context.Context) (_ int64, err error) {
	ctx, o := r.c.observe(ctx, r.op, r.key)
	defer o.end(&err)
	number, err := r.c.firstListed(ctx, r.key, r.at.Number, ListOptions{Reverse: true})
	if err != nil {
		return 0, r.failed(err)
	}
	return number, nil
}

// firstListed lists the entries of a journal from a number on, and returns the number of the first that it gets; 0 if there is none.
// opts gives the direction and the size of a page. Errors: *Error.
func (c *Client) firstListed(ctx context.Context, key string, from int64, opts ListOptions) (int64, error) {
	keys := entryRange(key, from)
	opts.Prefix, opts.Start, opts.End, opts.KeysOnly = keys.Prefix, keys.Start, keys.End, true
	for item, err := range c.List(ctx, opts) {
		if number := entryNumber(key, item.Key); err != nil || number > 0 {
			return number, err
		}
	}
	return 0, nil
}

// check rejects a key that cannot be a journal, and a position that cannot be an entry.
func (r *journalReader) check() error {
	if err := r.c.checkJournalKey(r.key); err != nil {
		return err
	}
	if r.at.Number < 0 || r.at.Number == 0 && r.at.Version != 0 && r.at != JournalStart() {
		return &api.InvalidError{Where: "position " + r.at.String(), Detail: "is not that of an entry: numbers begin at 1"}
	}
	return nil
}

// checkJournalKey rejects a key that cannot be a journal. Errors: *InvalidError, *LimitError.
func (c *Client) checkJournalKey(key string) error {
	if !ring.HasTag([]byte(c.space.full(key))) {
		return &api.InvalidError{Where: "the key of a journal", Detail: "must contain a complete {tag}, as ledger/{7} does"}
	}
	if room := api.MaxKeyBytes - len(c.space) - len("/") - keyformat.EntryDigits; len(key) > room {
		return &api.LimitError{What: "key of a journal", Limit: int64(max(room, 0)), Actual: int64(len(key))}
	}
	return nil
}

// look reads the counter, and then lists the entries. The position was read before the counter, so a lower counter is no race.
func (r *journalReader) look(ctx context.Context) (view journalView, err error) {
	view.counter, r.counter = r.counter, 0
	if view.counter < max(r.at.Number, 1) { // the caller may have read it before the position
		view.counter, err = r.readCounter(ctx)
		if err != nil {
			return view, err
		}
	}
	if view.counter < r.at.Number {
		return view, &JournalChangedError{Position: r.at, counter: view.counter}
	}
	view.entries, view.more, err = r.list(ctx)
	return view, err
}

func (r *journalReader) readCounter(ctx context.Context) (int64, error) {
	item, err := r.c.get(ctx, r.c.readCall("get", r.key, nil))
	if errors.Is(err, ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return counterOf(item)
}

// counterOf returns the number in the counter of a journal. Error: *InvalidError.
func counterOf(item Item) (int64, error) {
	counter, err := item.Int()
	if err != nil || counter < 0 {
		return 0, &api.InvalidError{Where: "the key", Detail: "is not the counter of a journal: its value is " + shorten(string(item.Value))}
	}
	return counter, nil
}

// list reads pages until one has entries after the position. It begins at the position, and not at the cursor of an earlier call: the
// journal may have been replaced while the caller paused. more says that there is another page.
func (r *journalReader) list(ctx context.Context) (entries []Entry, more bool, err error) {
	keys := entryRange(r.c.space.full(r.key), r.at.Number)
	opts := ListOptions{Prefix: keys.Prefix, Start: keys.Start, End: keys.End}
	for cursor := ""; ; {
		cl := getCall("list", opts.target(cmp.Or(r.pageSize, api.MaxListLimit), cursor))
		cl.routingKey = opts.Prefix
		page, err := fetchPage(ctx, r.c, cl)
		if err != nil {
			return nil, false, err
		}
		if entries, err = r.entriesOf(page.Items); err != nil {
			return nil, false, err
		}
		if cursor = page.NextCursor; cursor == "" || len(entries) > 0 {
			return entries, cursor != "", nil
		}
	}
}

// entriesOf returns the items that are entries after the position. It checks the entry at the position.
func (r *journalReader) entriesOf(items []api.Item) (entries []Entry, _ error) {
	for i := range items {
		p := JournalPosition{Number: entryNumber(r.key, r.c.space.short(items[i].Key)), Version: items[i].Version}
		switch {
		case p.Number == 0: // no entry
		case p.Number > r.at.Number:
			entries = append(entries, Entry{Position: p, Value: items[i].Value})
		case p.Number == r.at.Number && r.at.Version != 0 && p.Version != r.at.Version:
			return nil, &JournalChangedError{Position: r.at, version: p.Version}
		}
	}
	return entries, nil
}

// failed returns err as the *Error of the reader's method.
func (r *journalReader) failed(err error) error { return failedAs(r.op, r.key, err) }

// failedAs returns err, which may be that of a request, as the *Error of a method.
func failedAs(op, key string, err error) error {
	failed := Error{Err: err}
	if request, ok := errors.AsType[*Error](err); ok {
		failed = *request
	}
	failed.Op, failed.Key = op, key
	return &failed
}
