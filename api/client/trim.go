package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// trimStep is the number of entries that one transaction of Trim deletes.
const trimStep = 256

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
}

// Trim deletes old entries of the journal whose counter is key. It always keeps the last entry, and the entry at each group's position: by
// these, consumers notice a restore. It deletes in steps, the oldest first. After an error, call it again.
//
// The token needs read and write for the journal, and read for the positions.
//
// Errors: *Error; ErrNotFound if the counter is absent; ErrJournalChanged if the journal no longer has a group's position; ErrInvalid.
func (c *Client) Trim(ctx context.Context, key string, opts TrimOptions) (_ TrimResult, err error) {
	t := trim{journalReader: journalReader{c: c, op: "trim", key: key}, opts: opts}
	ctx, o := c.observe(ctx, t.op, key)
	defer o.end(&err)
	if err := t.run(ctx); err != nil {
		return t.result, t.failed(err)
	}
	return t.result, nil
}

// trim is one call of Trim.
type trim struct {
	journalReader
	opts   TrimOptions
	result TrimResult

	// A step commits only while the journal is the one that plan has seen: its counter is not below last, and the entries at the positions
	// have the versions in anchors, which are 0 for absent ones. Positions need no condition, because workers only advance them.
	last    int64
	anchors []JournalPosition
}

// run plans again after a step whose condition has failed: another trim may have deleted the entry at an earlier position.
func (t *trim) run(ctx context.Context) error {
	if err := t.checkOptions(); err != nil {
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
			return err
		}
		refusal = err
	}
}

func (t *trim) checkOptions() error {
	o := &t.opts
	bounds := 0
	for _, set := range [...]bool{o.Before != 0, o.Keep != 0, !o.OlderThan.IsZero()} {
		if set {
			bounds++
		}
	}
	switch {
	case bounds != 1 || o.Before < 0 || o.Keep < 0:
		return &api.InvalidError{Where: "the options", Detail: "need exactly one of Before, Keep and OlderThan, and a number must be at least 1"}
	case o.OlderThan.IsZero() != (o.Stamp == ""):
		return &api.InvalidError{Where: "OlderThan and Stamp", Detail: "need each other: Stamp names the member that has the time of an entry"}
	case o.NoConsumers == (len(o.Positions) > 0):
		return &api.InvalidError{Where: "the options", Detail: "need either the Positions of all groups that consume the journal, or NoConsumers"}
	}
	for _, positions := range o.Positions {
		if err := checkFolder("the prefix of the positions", positions); err != nil {
			return err
		}
	}
	return t.check()
}

// plan finds the first entry to keep. It reads the positions first, so a counter below one of them means that the journal has changed.
func (t *trim) plan(ctx context.Context) error {
	positions := make([]JournalPosition, len(t.opts.Positions))
	t.anchors = nil
	for i, group := range t.opts.Positions {
		position, err := t.readPosition(ctx, group)
		if err != nil {
			return err
		}
		positions[i] = position
	}
	counter, err := t.c.Get(ctx, t.key)
	if err != nil {
		return err
	}
	t.last, err = counterOf(counter)
	if err != nil {
		return err
	}
	t.result.Before, err = t.wanted(ctx)
	if err != nil {
		return err
	}
	t.result.HeldBy = ""
	for i, position := range positions {
		if position.Number > t.last {
			return fmt.Errorf("group %s: %w", shorten(t.opts.Positions[i]), &JournalChangedError{Position: position, counter: t.last})
		}
		if first := max(position.Number, 1); first < t.result.Before {
			t.result.Before, t.result.HeldBy = first, t.opts.Positions[i]
		}
	}
	return nil
}

// readPosition returns a group's position, which is zero if it has none. It checks the entry there, and notes its version.
func (t *trim) readPosition(ctx context.Context, group string) (JournalPosition, error) {
	cut := strings.LastIndex(t.key, "/") + 1
	status, err := t.c.readStatus(ctx, &Group{Journals: t.key[:cut], Positions: group}, t.key[cut:])
	if err != nil {
		return JournalPosition{}, err
	}
	position, problem := status.Position, status.Problem
	switch {
	case problem != nil && problem.Kind == ProblemInvalid:
		return JournalPosition{}, fmt.Errorf("group %s: %w", shorten(group), problem.Err)
	case problem != nil && problem.Kind == ProblemChanged:
		return JournalPosition{}, fmt.Errorf("group %s: %w: %s", shorten(group), ErrJournalChanged, problem.Reason)
	case position == nil || position.Number == 0:
		return JournalPosition{}, nil
	}
	entry, err := t.c.Get(ctx, EntryKey(t.key, position.Number))
	if err != nil && !errors.Is(err, ErrNotFound) {
		return JournalPosition{}, err
	}
	if err == nil && position.Version != 0 && entry.Version != position.Version {
		return JournalPosition{}, fmt.Errorf("group %s: %w", shorten(group), &JournalChangedError{Position: *position, version: entry.Version})
	}
	t.anchors = append(t.anchors, JournalPosition{Number: position.Number, Version: entry.Version})
	return *position, nil
}

// wanted returns the number of the first entry that the options keep. It ignores the positions of groups.
func (t *trim) wanted(ctx context.Context) (int64, error) {
	before := t.opts.Before
	switch {
	case t.opts.Keep != 0:
		before = t.last - t.opts.Keep + 1
	case t.opts.Stamp != "":
		earlier, err := t.countEarlier(ctx, t.opts.Stamp, t.opts.OlderThan, t.last)
		if err != nil {
			return 0, err
		}
		before, err = t.firstRecent(ctx, earlier+1)
		if err != nil {
			return 0, err
		}
	}
	return max(min(before, t.last), 1), nil
}

// firstRecent returns the number of the first entry below end whose stamp is not old; end if there is none. The bisection trusts the order
// of stamps. But whoever may append can write an old time into new entries, and must not cause the deletion of recent ones.
func (t *trim) firstRecent(ctx context.Context, end int64) (int64, error) {
	if end == 1 {
		return end, nil
	}
	for item, err := range t.c.List(ctx, t.entriesBelow(end)) {
		if err != nil {
			return 0, err
		}
		e := Entry{Position: JournalPosition{Number: entryNumber(t.key, item.Key)}, Value: item.Value}
		if stamped, err := e.stamp(t.opts.Stamp); err == nil && e.Position.Number > 0 && !stamped.Before(t.opts.OlderThan) {
			return e.Position.Number, nil
		}
	}
	return end, nil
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

func (t *trim) deleteStep(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	if !t.opts.DryRun {
		step := NewTxn(ExactlyOnce()).IfNumber(t.key, AtLeast(t.last))
		for _, anchor := range t.anchors {
			step.IfVersion(EntryKey(t.key, anchor.Number), anchor.Version)
		}
		for _, key := range keys {
			step.Delete(key)
		}
		if _, err := t.c.Transact(ctx, step); err != nil {
			return err
		}
	}
	t.result.Deleted += int64(len(keys))
	if t.opts.Progress != nil {
		t.opts.Progress(t.result.Deleted)
	}
	return nil
}
