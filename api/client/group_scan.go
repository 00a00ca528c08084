package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

// Journals yields the journals of a group in the order of their names. Whatever else lies directly below g.Journals comes with
// ProblemInvalid. g.Positions may be empty; then no journal has a position. Like a listing, the result is not a snapshot.
//
// An error is the last element. Errors: *Error; ErrInvalid, for example if g.Journals contains folders but no journal, or if the group
// consumes another folder.
func (c *Client) Journals(ctx context.Context, g Group) iter.Seq2[JournalStatus, error] {
	return func(yield func(JournalStatus, error) bool) {
		if err := c.yieldJournals(ctx, g, yield); err != nil && !errors.Is(err, errEnough) {
			yield(JournalStatus{}, err)
		}
	}
}

func (c *Client) yieldJournals(ctx context.Context, g Group, yield func(JournalStatus, error) bool) error {
	var hasJournal bool
	var stray *JournalProblem // of the first folder without a counter
	s := &groupScan{c: c, group: g}
	s.visit = func(status JournalStatus) (err error) {
		if isFolder(status.Name) {
			status, err = c.folderStatus(ctx, &g, status.Name, s.active)
			stray = cmp.Or(stray, status.Problem)
			if err != nil || status.Problem == nil {
				return err
			}
		} else {
			hasJournal = hasJournal || c.checkJournalKey(g.Journals+status.Name) == nil
			status, err = c.confirmStatus(ctx, &g, status)
			if err != nil || status.absent() {
				return err
			}
		}
		if !yield(status, nil) {
			return errEnough
		}
		return nil
	}
	if err := s.run(ctx); err != nil || hasJournal || stray == nil {
		return err
	}
	return &Error{Op: "journals", Key: g.Journals, Err: stray.Err}
}

// groupScan merges the listings of the counters, the positions and the problems in the order of names. After an error, run continues.
type groupScan struct {
	c      *Client
	group  Group
	visit  func(JournalStatus) error // a folder that seems to have no counter comes with its name alone
	active bool                      // the group is active, so a counter needs a mark or a position
	done   string                    // the last name that was visited

	// open has the visited journals whose names are prefixes of the current one. Their folders may still follow: "{7}-old" sorts between
	// "{7}" and "{7}/".
	open []string
}

func (s *groupScan) run(ctx context.Context) error {
	g := &s.group
	if err := s.checkGroup(ctx); err != nil {
		return failedAs("journals", g.Journals, err)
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
		counter, stored := counters.take(name), groupState{positions.take(name), problems.take(name)}
		if err := cmp.Or(counters.err, positions.err, problems.err); err != nil || name == "" {
			return err
		}
		if err := s.merge(name, counter, stored); err != nil {
			return err
		}
		s.done = name
	}
}

func (s *groupScan) checkGroup(ctx context.Context) error {
	if s.group.Positions == "" {
		return checkFolder("the prefix of the journals", s.group.Journals)
	}
	if err := s.group.check(); err != nil {
		return err
	}
	d, err := s.c.readDefinition(ctx, &s.group)
	s.active = d.active()
	return err
}

// merge visits one name, unless it is the folder of a journal or another key of the group. An item is zero if its listing lacks the name.
func (s *groupScan) merge(name string, counter Item, stored groupState) error {
	for len(s.open) > 0 && !strings.HasPrefix(name, s.open[len(s.open)-1]) {
		s.open = s.open[:len(s.open)-1]
	}
	mayBeJournal := !stored.position.Folded && s.c.checkJournalKey(s.group.Journals+name) == nil
	switch {
	case counter.Folded && len(s.open) > 0 && s.open[len(s.open)-1]+"/" == name:
		return nil
	case counter.Folded:
		return s.visit(JournalStatus{Name: name})
	case counter.Key == "" && !mayBeJournal:
		return nil
	}
	status := s.c.journalStatus(&s.group, name, counter, stored)
	if s.active {
		status.requireMark()
	}
	if status.isJournal() {
		s.open = append(s.open, name)
	}
	return s.visit(status)
}

func isFolder(name string) bool { return strings.HasSuffix(name, "/") }

// folderStatus examines a folder directly below g.Journals. The status has no problem if the folder is that of a journal, or is gone: a
// listing may have missed the counter of a first append, or may be older than a delete.
func (c *Client) folderStatus(ctx context.Context, g *Group, folder string, active bool) (JournalStatus, error) {
	status := JournalStatus{Name: folder}
	name := strings.TrimSuffix(folder, "/")
	if name != "" {
		counter, err := c.Get(ctx, g.Journals+name)
		journal := c.journalStatus(g, name, counter, groupState{})
		if err == nil && active && !journal.marked { // only a position makes it a journal
			journal, err = c.readStatus(ctx, g, name)
			journal.requireMark()
		}
		if err != nil && !errors.Is(err, ErrNotFound) {
			return status, err
		}
		if journal.version != 0 && journal.isJournal() {
			return status, nil
		}
	}
	for item, err := range c.List(ctx, ListOptions{Prefix: g.Journals + folder, KeysOnly: true}) {
		if err != nil {
			return status, err
		}
		if status.Problem == nil {
			status.Problem = invalidJournal(folder, g.notAJournal(item.Key))
		}
		status.hasEntries = g.Positions != "" && c.isEntryKey(item.Key)
		if status.hasEntries || g.Positions == "" {
			break
		}
	}
	return status, nil
}

// isEntryKey reports whether key has the form of an entry of any journal.
func (c *Client) isEntryKey(key string) bool {
	journal, number := keyformat.SplitEntry(key)
	return number > 0 && ring.HasTag([]byte(c.space.full(journal)))
}

// notAJournal returns the error for a key in a folder below g.Journals that is no entry of the group's journals.
func (g *Group) notAJournal(key string) error {
	return &api.InvalidError{
		Where: "the key " + shorten(key),
		Detail: fmt.Sprintf("belongs to no journal directly below %s, so the group does not consume it. If journals lie one folder deeper, "+
			"name that folder as their prefix. The name of a journal must not contain a slash", shorten(g.Journals)),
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
