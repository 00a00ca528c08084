package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
)

// DeleteJournalOptions says when DeleteJournal deletes a journal. It needs one of Positions and NoConsumers.
type DeleteJournalOptions struct {
	OlderThan time.Time // if set, the stamps of all entries must be before this time
	Stamp     string    // the member with an entry's time, for OlderThan

	// Positions has the Group.Positions of the journal's consumers. Each of them must have handled the last entry.
	Positions []string
	// NoConsumers confirms that no group consumes the journal.
	NoConsumers bool

	DryRun   bool                // delete nothing, but return the same result
	Progress func(entries int64) // if not nil, it is called after each step with the number deleted so far
}

// DeleteJournalResult is the result of DeleteJournal. It is zero if the journal was gone already.
type DeleteJournalResult struct {
	Deleted bool  // the counter, the entries and the positions are gone
	Entries int64 // how many were deleted

	// At most one of these says why the journal was kept.
	HeldBy string // the element of Positions that has not handled the last entry
	Active bool   // an entry is not old enough, or the journal or a position has changed meanwhile

	FutureEntry int64     // with Active: an entry whose stamp lies in the future, or 0
	FutureStamp time.Time // its stamp
}

// DeleteJournal ends the journal whose counter is key, such as that of a delivered parcel. It first trims it. Then one transaction deletes
// the last entry, the counter, and the groups' positions and problems, on the condition that nothing was appended. A later append begins
// at entry 1, and groups handle it. After an error, call it again.
//
// If the journal was deleted in another way, and OlderThan is not set, it deletes the positions that are left.
//
// The token needs read and write for the journal and for the positions.
//
// Errors: *Error; ErrJournalChanged if the journal no longer has a group's position; ErrInvalid, for example if a group consumes another
// folder, if an entry has no readable stamp, or if nothing shows that the key is a counter and not a balance.
func (c *Client) DeleteJournal(ctx context.Context, key string, opts DeleteJournalOptions) (_ DeleteJournalResult, err error) {
	d := journalDelete{trim: trim{journalReader: journalReader{c: c, op: "delete journal", key: key}, opts: TrimOptions{
		OlderThan: opts.OlderThan, Stamp: opts.Stamp, Positions: opts.Positions, NoConsumers: opts.NoConsumers,
		DryRun: opts.DryRun, Progress: opts.Progress,
	}}}
	ctx, o := c.observe(ctx, d.op, key)
	defer o.end(&err)
	if err := d.run(ctx); err != nil {
		return DeleteJournalResult{Entries: d.result.Deleted}, d.failed(err)
	}
	d.outcome.Entries = d.result.Deleted
	return d.outcome, nil
}

// journalDelete is one call of DeleteJournal. Its anchors are the counter and the positions, so it never plans again.
type journalDelete struct {
	trim
	counter Item     // zero if it is absent
	entries []string // the key of the last entry, if that exists
	others  []string // the keys of the counter, the positions and the problems; none if there is nothing to delete
	outcome DeleteJournalResult

	hadEntry bool // a position has the version of an entry. FromFirstLeft and Resume give a balance a position too, but none with a version
}

func (d *journalDelete) run(ctx context.Context) error {
	if err := d.checkGroups(ctx); err != nil {
		return err
	}
	var err error
	d.counter, err = d.c.Get(ctx, d.key)
	if err == nil {
		d.last, err = counterOf(d.counter)
	}
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	d.anchors = []anchor{{d.key, d.counter.Version}}
	err = d.deleteIfEnded(ctx)
	if err == nil || !errors.Is(err, ErrConditionFailed) && !errors.Is(err, ErrInvalid) && !errors.Is(err, ErrJournalChanged) {
		return err
	}
	now, readErr := d.c.Get(ctx, d.key) // an append or another delete explains any refusal
	if readErr != nil && !errors.Is(readErr, ErrNotFound) {
		return readErr
	}
	if now.Version == d.counter.Version && !errors.Is(err, ErrConditionFailed) {
		return err
	}
	d.outcome = DeleteJournalResult{Active: readErr == nil}
	return nil
}

func (d *journalDelete) deleteIfEnded(ctx context.Context) error {
	if err := d.planGroups(ctx); err != nil || d.outcome.HeldBy != "" {
		return err
	}
	if err := d.planEntries(ctx); err != nil || d.outcome.Active || len(d.others) == 0 {
		return err
	}
	d.result.Before = max(d.last, 1)
	if err := d.deletePlanned(ctx); err != nil {
		return err
	}
	if err := d.deleteStep(ctx, d.entries, d.others...); err != nil {
		return err
	}
	d.outcome.Deleted = true
	return nil
}

// planGroups notes the keys of the groups, or one that has not handled the last entry.
func (d *journalDelete) planGroups(ctx context.Context) error {
	exists := d.counter.Version != 0
	if exists {
		d.others = []string{d.key}
	}
	for _, group := range d.opts.Positions {
		status, err := d.readGroup(ctx, group)
		if err != nil && (exists || !errors.Is(err, ErrJournalChanged)) {
			return err
		}
		if exists && (status.Position == nil || status.handled() < d.last) {
			d.outcome.HeldBy = group
			return nil
		}
		if status.Position != nil && (exists || d.opts.OlderThan.IsZero()) { // retention must not take positions that wait for a restore
			d.hadEntry = d.hadEntry || status.handled() > 0 && status.Position.Version != 0
			g, name := d.inGroup(group)
			d.anchors = append(d.anchors, anchor{g.Positions + name, status.stored.position.Version})
			d.others = append(d.others, g.statusKeys(name)[1:]...)
		}
	}
	return nil
}

// planEntries notes the last entry, or that an entry is not old enough.
func (d *journalDelete) planEntries(ctx context.Context) error {
	highest, err := d.lastNumber(ctx)
	switch {
	case err != nil:
		return err
	case highest > d.last:
		return &api.InvalidError{Where: "the counter", Detail: fmt.Sprintf("is absent or behind entry %d: set it to that number first", highest)}
	case d.counter.Version == 0:
		return nil
	case highest == 0 && !d.hadEntry:
		return &api.InvalidError{Where: "the key", Detail: "has no entries, so it may be a balance: if it is a counter, delete it as an ordinary key"}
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
