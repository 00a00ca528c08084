package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// maxGroupsOfADelete keeps the last transaction of a delete within api.MaxTxnItems. Each group takes five conditions and operations.
const maxGroupsOfADelete = 200

// DeleteJournalOptions says when DeleteJournal deletes a journal. The zero value deletes it if all its groups have handled it.
type DeleteJournalOptions struct {
	OlderThan time.Time // if set, the stamps of all entries must be before this time
	Stamp     string    // the member with an entry's time, for OlderThan

	Positions   []string      // as in TrimOptions
	NoConsumers bool          // as in TrimOptions
	Batch       *JournalBatch // as in TrimOptions

	DryRun   bool                // delete nothing, but return the same result
	Progress func(entries int64) // if not nil, it is called after each step with the number deleted so far
}

// DeleteJournalResult is the result of DeleteJournal. It is zero if the journal was gone already.
type DeleteJournalResult struct {
	Deleted bool  // the counter, the entries and the positions are gone
	Entries int64 // how many were deleted

	// At most one of these says why the journal was kept.
	HeldBy string // the Group.Positions of a group that has not handled the last entry
	Active bool   // an entry is not old enough, or one was appended meanwhile

	FutureEntry int64     // with Active: an entry whose stamp lies in the future, or 0
	FutureStamp time.Time // its stamp
}

// DeleteJournal ends the journal whose counter is key, such as that of a delivered parcel. It finds the consumer groups of the journal, at
// most 200, and keeps it unless each has handled the last entry. It first trims it. Then one transaction deletes the last entry, the
// counter, and the groups' positions and problems, on the condition that nothing was appended. A later append begins at entry 1, and
// groups handle it. After an error, call it again.
//
// If the counter is absent, and OlderThan is not set, it deletes the positions that are left.
//
// The token needs read and write for the journal and for the positions of its groups.
//
// Errors: those of Trim, except ErrNotFound; ErrInvalid also if an entry has no readable stamp, or if the key is an ordinary number without
// entries.
func (c *Client) DeleteJournal(ctx context.Context, key string, opts DeleteJournalOptions) (_ DeleteJournalResult, err error) {
	d := journalDelete{trim: trim{journalReader: journalReader{c: c, op: "delete journal", key: key}, opts: TrimOptions{
		OlderThan: opts.OlderThan, Stamp: opts.Stamp, Positions: opts.Positions, NoConsumers: opts.NoConsumers,
		Batch: opts.Batch, DryRun: opts.DryRun, Progress: opts.Progress,
	}}}
	ctx, o := c.observe(ctx, d.op, key)
	defer o.end(&err)
	if err := d.run(ctx); err != nil {
		return DeleteJournalResult{Entries: d.result.Deleted}, d.failed(err)
	}
	d.outcome.Entries = d.result.Deleted
	return d.outcome, nil
}

// journalDelete is one call of DeleteJournal.
type journalDelete struct {
	trim
	ending  *Txn     // the last step
	entries []string // the key of the last entry, if that exists
	outcome DeleteJournalResult
}

func (d *journalDelete) run(ctx context.Context) error {
	if err := d.checkOptions(); err != nil {
		return err
	}
	d.newStep = func() *Txn { return d.ifSameGroups(NewTxn(ExactlyOnce())).IfVersion(d.key, d.counter.Version) }
	return d.withFreshPlans(ctx, func() error { return d.unlessCounterChanged(ctx, d.deleteIfEnded(ctx)) })
}

// unlessCounterChanged returns err, unless it is a refusal that an append or another delete explains.
func (d *journalDelete) unlessCounterChanged(ctx context.Context, err error) error {
	if !errors.Is(err, errStalePlan) && !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrJournalChanged) {
		return err
	}
	now, readErr := d.c.getOrAbsent(ctx, d.key)
	if readErr != nil {
		return readErr
	}
	if now.Version == d.counter.Version {
		return err
	}
	d.outcome = DeleteJournalResult{Active: now.Version != 0}
	return nil
}

func (d *journalDelete) deleteIfEnded(ctx context.Context) error {
	if n := int64(len(d.groups)); n > maxGroupsOfADelete {
		return &api.LimitError{What: "the set of the journal's consumers", Limit: maxGroupsOfADelete, Actual: n, Unit: "groups"}
	}
	if err := d.planEnding(ctx); err != nil || d.outcome.HeldBy != "" {
		return err
	}
	if err := d.planEntries(ctx); err != nil || d.outcome.Active || len(d.ending.req.Then) == 0 {
		return err
	}
	d.result.Before = max(d.last, 1)
	if err := d.deletePlanned(ctx); err != nil {
		return err
	}
	// A restore may have added entries since the listing. They would outlive their journal, and fail the appends to the next one.
	if left := d.others + len(d.entries); d.last > 0 && left <= api.MaxListLimit {
		d.ending.IfCount(Range{Prefix: d.key + "/", Start: EntryKey(d.key, 1), End: EntryKey(d.key, d.last) + "\x00"}, 0, left)
	}
	if err := d.commit(ctx, d.ending, d.entries); err != nil {
		return err
	}
	d.outcome.Deleted = true
	return nil
}

// planEnding prepares the last step, or notes a group that has not handled the last entry.
func (d *journalDelete) planEnding(ctx context.Context) error {
	d.ending, d.entries = d.newStep(), nil
	d.ending.req.Managed = true
	exists := d.counter.Version != 0
	if exists {
		d.ending.Delete(d.key)
	} else if !d.opts.OlderThan.IsZero() { // retention must not take positions that wait for a restore
		return nil
	}
	for _, g := range d.groups {
		status, err := d.readPosition(ctx, g.Positions)
		if err != nil && (exists || !errors.Is(err, ErrJournalChanged) || status.Last > 0) {
			return err
		}
		if exists && (status.Position == nil || status.handled() < d.last) {
			d.outcome.HeldBy = g.Positions
			return nil
		}
		if status.Position != nil {
			d.endIn(g, status)
		}
	}
	return nil
}

// endIn lets the last step remove the journal from a group. The tally tells a rollback how many entries cannot be handled again.
func (d *journalDelete) endIn(g api.ConsumerGroup, status JournalStatus) {
	position := g.Positions + status.Name
	d.ending.IfVersion(position, status.stored.position.Version).Delete(position).Delete(g.Positions + problemsFolder + status.Name)
	if g.ID != "" {
		d.ending.Add(g.Positions+keyformat.GroupEnded, status.handled())
	}
}

// planEntries notes the last entry, or that an entry is not old enough.
func (d *journalDelete) planEntries(ctx context.Context) error {
	highest, err := d.lastNumber(ctx)
	switch {
	case err != nil:
		return err
	case highest > d.last:
		detail := fmt.Sprintf("is absent or behind entry %d: restore the journal, or delete that entry", highest)
		return &api.InvalidError{Where: "the counter", Detail: detail}
	case d.counter.Version == 0:
		return nil
	case highest == 0 && !keyformat.IsCounter(d.counter.ContentType):
		return &api.InvalidError{Where: "the key", Detail: `is no journal: if it should be, run "ringkv journal adopt"`}
	case highest > 0 && highest == d.last:
		d.entries = []string{EntryKey(d.key, d.last)}
	case !d.opts.OlderThan.IsZero():
		return &api.InvalidError{Where: "the last entry", Detail: "is gone, so the age of the journal is unknown: delete it without an age"}
	}
	if d.opts.OlderThan.IsZero() {
		return nil
	}
	recent, err := d.firstRecent(ctx, d.last)
	d.outcome.Active = recent > 0
	if !d.result.FutureStamp.IsZero() {
		d.outcome.FutureEntry, d.outcome.FutureStamp = recent, d.result.FutureStamp
	}
	return cmp.Or(err, d.unreadable)
}
