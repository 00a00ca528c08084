package client

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// write commits the changes of a page, and goes on to the next. If the page needs several transactions, it stops early for other clients.
//
// Of 64 partitions, 100 neighboring keys lie in about 50, and 100 of 4,000 that are sorted by partition in about 3. That saves the nodes
// nearly half of their work.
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
	u.size = min(2*u.size, longestPage)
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
	_, err := u.c.do(ctx, u.c.txnCall(ctx, opUpdateAll, u.c.space.txn(t)).asBulk())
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
