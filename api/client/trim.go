package client

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const (
	// trimStep is the number of entries that one transaction of Trim deletes.
	trimStep = 256
	// clockSkew is how far a stamp may lie in the future without a warning.
	clockSkew = time.Minute
	// dateEnd is the time after 00:00 UTC at which a date has ended in all zones.
	dateEnd = 36 * time.Hour
)

// TrimOptions says which entries Trim deletes. It needs exactly one of Before, Keep and OlderThan.
type TrimOptions struct {
	Before    int64     // the entries below this number
	Keep      int64     // all but this many last entries
	OlderThan time.Time // the entries before the first one whose stamp is at or after this time
	Stamp     string    // the member with an entry's time, for OlderThan

	// Positions names groups, by their Group.Positions, that must exist and consume the journal. Trim respects all other groups too.
	Positions []string
	// NoConsumers requires that no group consumes the journal.
	NoConsumers bool
	// Batch saves requests if it contains the journal. It may be nil.
	Batch *JournalBatch

	DryRun   bool                // only count the entries
	Progress func(deleted int64) // if not nil, it is called after each step with the number so far
}

// TrimResult is the result of Trim.
type TrimResult struct {
	Deleted int64  // the number of entries; with DryRun, those that would be deleted
	Before  int64  // the entries from this number on were kept
	HeldBy  string // the Group.Positions of the group that has lowered Before; "" if none has

	// FutureStamp is the stamp of entry Before if that lies in the future; otherwise it is zero. Such an entry keeps all later ones too,
	// until a Trim with Before deletes it.
	FutureStamp time.Time
}

// Trim deletes old entries of the journal whose counter is key. It finds the consumer groups of the journal, and keeps every entry from a
// group's position on, and all entries if a group has no position there. It always keeps the last entry, by which Follow and restores
// tell two histories of a journal apart. It deletes in steps, the oldest first. After an error, call it again.
//
// An entry without a readable stamp is never old. Trim deletes the old ones before it, and then returns ErrInvalid.
//
// The token needs read and write for the journal, and read for the positions of its groups. A client with a prefix refuses a journal with
// a group beyond that prefix.
//
// Errors: *Error; ErrNotFound if the counter is absent; ErrJournalChanged if the journal no longer has a group's position;
// ErrConditionFailed while a group is being created, rolled back or deleted; ErrForbidden; ErrUpgradePending; ErrInvalid, for example if
// Positions or NoConsumers is wrong.
func (c *Client) Trim(ctx context.Context, key string, opts TrimOptions) (_ TrimResult, err error) {
	t := trim{journalReader: journalReader{c: c, op: "trim", key: key}, opts: opts}
	ctx, o := c.observe(ctx, t.op, key)
	defer o.end(&err)
	if err := t.run(ctx); err != nil {
		return t.result, t.failed(err)
	}
	return t.result, nil
}

// trim is one call of Trim, or the first part of a DeleteJournal.
type trim struct {
	journalReader
	opts   TrimOptions
	result TrimResult

	counter    Item                // zero if it is absent
	last       int64               // its number
	groups     []api.ConsumerGroup // that consume the journal; they were listed after the counter was read
	steps      int                 // that have committed
	unreadable error               // about the stamp of entry result.Before
	others     int                 // keys that deletePlanned has found among the entries, and has kept

	newStep func() *Txn // returns a transaction with the conditions on which the plan holds
}

func (t *trim) run(ctx context.Context) error {
	if err := cmp.Or(t.checkBounds(), t.checkOptions()); err != nil {
		return err
	}
	t.newStep = t.ifSameJournal
	return t.withFreshPlans(ctx, func() error {
		if err := t.plan(ctx); err != nil {
			return err
		}
		return cmp.Or(t.deletePlanned(ctx), t.unreadable)
	})
}

func (t *trim) checkBounds() error {
	o := &t.opts
	bounds := 0
	for _, set := range [...]bool{o.Before != 0, o.Keep != 0, !o.OlderThan.IsZero()} {
		if set {
			bounds++
		}
	}
	if bounds != 1 || o.Before < 0 || o.Keep < 0 {
		return &api.InvalidError{Where: "the options", Detail: "need exactly one of Before, Keep and OlderThan, and a number must be at least 1"}
	}
	return nil
}

// checkOptions checks the key, and the options that DeleteJournal has too.
func (t *trim) checkOptions() error {
	o := &t.opts
	switch {
	case o.OlderThan.IsZero() != (o.Stamp == ""):
		return &api.InvalidError{Where: "OlderThan and Stamp", Detail: "need each other: Stamp names the member that has the time of an entry"}
	case o.NoConsumers && len(o.Positions) > 0:
		return &api.InvalidError{Where: "Positions and NoConsumers", Detail: "exclude each other"}
	}
	return t.check()
}

// plan finds the first entry to keep.
func (t *trim) plan(ctx context.Context) error {
	if t.counter.Version == 0 {
		return ErrNotFound
	}
	needed, neededBy := max(t.last, 1), "" // the first entry that a group needs
	for _, g := range t.groups {
		status, err := t.readPosition(ctx, g.Positions)
		if err != nil {
			return err
		}
		if first := max(status.handled(), 1); first < needed {
			needed, neededBy = first, g.Positions
		}
	}
	wanted, err := t.wanted(ctx, needed)
	t.result.Before, t.result.HeldBy = max(wanted, 1), ""
	if needed < wanted {
		t.result.Before, t.result.HeldBy = needed, neededBy
	}
	return err
}

// ifSameJournal returns a step of a trim. An unmarked counter has no id to test. It needs its version, and an append that changes that
// also marks it.
func (t *trim) ifSameJournal() *Txn {
	step := t.ifSameGroups(NewTxn(ExactlyOnce()))
	if !keyformat.IsCounter(t.counter.ContentType) {
		return step.IfVersion(t.key, t.counter.Version)
	}
	return step.IfContentType(t.key, t.counter.ContentType).IfNumber(t.key, AtLeast(t.last))
}

// wanted returns the number of the first entry that the options keep. Stamps beyond the entry needed make no difference.
func (t *trim) wanted(ctx context.Context, needed int64) (int64, error) {
	switch {
	case t.opts.Keep != 0:
		return t.last - t.opts.Keep + 1, nil
	case t.opts.Before != 0:
		return min(t.opts.Before, t.last), nil
	}
	recent, err := t.firstRecent(ctx, needed)
	return cmp.Or(recent, t.last), err
}

// firstRecent returns the number of the first entry up to end that is not known to be old; 0 if there is none. It reads all entries before
// it, because whoever may append can write an old time into new entries.
func (t *trim) firstRecent(ctx context.Context, end int64) (int64, error) {
	t.unreadable, t.result.FutureStamp = nil, time.Time{}
	entries := t.entriesBelow(end)
	entries.End, entries.PageSize = entries.End+"\x00", trimStep
	for item, err := range t.c.List(ctx, entries) {
		if err != nil {
			return 0, err
		}
		e := Entry{Position: JournalPosition{Number: entryNumber(t.key, item.Key)}, Value: item.Value}
		if e.Position.Number > 0 && !t.isOld(e) {
			return e.Position.Number, nil
		}
	}
	return 0, nil
}

// isOld reports whether e is older than OlderThan. It records an unreadable or future stamp.
func (t *trim) isOld(e Entry) bool {
	stamped, dateOnly, err := e.stamp(t.opts.Stamp)
	latest := stamped
	if dateOnly {
		latest = stamped.Add(dateEnd)
	}
	if err == nil && latest.Before(t.opts.OlderThan) {
		return true
	}
	t.unreadable = err
	if slack := clockSkew + latest.Sub(stamped); time.Until(stamped) > slack && stamped.Sub(t.opts.OlderThan) > slack {
		t.result.FutureStamp = stamped
	}
	return false
}

// entriesBelow returns the range of the entries below a number. It may contain other keys too.
func (t *trim) entriesBelow(number int64) ListOptions {
	return ListOptions{Prefix: t.key + "/", Start: EntryKey(t.key, 1), End: EntryKey(t.key, number)}
}

// deletePlanned deletes the entries below result.Before. It names each key, since a range could contain keys that are no entries.
func (t *trim) deletePlanned(ctx context.Context) error {
	t.others = 0
	if t.result.Before == 1 {
		return nil
	}
	var step []string
	old := t.entriesBelow(t.result.Before)
	old.KeysOnly, old.PageSize = true, api.MaxListLimit
	for item, err := range t.c.List(ctx, old) {
		if err != nil {
			return err
		}
		if entryNumber(t.key, item.Key) > 0 {
			step = append(step, item.Key)
		} else {
			t.others++
		}
		if len(step) == trimStep {
			if err := t.deleteStep(ctx, step); err != nil {
				return err
			}
			step = step[:0]
		}
	}
	return t.deleteStep(ctx, step)
}

// deleteStep deletes entries in one transaction.
func (t *trim) deleteStep(ctx context.Context, entries []string) error {
	if len(entries) == 0 {
		return nil
	}
	return t.commit(ctx, t.newStep(), entries)
}

// commit runs a step, which also deletes these entries.
func (t *trim) commit(ctx context.Context, step *Txn, entries []string) error {
	for _, key := range entries {
		step.Delete(key)
	}
	if !t.opts.DryRun {
		if err := t.checkForNewGroups(ctx); err != nil {
			return err
		}
		_, err := t.c.Transact(ctx, step)
		if errors.Is(err, ErrConditionFailed) {
			return errStalePlan
		}
		if err != nil {
			return err
		}
	}
	t.steps++
	t.result.Deleted += int64(len(entries))
	if t.opts.Progress != nil {
		t.opts.Progress(t.result.Deleted)
	}
	return nil
}
