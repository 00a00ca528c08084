package client

import (
	"bytes"
	"context"
	"errors"

	"github.com/ringkv/ringkv/api"
)

// errEnough ends a stream whose caller wants no more items.
var errEnough = errors.New("no more items are wanted")

// listStream is List by one stream. It replaces the misfits of the first page, which the stream repeats. For the hook, the call ends when
// the first items arrive.
func (c *Client) listStream(ctx context.Context, opts *ListOptions, misfits *api.Misfits, yield func(Item, error) bool) (err error) {
	ctx, o := c.observe(ctx, "list", opts.Prefix)
	defer o.end(&err)
	w := &itemWriter{opts: opts, yield: yield, left: opts.Limit, observer: o}
	e := &export{c: c, op: "list", list: opts.within(c.space), w: w}
	e.list.OnMisfits = "" // a node could fail a stream only by cutting it, without a reason
	err = e.run(ctx)
	found := c.space.misfits(e.misfits)
	if errors.Is(err, errEnough) {
		found, err = c.misfitsUpTo(ctx, opts, w.last)
	}
	switch {
	case err != nil && w.refused: // the loop takes no error, so the misfits of the first page must do
		return nil
	case err != nil:
		return err
	case found.Count > 0 && opts.OnMisfits == api.MisfitsFail && !w.refused:
		return &Error{Op: "list", Err: &api.MisfitsError{Misfits: found}}
	}
	*misfits = found
	return nil
}

// misfitsUpTo returns the misfits that a listing has passed on its way to the key last. A stream names them only at its end. So a total
// counts them for one that is left early, at a later point in time.
func (c *Client) misfitsUpTo(ctx context.Context, opts *ListOptions, last string) (api.Misfits, error) {
	if len(opts.Where) == 0 {
		return api.Misfits{}, nil
	}
	passed := TotalsOptions{Prefix: opts.Prefix, Start: opts.Start, End: last, Where: opts.Where, OnMisfits: api.MisfitsReport}
	if opts.Reverse {
		passed.Start, passed.End = last, opts.End
	}
	totals, err := c.totals(ctx, "list", &passed)
	return totals.Misfits, err
}

// itemWriter yields the items of whole lines.
type itemWriter struct {
	opts     *ListOptions
	yield    func(Item, error) bool
	observer *observer

	left    int    // the number of items still wanted, 0 or less for all
	last    string // the key of the last item
	refused bool   // yield has returned false
}

func (w *itemWriter) Write(lines []byte) (int, error) {
	w.observer.succeed()
	for line := range bytes.Lines(lines) {
		var it api.Item
		if err := it.UnmarshalJSON(line); err != nil {
			return 0, &Error{Op: "list", Err: malformed(err)}
		}
		it.Value = bytes.Clone(it.Value)
		w.left--
		w.last = string(it.Key)
		w.refused = !w.yield(w.opts.item(w.last, &it), nil)
		if w.refused || w.left == 0 {
			return 0, errEnough
		}
	}
	return len(lines), nil
}
