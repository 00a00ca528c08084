package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// JournalStatus describes a journal, and a group's progress in it.
type JournalStatus struct {
	Name     string           // as in GroupEntry; it ends with "/" for a folder that has no counter
	Last     int64            // the counter; 0 if it is absent
	Position *JournalPosition // nil if the group has none; it has a Version only if a worker of 0.9.0 has stored it
	Problem  *JournalProblem  // as workers have stored it, or as the counter and the position show it; nil if there is none

	version    api.Version         // of the counter; 0 if it is absent
	id         keyformat.JournalID // of the counter
	marked     bool                // the counter is protected
	positionID keyformat.JournalID // "" without a position, and in one of 0.9.0
	stored     groupState
	unstored   bool // Problem is a counter that does not fit the position, which no worker has stored yet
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
	return !s.isInvalid() || s.stored.position.Version != 0 || s.tooLong
}

// absent reports whether there is neither a counter nor a position.
func (s JournalStatus) absent() bool { return s.version == 0 && s.stored.position.Version == 0 }

func (s JournalStatus) has(kind ProblemKind) bool { return s.Problem != nil && s.Problem.Kind == kind }

func (s JournalStatus) isInvalid() bool { return s.has(ProblemInvalid) }

// isReplaced reports whether the position belongs to another journal with the same name.
func (s JournalStatus) isReplaced() bool {
	return s.positionID != "" && s.positionID != keyformat.ChangedID && s.positionID != s.id
}

// needsConversion reports whether the position is an ordinary key, as workers of 0.9.0 have stored it.
func (s JournalStatus) needsConversion() bool { return s.Position != nil && !s.stored.isProtected() }

// settled reports whether a worker need not look at the journal, because the position is at its last entry.
func (s JournalStatus) settled() bool {
	return s.Problem == nil && s.Backlog() == 0 && !s.needsConversion()
}

// requireMark is for an active group, whose creation has given a position to each unmarked counter with entries. Any other number may be
// a balance.
func (s *JournalStatus) requireMark() {
	if s.version != 0 && !s.marked && s.Position == nil && !s.isInvalid() {
		cause := &api.InvalidError{Where: "the key", Detail: `is no journal: if it should be, run "ringkv journal adopt"`}
		s.Last, s.Problem = 0, invalidJournal(s.Name, cause)
	}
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
	d, err := c.readDefinition(ctx, &g)
	if err != nil {
		return JournalStatus{}, failedAs(op, key, err)
	}
	status, err := c.readStatus(ctx, &g, name)
	if err == nil && status.absent() {
		return JournalStatus{}, &Error{Op: op, Key: key, Err: ErrNotFound}
	}
	if d.active() {
		status.requireMark()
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
		counter, err := c.getOrAbsent(ctx, g.Journals+name)
		if err != nil {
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

// confirmStatus reads a status again if its counter does not fit its position. Separate reads may show that after an append or a delete
// of the journal. A counter that is read between two reads of the same position has existed together with it. Errors: *Error.
func (c *Client) confirmStatus(ctx context.Context, g *Group, status JournalStatus) (JournalStatus, error) {
	for confirmed := false; status.unstored && !confirmed; {
		keys := g.statusKeys(status.Name)
		counter, err := c.getOrAbsent(ctx, keys[0])
		if err != nil {
			return JournalStatus{}, err
		}
		r, err := c.GetMany(ctx, keys[1:])
		if err != nil {
			return JournalStatus{}, err
		}
		confirmed = r[0].Version == status.stored.position.Version
		status = c.journalStatus(g, status.Name, counter, groupState{r[0].Item, r[1].Item})
	}
	return status, nil
}

// journalStatus combines a counter, which is zero if it is absent, with what the group has stored.
func (c *Client) journalStatus(g *Group, name string, counter Item, stored groupState) JournalStatus {
	status := JournalStatus{Name: name, version: counter.Version, stored: stored}
	status.id, status.marked = keyformat.JournalOf(counter.ContentType)
	status.decodeStored()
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
	if status.Position != nil && !status.has(ProblemChanged) {
		status.compareCounter()
	}
	return status
}

// compareCounter stops the journal if its counter does not fit the position.
func (s *JournalStatus) compareCounter() {
	var reason string
	switch {
	case s.positionID == keyformat.ChangedID:
		reason = fmt.Sprintf("the entries up to position %d may be others than those that the group has handled", s.handled())
	case s.version == 0:
		reason = fmt.Sprintf("its counter is absent, but the group has position %d", s.handled())
	case s.isReplaced():
		reason = fmt.Sprintf("it has the id %s, but position %d belongs to a journal with the id %s", s.id, s.handled(), s.positionID)
	case s.Last < s.handled():
		reason = fmt.Sprintf("its counter is %d, below position %d", s.Last, s.handled())
	default:
		return
	}
	s.Problem = &JournalProblem{Name: s.Name, Kind: ProblemChanged, Reason: reason, Err: fmt.Errorf("%w: %s", ErrJournalChanged, reason)}
	s.unstored = s.positionID != keyformat.ChangedID
}

// groupState is what a group has stored about one journal. An item that is absent is zero.
type groupState struct {
	position Item // in its text form
	problem  Item // a storedProblem, perhaps of an earlier position
}

func (s groupState) isProtected() bool { return s.position.ContentType == keyformat.TypePosition }

// storedProblem is the value of a key in problemsFolder. It counts only while Position is the journal's positionText.
type storedProblem struct {
	Kind     ProblemKind `json:"kind"`
	Position string      `json:"position"`
	Reason   string      `json:"reason"`
	Entry    int64       `json:"entry,omitempty"`
}

// positionText returns the stored position. Without one, the group stands before entry 1 of this journal.
func (s JournalStatus) positionText() string {
	if s.stored.position.Version == 0 {
		return keyformat.Position{Journal: s.id}.String()
	}
	return string(s.stored.position.Value)
}

// decodeStored sets the position, and the problem at that position.
func (s *JournalStatus) decodeStored() {
	if s.stored.position.Version != 0 {
		text := s.positionText()
		if position, ok := keyformat.ParsePosition(text); ok {
			s.Position, s.positionID = &JournalPosition{Number: position.Number}, position.Journal
		} else if old, err := ParseJournalPosition(text); err == nil {
			s.Position = &old
		} else {
			cause := &api.InvalidError{Where: "the stored position " + shorten(text), Detail: `is damaged: set it with "ringkv group skip --to"`}
			s.Problem = invalidJournal(s.Name, cause)
			return
		}
	}
	var p storedProblem
	if s.stored.problem.Version != 0 && json.Unmarshal(s.stored.problem.Value, &p) == nil && p.Position == s.positionText() {
		s.Problem = &JournalProblem{Name: s.Name, Kind: p.Kind, Reason: p.Reason, Entry: p.Entry}
	}
}

func invalidJournal(name string, cause error) *JournalProblem {
	return &JournalProblem{Name: name, Kind: ProblemInvalid, Reason: cause.Error(), Err: cause}
}
