package client

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	// maxUpdated is the number of records that one transaction changes at most.
	maxUpdated = 100
	// longestPage is the number of records that an updater reads at most before it commits. It takes several requests.
	longestPage = 4 * api.MaxListLimit
)

// updater is one call of UpdateAll. Each of its steps reads a page, and commits its changes.
type updater struct {
	c      *Client
	opts   *UpdateAllOptions
	fn     func(Item) (any, error)
	rest   *rester
	report func() // calls UpdateAllOptions.Progress

	first  updateProgress // at the start of the call
	at     updateProgress // as far as this call knows
	stored []byte         // the value of the progress key when this call last saw it; nil if it was absent
	// cursor continues the listing, "" if that must begin after at.After. It may lie further on, because a filtered page can be empty.
	cursor string
	// journal is the key above the last record that looked like an entry, and isJournal says whether it has a counter.
	journal   string
	isJournal bool

	setbacks  int           // in a row
	served    time.Time     // when a step last ended without an outage
	size      int           // of the next page
	contended string        // the record to reserve in the next step, because it was alone in a transaction that lost; "" for none
	prepared  time.Duration // how long the last step took before it committed, without its waits
	// busy is how long the longest request of this step took. That is the commit, except in a dry run or with a filter that selects little.
	busy time.Duration
}

func (u *updater) status() UpdateAllStatus {
	return UpdateAllStatus{Changed: u.at.Changed - u.first.Changed, Earlier: u.first.Changed, WasComplete: u.first.Complete}
}

// setback is an error after which the updater reads again.
type setback struct {
	error
	isOutage bool // otherwise another writer was faster, or the transaction was too large
}

// asSetback returns a setback for an error of a request that may succeed later, and otherwise err.
func asSetback(err error) error {
	if isOutage(err) {
		return setback{err, true}
	}
	return err
}

func (u *updater) run(ctx context.Context) error {
	u.report = u.newReporter(ctx)
	u.served = time.Now()
	for !u.at.Complete {
		err := u.step(ctx)
		s, isSetback := errors.AsType[setback](err)
		switch {
		case err == nil:
			u.advanced()
			continue
		case !isSetback:
			return err
		case !s.isOutage:
			u.served = time.Now()
		case time.Since(u.served) > maxPending:
			return s.error
		}
		u.setbacks++
		if !pauseAfterConflict(ctx, u.setbacks) {
			return withCause(s.error, u.c.whyStopped(ctx))
		}
	}
	return nil
}

// advanced is called after each page that has met no setback.
func (u *updater) advanced() {
	u.setbacks = 0
	u.served = time.Now()
	u.report()
}

// failed returns an error of the updater itself. Earlier transactions may have committed, so it has no outcome.
func (u *updater) failed(key string, err error) error {
	return &Error{Op: opUpdateAll, Key: key, Err: err}
}

// step changes the next records. After a setback, it first finds out where the change stands: the last commit may have succeeded after
// all, or another runner has gone on.
func (u *updater) step(ctx context.Context) error {
	done := u.rest.await(ctx)
	u.busy = 0
	defer func() { done(u.busy) }()
	if u.setbacks > 0 {
		if err := u.load(ctx); err != nil || u.at.Complete {
			return asSetback(err)
		}
	}
	held := u.reserveContended(ctx)
	if held != "" {
		defer u.c.release(ctx, held)
	}
	page, err := u.preparePage(ctx)
	for err == nil && page.isLong() {
		page, err = u.writeAhead(ctx, page)
	}
	if err != nil || page == nil {
		return err
	}
	return u.write(ctx, &page.listedPage, page.changes, held)
}

// preparedPage is a page with the changes for its records.
type preparedPage struct {
	listedPage
	changes []recordChange
}

func (p *preparedPage) isLong() bool { return p != nil && len(p.changes) > maxUpdated && p.next != "" }

func (u *updater) preparePage(ctx context.Context) (_ *preparedPage, err error) {
	var page preparedPage
	began := time.Now()
	page.listedPage, err = u.read(ctx)
	u.busy = time.Since(began)
	if err != nil {
		return nil, asSetback(err)
	}
	page.changes, err = u.prepare(ctx, &page.listedPage)
	u.prepared = time.Since(began)
	return &page, err
}

// writeAhead writes a long page, and meanwhile prepares the next one, which saves a tenth of the time. It returns that page, unless other
// clients have appeared.
func (u *updater) writeAhead(ctx context.Context, page *preparedPage) (*preparedPage, error) {
	reader := *u // write changes u
	reader.cursor = page.next
	reader.size = min(2*u.size, longestPage)
	var writing sync.WaitGroup
	var writeErr error
	writing.Go(func() { writeErr = u.write(ctx, &page.listedPage, page.changes, "") })
	defer writing.Wait() // the function may panic
	next, err := reader.preparePage(ctx)
	writing.Wait()
	if writeErr != nil || err != nil || u.at.isInPage() || u.c.hasOtherClients() {
		return nil, cmp.Or(writeErr, err)
	}
	u.advanced()
	return next, nil
}

// reserveContended keeps the writers of a hot key from winning every race.
func (u *updater) reserveContended(ctx context.Context) (held reservation) {
	if u.contended != "" {
		ttl := min(max(2*u.prepared, api.MinReservationTTL), api.MaxReservationTTL)
		held, _ = u.c.reserve(ctx, []reservedKey{{name: u.c.space.full(u.contended)}}, ttl, maxReservationWait)
	}
	u.contended = ""
	return held
}

// read returns the next page. That is longer than a transaction only if nobody is likely to write before its last commit.
//
// The rest of a long page is read by itself. Its misfits are known already, and the committed patches may have made further ones.
func (u *updater) read(ctx context.Context) (listedPage, error) {
	if u.c.hasOtherClients() || u.at.isInPage() {
		u.size = min(u.size, maxUpdated)
	}
	list := ListOptions{
		Prefix: u.opts.Prefix, Start: boundAfter(u.at.After), End: boundAfter(u.at.Until), Where: u.opts.Where,
		PageSize: api.MaxListLimit, isBulk: true,
	}
	if len(list.Where) > 0 && u.failsAtMisfits() {
		list.OnMisfits = api.MisfitsFail
	}
	page := listedPage{next: u.cursor}
	for left := u.size; left > 0; left -= api.MaxListLimit {
		part, err := u.c.listPage(ctx, &list, left, page.next)
		page.items = append(page.items, part.items...)
		page.misfits.Add(part.misfits)
		page.next = part.next
		if err != nil || page.next == "" {
			return page, err
		}
	}
	return page, nil
}

func (u *updater) failsAtMisfits() bool {
	return u.opts.OnMisfits != api.MisfitsReport && !u.at.isInPage()
}
