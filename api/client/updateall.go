package client

import (
	"context"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// UpdateAllOptions says which records UpdateAll changes. Prefix and ProgressKey are required.
type UpdateAllOptions struct {
	// Prefix selects the keys that begin with it, and Where filters them as in ListOptions.
	Prefix string
	Where  []Filter
	// OnMisfits says what happens at a value that is no JSON object, and at a record that might match Where, but has a field that does not
	// fit its type. By default UpdateAll stops before it with ErrMisfits. With api.MisfitsReport it leaves the record unchanged, and calls
	// Config.OnMisfits at the end, also for those of earlier calls.
	OnMisfits api.OnMisfits

	// ProgressKey names the change, and stores how far it is. It must lie outside Prefix. Give each change a key of its own.
	ProgressKey string
	// Change may describe what the function does. UpdateAll cannot compare functions, so two calls are the same change if they have the
	// same Prefix, Where and Change.
	Change string

	// DryRun calls the function and counts its patches, but writes nothing.
	DryRun bool
	// Progress, if set, is called after every page of records, on the caller's goroutine. For its estimates, UpdateAll begins with a total.
	Progress func(UpdateAllStatus)
}

// UpdateAllStatus says how far a change is.
type UpdateAllStatus struct {
	Changed int // records, since this call began
	Earlier int // records that earlier calls with this ProgressKey have changed
	// WasComplete says that the change was complete before this call, which has therefore done nothing.
	WasComplete bool

	// Only UpdateAllOptions.Progress gets these estimates. Both are -1 if the records could not be counted.
	Left     int // records that are still to be passed to the function
	TimeLeft time.Duration
}

// Replacement is a whole JSON object that the function of UpdateAll may return in place of a patch, which cannot store null. The key keeps
// its TTL and media type. It costs one more read.
type Replacement []byte

const opUpdateAll = "update all"

// UpdateAll passes each selected record to fn, in the order of the keys, and applies the JSON Merge Patch that fn returns, as Patch does.
// If fn returns nil, the record stays as it is. fn may get a record several times, but only one of its patches is applied.
//
// Each transaction changes up to 100 records, if they are unchanged, and advances ProgressKey. So no other write is lost, and neither a
// crash nor a second caller changes a record twice. The same call continues an interrupted change, and does nothing after a complete one.
// It misses writes to keys that it has already passed, so update the programs that write them first. It leaves out journals, and the
// protected keys of consumer groups.
//
// While the nodes have other clients, UpdateAll rests four times as long as it commits. Requests of fn count as those of another client.
//
// An error of fn ends UpdateAll, and is returned as it is. Other errors: *Error; ErrInvalid if ProgressKey belongs to another change;
// ErrMisfits; those of Patch, with the key of the record. Once it has read ProgressKey, an outage ends it only after a minute.
func (c *Client) UpdateAll(ctx context.Context, opts UpdateAllOptions, fn func(Item) (patch any, _ error)) (_ UpdateAllStatus, err error) {
	ctx, o := c.observe(ctx, opUpdateAll, opts.Prefix)
	defer o.end(&err)
	change, err := opts.identify(c.space)
	if err != nil {
		return UpdateAllStatus{}, &Error{Op: opUpdateAll, Outcome: api.Aborted, Err: err}
	}
	u := &updater{c: c, opts: &opts, fn: fn, rest: c.newRester(), at: updateProgress{Change: change}, size: maxUpdated}
	if err := u.load(ctx); err != nil {
		return UpdateAllStatus{}, err
	}
	u.first = u.at
	err = u.run(ctx)
	if !u.first.Complete {
		c.reportMisfits(u.at.Misfits)
	}
	return u.status(), err
}

// check refuses options that would change everything, or that would change the progress itself.
func (o *UpdateAllOptions) check(space keySpace) error {
	switch {
	case o.Prefix == "":
		return &api.InvalidError{Where: "Prefix", Detail: `is empty: give the prefix of the records, such as "orders/"`}
	case o.ProgressKey == "":
		return &api.InvalidError{Where: "ProgressKey", Detail: `is empty: give a key for this change, such as "updates/add-weight"`}
	case strings.HasPrefix(o.ProgressKey, o.Prefix):
		return &api.InvalidError{Where: "the progress key " + shorten(o.ProgressKey), Detail: "lies within the prefix: give one outside it"}
	}
	return space.check(o.ProgressKey)
}
