package client

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Resume sets a group's position in a journal, and clears its problem, as "ringkv group skip" does. Running workers continue after
// entry after.Number. journal comes from Journals or JournalStatus. Entries up to that number are never handled, so this is a decision for
// an operator.
//
// It moves a position back only in a journal with ProblemChanged. If the counter is absent, the number must be 0, and Resume deletes the
// position.
//
// Errors: *Error; ErrInvalid for a number that the journal does not allow; ErrConditionFailed if the group is not active, or if the
// position or the journal has changed since the status was read.
func (c *Client) Resume(ctx context.Context, g Group, journal JournalStatus, after JournalPosition) (err error) {
	const op = "resume"
	key := g.Journals + journal.Name
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	if err := cmp.Or(g.check(), checkJournalName(journal.Name)); err != nil {
		return &Error{Op: op, Key: key, Outcome: api.Aborted, Err: err}
	}
	d, err := c.readDefinition(ctx, &g)
	err = cmp.Or(err, journal.checkResume(after.Number))
	if err == nil && !d.active() {
		err = d.whyNotActive(g.Positions)
	}
	if err != nil {
		return failedAs(op, key, err)
	}
	t := g.movePosition(journal, keyformat.Position{Number: after.Number, Journal: journal.id})
	t.exactlyOnce, t.req.Managed = true, true
	t.IfVersion(g.definitionKey(), d.version).Delete(g.Positions + problemsFolder + journal.Name)
	if journal.version == 0 {
		t.Delete(g.Positions + journal.Name)
	}
	if journal.version == 0 || journal.isReplaced() { // a rollback must know that these entries cannot be handled again
		t.Add(g.Positions+keyformat.GroupEnded, journal.handled())
	}
	if signal := g.Positions + resumedFolder + journal.Name; c.space.check(signal) == nil { // without it, workers notice the position later
		t.Put(signal, nil, TTL(time.Minute)) // only its event matters
	}
	_, err = c.transact(ctx, op, t)
	return err
}

// checkResume rejects a position that would repeat effects, or pass over entries that do not exist yet.
func (s JournalStatus) checkResume(number int64) error {
	where := fmt.Sprint("position ", number)
	switch {
	case s.isInvalid() && s.Last == 0:
		return s.Problem.Err
	case number < 0 || number > s.Last:
		return &api.InvalidError{Where: where, Detail: fmt.Sprintf("must be from 0 to %d, the journal's last entry", s.Last)}
	case number < s.handled() && !s.has(ProblemChanged):
		return &api.InvalidError{Where: where, Detail: `would repeat effects: to take them back too, run "ringkv group rollback"`}
	}
	return nil
}

// movePosition returns a transaction that replaces the position of a status. Its two conditions are the position's version, and that the
// journal is still the same. Otherwise a position could outlive a deleted journal, and stop the next one with its name.
func (g *Group) movePosition(status JournalStatus, to keyformat.Position) *Txn {
	write := NewTxn().IfVersion(g.Positions+status.Name, status.stored.position.Version)
	switch key := g.Journals + status.Name; {
	case status.marked:
		write.IfContentType(key, status.id.CounterType())
	case status.version != 0: // an append may mark it
		write.IfExists(key)
	default:
		write.IfAbsent(key)
	}
	return write.then(g.putPosition(status.Name, to))
}

// putPosition lifts the protection for this put alone, so the writes of a handler never ride on it.
func (g *Group) putPosition(name string, to keyformat.Position) api.TxnOp {
	op := putOp(g.Positions+name, []byte(to.String()), nil)
	op.ContentType, op.Managed = keyformat.TypePosition, true
	return op
}

// convertPosition returns the write that protects a position of 0.9.0. A journal that a worker of 0.9.0 would stop as changed stays
// stopped. Errors: *Error.
func (c *Client) convertPosition(ctx context.Context, g *Group, status JournalStatus) (*Txn, error) {
	to := keyformat.Position{Number: status.handled(), Journal: cmp.Or(status.positionID, status.id)}
	if err := c.compareEntry(ctx, g, &status); err != nil {
		return nil, err
	}
	if status.has(ProblemChanged) {
		to.Journal = keyformat.ChangedID
	}
	return g.movePosition(status, to), nil
}

// compareEntry stops the journal if a position of 0.9.0 names another version of its entry. Errors: *Error.
func (c *Client) compareEntry(ctx context.Context, g *Group, status *JournalStatus) error {
	old := status.Position
	if status.has(ProblemChanged) || status.handled() == 0 || old.Version == 0 {
		return nil
	}
	entry, err := c.getOrAbsent(ctx, EntryKey(g.Journals+status.Name, old.Number))
	if entry.Version != 0 && entry.Version != old.Version {
		changed := &JournalChangedError{Position: *old, version: entry.Version}
		status.Problem = &JournalProblem{Name: status.Name, Kind: ProblemChanged, Reason: changed.cause(), Err: changed}
	}
	return err
}
