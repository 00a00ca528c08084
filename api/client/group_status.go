package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/ringkv/ringkv/api"
)

// JournalStatus describes a journal, and a group's progress in it.
type JournalStatus struct {
	Name     string           // as in GroupEntry; it ends with "/" for a folder that has no counter
	Last     int64            // the counter; 0 if it is absent
	Position *JournalPosition // nil if the group has none
	Problem  *JournalProblem  // as workers have stored it, or ProblemInvalid; nil if there is none

	version api.Version // of the counter; 0 if it is absent
	stored  groupState
}

// Backlog returns the number of entries after the position.
func (s JournalStatus) Backlog() int64 {
	if s.Position == nil {
		return s.Last
	}
	return max(s.Last-s.Position.Number, 0)
}

// settled reports whether the position is at the last entry. An append gives the counter and its entry the same version, so a position
// with another version may be that of a replaced entry.
func (s JournalStatus) settled() bool {
	if s.Position == nil || s.Position.Number == 0 {
		return s.Last == 0
	}
	return s.Position.Number == s.Last && (s.Position.Version == s.version || s.Position.Version == 0)
}

// Journals yields the journals of a group in the order of their names. Whatever else lies directly below g.Journals comes with
// ProblemInvalid. g.Positions may be empty; then no journal has a position. Like a listing, the result is not a snapshot.
//
// An error is the last element. Errors: *Error; ErrInvalid, for example if g.Journals contains folders but no journal.
func (c *Client) Journals(ctx context.Context, g Group) iter.Seq2[JournalStatus, error] {
	return func(yield func(JournalStatus, error) bool) {
		s := &groupScan{c: c, group: g, yield: yield}
		if err := s.run(ctx); err != nil && !errors.Is(err, errEnough) {
			yield(JournalStatus{}, err)
		}
	}
}

// JournalStatus returns the element of Journals with this name. Errors: *Error; ErrNotFound if there is neither a counter nor a position.
func (c *Client) JournalStatus(ctx context.Context, g Group, name string) (_ JournalStatus, err error) {
	const op = "journal status"
	key := g.Journals + name
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	if err := cmp.Or(g.check(), checkJournalName(name)); err != nil {
		return JournalStatus{}, &Error{Op: op, Key: key, Err: err}
	}
	status, err := c.readStatus(ctx, &g, name)
	if err == nil && status.version == 0 && status.stored.position == nil {
		return JournalStatus{}, &Error{Op: op, Key: key, Err: ErrNotFound}
	}
	return status, err
}

// journalStatus combines a counter, which is zero if it is absent, with what the group has stored.
func (c *Client) journalStatus(g *Group, name string, counter Item, stored groupState) JournalStatus {
	status := JournalStatus{Name: name, version: counter.Version, stored: stored}
	status.Position, status.Problem = stored.decode(name)
	err := c.checkJournalKey(g.Journals + name)
	if err == nil && counter.Version != 0 {
		status.Last, err = counterOf(counter)
	}
	if err != nil {
		status.Problem = invalidJournal(name, err)
	}
	return status
}

// groupScan merges three listings in the order of names: the counters, the positions and the problems. After an error, run continues.
type groupScan struct {
	c     *Client
	group Group
	yield func(JournalStatus, error) bool
	done  string // the last name that was visited

	// open has the yielded names that are prefixes of the current one. Their folders may still follow: "{7}-old" sorts between "{7}" and "{7}/".
	open       []string
	hasJournal bool
	folder     string // the first one without a counter
}

func (s *groupScan) run(ctx context.Context) error {
	g := &s.group
	err := checkFolder("the prefix of the journals", g.Journals)
	if g.Positions != "" {
		err = g.check()
	}
	if err != nil {
		return &Error{Op: "journals", Key: g.Journals, Err: err}
	}
	positions, problems := &folderCursor{}, &folderCursor{}
	if g.Positions != "" {
		positions = s.c.openFolder(ctx, g.Positions, s.done)
		defer positions.stop()
		problems = s.c.openFolder(ctx, g.Positions+problemsFolder, s.done)
		defer problems.stop()
	}
	counters := s.c.openFolder(ctx, g.Journals, s.done)
	defer counters.stop()
	for {
		name := counters.name
		if name == "" || positions.name != "" && positions.name < name {
			name = positions.name
		}
		counter, position, problem := counters.take(name), positions.take(name), problems.take(name)
		if err := cmp.Or(counters.err, positions.err, problems.err); err != nil {
			return err
		}
		if name == "" {
			return s.checkDepth()
		}
		if err := s.visit(ctx, name, counter, position, problem); err != nil {
			return err
		}
		s.done = name
	}
}

// visit yields the status of one name, if it has any. An item is zero if its listing lacks the name.
func (s *groupScan) visit(ctx context.Context, name string, counter, position, problem Item) error {
	for len(s.open) > 0 && !strings.HasPrefix(name, s.open[len(s.open)-1]) {
		s.open = s.open[:len(s.open)-1]
	}
	if counter.Folded {
		return s.visitFolder(ctx, name)
	}
	isJournal := s.c.checkJournalKey(s.group.Journals+name) == nil
	if counter.Key == "" && (position.Folded || !isJournal) { // another key of the group
		return nil
	}
	s.open = append(s.open, name)
	s.hasJournal = s.hasJournal || isJournal
	return s.emit(s.c.journalStatus(&s.group, name, counter, newGroupState(position, problem)))
}

// visitFolder yields a folder that belongs to no counter.
func (s *groupScan) visitFolder(ctx context.Context, folder string) error {
	name := strings.TrimSuffix(folder, "/")
	if len(s.open) > 0 && s.open[len(s.open)-1] == name {
		return nil
	}
	if s.c.checkJournalKey(s.group.Journals+name) == nil { // the listing may have missed the counter of a first append
		exists, err := s.c.Exists(ctx, s.group.Journals+name)
		if err != nil || exists {
			s.hasJournal = true
			return err
		}
	}
	s.folder = cmp.Or(s.folder, folder)
	return s.emit(JournalStatus{Name: folder, Problem: invalidJournal(folder, s.group.notAJournal(folder))})
}

func (s *groupScan) emit(status JournalStatus) error {
	if !s.yield(status, nil) {
		return errEnough
	}
	return nil
}

// checkDepth fails if the scan has found folders, but no journal.
func (s *groupScan) checkDepth() error {
	if s.hasJournal || s.folder == "" {
		return nil
	}
	return &Error{Op: "journals", Key: s.group.Journals, Err: s.group.notAJournal(s.folder)}
}

// notAJournal returns the error for keys in a folder below g.Journals that are no entries of the group's journals.
func (g *Group) notAJournal(folder string) error {
	return &api.InvalidError{
		Where: "the folder " + shorten(g.Journals+folder),
		Detail: fmt.Sprintf("contains keys that belong to no journal directly below %s. If journals lie one folder deeper, name that folder as "+
			"their prefix. If a counter was deleted, restore it", shorten(g.Journals)),
	}
}

// folderCursor reads the keys and folders directly below a prefix. The zero value is at its end.
type folderCursor struct {
	name string // of item, without the prefix; "" at the end, or after an error
	item Item
	err  error

	prefix string
	next   func() (Item, error, bool)
	stop   func()
}

// openFolder returns a cursor at the first name after the given one, which may be empty.
func (c *Client) openFolder(ctx context.Context, prefix, after string) *folderCursor {
	f := &folderCursor{prefix: prefix}
	opts := ListOptions{Prefix: prefix, Start: prefix + cmp.Or(after, "\x00"), Delimiter: "/", PageSize: api.MaxListLimit}
	f.next, f.stop = iter.Pull2(c.List(ctx, opts))
	f.advance()
	f.take(after)
	return f
}

func (f *folderCursor) advance() {
	f.item, f.err, _ = f.next()
	f.name = strings.TrimPrefix(f.item.Key, f.prefix)
}

// take passes all names up to this one. It returns the item with this name, which is zero if there is none.
func (f *folderCursor) take(name string) (item Item) {
	for f.name != "" && f.name <= name {
		if f.name == name {
			item = f.item
		}
		f.advance()
	}
	return item
}
