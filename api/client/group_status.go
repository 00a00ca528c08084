package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/api"
)

// JournalStatus describes a journal, and a group's progress in it.
type JournalStatus struct {
	Name     string           // as in GroupEntry; it ends with "/" for a folder that has no counter
	Last     int64            // the counter; 0 if it is absent
	Position *JournalPosition // nil if the group has none
	Problem  *JournalProblem  // as workers have stored it, or as the counter and the position show it; nil if there is none

	version    api.Version // of the counter; 0 if it is absent
	stored     groupState
	unstored   bool // Problem is a counter below the position, which no worker has stored yet
	hasEntries bool // of a folder: it contains entries, which no worker will handle
	tooLong    bool // it is a journal, but its name leaves no room for the group's keys
}

// Backlog returns the number of entries after the position.
func (s JournalStatus) Backlog() int64 { return max(s.Last-s.handled(), 0) }

// handled returns the number of the position, 0 if there is none.
func (s JournalStatus) handled() int64 {
	if s.Position == nil {
		return 0
	}
	return s.Position.Number
}

// NeedsOperator reports whether the group cannot go on by itself: the journal has stopped, its counter or position is damaged, its name is
// too long, or it is a folder with entries that belong to none of the group's journals.
func (s JournalStatus) NeedsOperator() bool {
	return s.Problem != nil && s.Problem.Kind != ProblemFailing && (s.isJournal() || s.hasEntries)
}

// isJournal reports whether the name is that of a journal, or was one when the group stored its position.
func (s JournalStatus) isJournal() bool {
	return s.Problem == nil || s.Problem.Kind != ProblemInvalid || s.stored.position.Version != 0 || s.tooLong
}

// absent reports whether there is neither a counter nor a position.
func (s JournalStatus) absent() bool { return s.version == 0 && s.stored.position.Version == 0 }

// settled reports whether a worker need not look at the journal, because the position is at its last entry. An append gives the counter
// and its entry the same version, so a position with another version may be that of a replaced entry.
func (s JournalStatus) settled() bool {
	return s.Problem == nil && s.Backlog() == 0 && (s.handled() == 0 || s.Position.Version == s.version || s.Position.Version == 0)
}

// JournalStatus returns the element of Journals with this name.
//
// Errors: *Error; ErrNotFound if there is neither a counter nor a position; ErrInvalid if the group consumes another folder.
func (c *Client) JournalStatus(ctx context.Context, g Group, name string) (_ JournalStatus, err error) {
	const op = "journal status"
	key := g.Journals + name
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	if err := cmp.Or(g.check(), checkJournalName(name)); err != nil {
		return JournalStatus{}, &Error{Op: op, Key: key, Err: err}
	}
	if _, err := c.checkStoredFolder(ctx, &g); err != nil {
		return JournalStatus{}, failedAs(op, key, err)
	}
	status, err := c.readStatus(ctx, &g, name)
	if err == nil && status.absent() {
		return JournalStatus{}, &Error{Op: op, Key: key, Err: ErrNotFound}
	}
	return status, err
}

// statusKeys returns the keys of a journal's counter, position and problem.
func (g *Group) statusKeys(name string) []string {
	return []string{g.Journals + name, g.Positions + name, g.Positions + problemsFolder + name}
}

// checkRoom rejects a name that makes the key of the journal's problem too long. Error: *LimitError.
func (c *Client) checkRoom(g *Group, name string) error {
	if room := api.MaxKeyBytes - len(c.space) - len(g.Positions) - len(problemsFolder); g.Positions != "" && len(name) > room {
		return &api.LimitError{What: "for the keys of the group, the journal's name", Limit: int64(max(room, 0)), Actual: int64(len(name))}
	}
	return nil
}

// readStatus reads a journal's counter, and what the group has stored about it. Errors: *Error.
func (c *Client) readStatus(ctx context.Context, g *Group, name string) (JournalStatus, error) {
	if c.checkRoom(g, name) != nil {
		counter, err := c.Get(ctx, g.Journals+name)
		if err != nil && !errors.Is(err, ErrNotFound) {
			return JournalStatus{}, err
		}
		return c.journalStatus(g, name, counter, groupState{}), nil
	}
	r, err := c.GetMany(ctx, g.statusKeys(name))
	if err != nil {
		return JournalStatus{}, err
	}
	return c.confirmStatus(ctx, g, c.journalStatus(g, name, r[0].Item, groupState{r[1].Item, r[2].Item}))
}

// confirmStatus reads a status again, as a snapshot, if its counter is below its position. Separate reads may show that after an append
// or a delete of the journal. Errors: *Error.
func (c *Client) confirmStatus(ctx context.Context, g *Group, status JournalStatus) (JournalStatus, error) {
	if !status.unstored {
		return status, nil
	}
	read := NewTxn()
	for _, key := range g.statusKeys(status.Name) {
		read.Get(key)
	}
	r, err := c.Transact(ctx, read)
	if err != nil {
		return JournalStatus{}, err
	}
	item := func(i int) Item { return Item{Value: r.Results[i].Value, Version: r.Results[i].Version} }
	return c.journalStatus(g, status.Name, item(0), groupState{item(1), item(2)}), nil
}

// journalStatus combines a counter, which is zero if it is absent, with what the group has stored.
func (c *Client) journalStatus(g *Group, name string, counter Item, stored groupState) JournalStatus {
	status := JournalStatus{Name: name, version: counter.Version, stored: stored}
	status.Position, status.Problem = stored.decode(name)
	err := c.checkJournalKey(g.Journals + name)
	if err == nil && counter.Version != 0 {
		status.Last, err = counterOf(counter)
	}
	if err == nil {
		err = c.checkRoom(g, name)
		status.tooLong = err != nil
	}
	if err != nil {
		status.Problem = invalidJournal(name, err)
		return status
	}
	status.noteCounter(status.Last, counter.Version != 0)
	return status
}

// noteCounter stops the journal if a counter is below the position. An absent one may still be restored with all its entries.
func (s *JournalStatus) noteCounter(counter int64, exists bool) {
	known := s.Problem
	if counter < s.handled() && (known == nil || known.Kind == ProblemFailing || known.Stopped() && exists && !known.Restarted) {
		changed := &JournalChangedError{Position: *s.Position, counter: counter}
		s.Problem = &JournalProblem{Name: s.Name, Kind: ProblemChanged, Reason: changed.cause(), Err: changed, Restarted: exists}
		s.unstored = true
	}
}

// groupState is what a group has stored about one journal. An item that is absent is zero.
type groupState struct {
	position Item // in its text form
	problem  Item // a storedProblem, perhaps of an earlier position
}

// storedProblem is the value of a key in problemsFolder. It counts only while the stored position is still Position.
type storedProblem struct {
	Kind      ProblemKind `json:"kind"`
	Position  string      `json:"position"`
	Reason    string      `json:"reason"`
	Entry     int64       `json:"entry,omitempty"`
	Restarted bool        `json:"restarted,omitempty"`
}

// decode returns the position, nil if there is none, and the problem at that position, nil if there is none.
func (s groupState) decode(name string) (*JournalPosition, *JournalProblem) {
	if s.position.Version == 0 {
		return nil, nil
	}
	position, err := ParseJournalPosition(string(s.position.Value))
	if err != nil {
		return nil, invalidJournal(name, fmt.Errorf("the stored %w", err))
	}
	var p storedProblem
	if s.problem.Version == 0 || json.Unmarshal(s.problem.Value, &p) != nil || p.Position != string(s.position.Value) {
		return &position, nil
	}
	return &position, &JournalProblem{Name: name, Kind: p.Kind, Reason: p.Reason, Entry: p.Entry, Restarted: p.Restarted}
}

func invalidJournal(name string, cause error) *JournalProblem {
	return &JournalProblem{Name: name, Kind: ProblemInvalid, Reason: cause.Error(), Err: cause}
}
