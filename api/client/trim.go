package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	// trimStep is the number of entries that one transaction of Trim deletes.
	trimStep = 256
	// clockSkew is how far a stamp may lie in the future without a warning.
	clockSkew = time.Minute
	// dateEnd is the time after 00:00 UTC at which a date has ended in all zones.
	dateEnd = 36 * time.Hour
)

// TrimOptions says which entries Trim deletes. It needs exactly one of Before, Keep and OlderThan, and one of Positions and NoConsumers.
type TrimOptions struct {
	Before    int64     // the entries below this number
	Keep      int64     // all but this many last entries
	OlderThan time.Time // the entries before the first one whose stamp is at or after this time
	Stamp     string    // the member with an entry's time, for OlderThan

	// Positions has the Group.Positions of the journal's consumers. Trim keeps every entry from a group's position on, and all entries if
	// the group has no position in the journal.
	Positions []string
	// NoConsumers confirms that no group needs the entries.
	NoConsumers bool

	DryRun   bool                // only count the entries
	Progress func(deleted int64) // if not nil, it is called after each step with the number so far
}

// TrimResult is the result of Trim.
type TrimResult struct {
	Deleted int64  // the number of entries; with DryRun, those that would be deleted
	Before  int64  // the entries from this number on were kept
	HeldBy  string // the element of Positions that has lowered Before; "" if none has

	// FutureStamp is the stamp of entry Before if that lies in the future; otherwise it is zero. Such an entry keeps all later ones too,
	// until a Trim with Before deletes it.
	FutureStamp time.Time
}

// Trim deletes old entries of the journal whose counter is key. It always keeps the last entry, and the entry at each group's position: by
// these, consumers notice a restore. It deletes in steps, the oldest first. After an error, call it again.
//
// An entry without a readable stamp is never old. Trim deletes the old ones before it, and then returns ErrInvalid.
//
// The token needs read and write for the journal, and read for the positions.
//
// Errors: *Error; ErrNotFound if the counter is absent; ErrJournalChanged if the journal no longer has a group's position; ErrInvalid,
// for example if a group consumes another folder.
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

	last       int64 // the counter
	unreadable error // about the stamp of entry result.Before

	// A step commits only while the journal is the one that the plan has seen: its counter is not below last, and these keys have their
	// versions, which are 0 for absent ones. Positions need no condition, because workers only advance them.
	anchors []anchor
}

// anchor is a key as it was read.
type anchor struct {
	key     string
	version api.Version
}

// run plans again after a step whose condition has failed: another trim may have deleted the entry at an earlier position.
func (t *trim) run(ctx context.Context) error {
	if err := t.checkBounds(); err != nil {
		return err
	}
	if err := t.checkGroups(ctx); err != nil {
		return err
	}
	var refusal error // of the previous plan
	for {
		last, anchors := t.last, t.anchors
		if err := t.plan(ctx); err != nil {
			return err
		}
		if refusal != nil && t.last == last && slices.Equal(t.anchors, anchors) { // the same plan would fail again
			return refusal
		}
		err := t.deletePlanned(ctx)
		if !errors.Is(err, ErrConditionFailed) {
			return cmp.Or(err, t.unreadable)
		}
		refusal = err
	}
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

// checkGroups checks the other options, and that the groups consume the journal's folder.
func (t *trim) checkGroups(ctx context.Context) error {
	o := &t.opts
	switch {
	case o.OlderThan.IsZero() != (o.Stamp == ""):
		return &api.InvalidError{Where: "OlderThan and Stamp", Detail: "need each other: Stamp names the member that has the time of an entry"}
	case o.NoConsumers == (len(o.Positions) > 0):
		return &api.InvalidError{Where: "the options", Detail: "need either the Positions of all groups that consume the journal, or NoConsumers"}
	}
	for _, positions := range o.Positions {
		if err := cmp.Or(checkFolder("the prefix of the positions", positions), t.check()); err != nil {
			return err
		}
		g, _ := t.inGroup(positions)
		if _, err := t.c.checkStoredFolder(ctx, g); err != nil {
			return err
		}
	}
	return t.check()
}

// inGroup returns the group with these positions, and the journal's name in it.
func (t *trim) inGroup(positions string) (_ *Group, name string) {
	cut := strings.LastIndex(t.key, "/") + 1
	return &Group{Journals: t.key[:cut], Positions: positions}, t.key[cut:]
}

// plan finds the first entry to keep.
func (t *trim) plan(ctx context.Context) error {
	counter, err := t.c.Get(ctx, t.key)
	if err != nil {
		return err
	}
	t.last, err = counterOf(counter)
	if err != nil {
		return err
	}
	t.anchors = nil
	needed, neededBy := max(t.last, 1), "" // the first entry that a group needs
	for _, group := range t.opts.Positions {
		status, err := t.readGroup(ctx, group)
		if err != nil {
			return err
		}
		if first := max(status.handled(), 1); first < needed {
			needed, neededBy = first, group
		}
	}
	wanted, err := t.wanted(ctx, needed)
	t.result.Before, t.result.HeldBy = max(wanted, 1), ""
	if needed < wanted {
		t.result.Before, t.result.HeldBy = needed, neededBy
	}
	return err
}

// readGroup returns the journal's status in a group. It checks the entry at the position, and makes it an anchor.
func (t *trim) readGroup(ctx context.Context, group string) (JournalStatus, error) {
	g, name := t.inGroup(group)
	status, err := t.c.readStatus(ctx, g, name)
	switch problem := status.Problem; {
	case err != nil:
		return status, err
	case problem != nil && problem.Err != nil:
		return status, fmt.Errorf("group %s: %w", shorten(group), problem.Err)
	case problem != nil && problem.Kind == ProblemChanged:
		return status, fmt.Errorf("group %s: %w: %s", shorten(group), ErrJournalChanged, problem.Reason)
	case status.handled() == 0:
		return status, nil
	}
	key := EntryKey(t.key, status.Position.Number)
	entry, err := t.c.Get(ctx, key)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return status, err
	}
	if err == nil && status.Position.Version != 0 && entry.Version != status.Position.Version {
		return status, fmt.Errorf("group %s: %w", shorten(group), &JournalChangedError{Position: *status.Position, version: entry.Version})
	}
	t.anchors = append(t.anchors, anchor{key, entry.Version})
	return status, nil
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
// it, because whoever may append can write an old time into new entries. The last one that it reads becomes an anchor.
func (t *trim) firstRecent(ctx context.Context, end int64) (recent int64, _ error) {
	t.unreadable, t.result.FutureStamp = nil, time.Time{}
	entries := t.entriesBelow(end)
	entries.End, entries.PageSize = entries.End+"\x00", trimStep
	for item, err := range t.c.List(ctx, entries) {
		if err != nil {
			return 0, err
		}
		e := Entry{Position: JournalPosition{Number: entryNumber(t.key, item.Key)}, Value: item.Value}
		if e.Position.Number > 0 && !t.isOld(e) {
			recent = e.Position.Number
		}
		if recent > 0 || e.Position.Number == end {
			t.anchors = append(t.anchors, anchor{item.Key, item.Version})
			break
		}
	}
	return recent, nil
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

// deleteStep deletes entries, and other keys with them, in one transaction.
func (t *trim) deleteStep(ctx context.Context, entries []string, others ...string) error {
	if len(entries)+len(others) == 0 {
		return nil
	}
	if !t.opts.DryRun {
		step := NewTxn(ExactlyOnce()).IfNumber(t.key, AtLeast(t.last))
		for _, a := range t.anchors {
			step.IfVersion(a.key, a.version)
		}
		for _, key := range slices.Concat(entries, others) {
			step.Delete(key)
		}
		if _, err := t.c.Transact(ctx, step); err != nil {
			return err
		}
	}
	t.result.Deleted += int64(len(entries))
	if t.opts.Progress != nil {
		t.opts.Progress(t.result.Deleted)
	}
	return nil
}
