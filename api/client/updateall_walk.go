package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// maxUpdated is the number of records that one transaction changes at most.
const maxUpdated = 100

// updater is one call of UpdateAll. Each of its steps reads a page, and commits its changes.
type updater struct {
	c    *Client
	opts *UpdateAllOptions
	fn   func(Item) (any, error)
	rest *rester

	first  updateProgress // at the start of the call
	at     updateProgress // as far as this call knows
	stored []byte         // the value of the progress key when this call last saw it; nil if it was absent
	// cursor continues the listing, "" if that must begin after at.After. It may lie further on, because a filtered page can be empty.
	cursor string
	// journal is the key above the last record that looked like an entry, and isJournal says whether it has a counter.
	journal   string
	isJournal bool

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
	report := u.newReporter(ctx)
	served := time.Now()
	for setbacks := 0; !u.at.Complete; {
		err := u.step(ctx, setbacks > 0)
		s, isSetback := errors.AsType[setback](err)
		if !s.isOutage {
			served = time.Now()
		}
		switch {
		case err == nil:
			setbacks = 0
			report()
		case !isSetback:
			return err
		case time.Since(served) > maxPending:
			return s.error
		case !pauseAfterConflict(ctx, setbacks+1):
			return withCause(s.error, u.c.whyStopped(ctx))
		default:
			setbacks++
		}
	}
	return nil
}

// failed returns an error of the updater itself. Earlier transactions may have committed, so it has no outcome.
func (u *updater) failed(key string, err error) error {
	return &Error{Op: opUpdateAll, Key: key, Err: err}
}

// step changes the next records. After a setback, it first finds out where the change stands: the last commit may have succeeded after
// all, or another runner has gone on.
func (u *updater) step(ctx context.Context, afterSetback bool) error {
	done := u.rest.await(ctx)
	u.busy = 0
	defer func() { done(u.busy) }()
	if afterSetback {
		if err := u.load(ctx); err != nil || u.at.Complete {
			return asSetback(err)
		}
	}
	held := u.reserveContended(ctx)
	if held != "" {
		defer u.c.release(ctx, held)
	}
	began := time.Now()
	page, err := u.read(ctx)
	u.busy = time.Since(began)
	if err != nil {
		return asSetback(err)
	}
	changes, err := u.prepare(ctx, &page)
	if err != nil {
		return err
	}
	u.prepared = time.Since(began)
	return u.write(ctx, &page, changes, held)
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
		Prefix: u.opts.Prefix, Start: boundAfter(u.at.After), End: boundAfter(u.at.Until), PageSize: u.size, Where: u.opts.Where, isBulk: true,
	}
	if len(list.Where) > 0 && u.failsAtMisfits() {
		list.OnMisfits = api.MisfitsFail
	}
	return u.c.listPage(ctx, &list, 0, u.cursor)
}

func (u *updater) failsAtMisfits() bool {
	return u.opts.OnMisfits != api.MisfitsReport && !u.at.isInPage()
}

// write commits the changes of a page, and goes on to the next. If the page needs several transactions, it stops early for other clients.
//
// Of 64 partitions, 100 neighboring keys lie in about 50, and 100 of 1,000 that are sorted by partition in about 7. That saves the nodes
// two fifths of their work.
func (u *updater) write(ctx context.Context, page *listedPage, changes []recordChange, held reservation) error {
	if len(changes) > maxUpdated {
		slices.SortFunc(changes, func(a, b recordChange) int { return a.place.compare(b.place) })
	}
	for ; len(changes) > maxUpdated; changes = changes[maxUpdated:] {
		part := changes[:maxUpdated]
		if err := u.commit(ctx, part, u.at.afterPart(page, part), held); err != nil {
			return u.handleFailure(err, part, len(page.items))
		}
		u.cursor = ""
		if u.c.hasOtherClients() {
			return nil
		}
	}
	next := u.at.afterPage(page, len(changes))
	endsLongPage := u.at.isInPage() && !next.isInPage()
	if len(page.items) > 0 || next.Complete {
		if err := u.commit(ctx, changes, next, held); err != nil {
			return u.handleFailure(err, changes, len(page.items))
		}
	}
	u.at = next
	u.cursor = page.next
	if endsLongPage { // the cursor may have its bound
		u.cursor = ""
	}
	u.size = min(2*u.size, api.MaxListLimit)
	return nil
}

// commit needs no idempotency key: of all transactions that start from the same progress, only one can commit.
func (u *updater) commit(ctx context.Context, changes []recordChange, next updateProgress, held reservation) error {
	if u.opts.DryRun {
		u.at = next
		return nil
	}
	t := &Txn{reservation: held}
	for _, c := range changes {
		t.IfVersion(c.place.key, c.version).then(c.op)
	}
	if u.stored == nil {
		t.IfAbsent(u.opts.ProgressKey)
	} else {
		t.IfValue(u.opts.ProgressKey, u.stored)
	}
	value := next.encode()
	t.PutAs(u.opts.ProgressKey, api.TypeJSON, value)
	began := time.Now()
	_, err := u.c.do(ctx, u.c.space.txn(t).call(ctx, opUpdateAll).asBulk())
	u.busy = max(u.busy, time.Since(began))
	if err == nil {
		u.at = next
		u.stored = value
	}
	return err
}

// handleFailure returns the error for changes that were not committed, and prepares the next step. read is the length of their page.
func (u *updater) handleFailure(err error, changes []recordChange, read int) error {
	refused, _ := errors.AsType[*api.TxnFailedError](err)
	if refused != nil && len(refused.Failed) > 0 && refused.Failed[0].In != api.SectionIf {
		return u.failed(string(refused.Failed[0].Key), refused)
	}
	conflict := refused != nil || errors.Is(err, ErrConflict)
	switch {
	case len(changes) == 1 && conflict:
		u.contended = changes[0].place.key
	case len(changes) == 1 && errors.Is(err, ErrTooLarge):
		return u.failed(changes[0].place.key, err)
	case !conflict && (len(changes) == 0 || !errors.Is(err, ErrTooLarge)):
		return asSetback(err)
	}
	u.size = max(min(read, maxUpdated)/2, 1)
	return setback{error: err}
}
