package client

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Group is a consumer group: a set of journals, and a position in each. DESIGN.md lists its keys, which the Python client shares.
type Group struct {
	// Journals is the folder of the journals, such as "ledger/". They are the keys directly below it, such as "ledger/{7}".
	Journals string
	// Positions is the folder of the group's own keys, such as "points/at/". It identifies the group. The position in "ledger/{7}" is then
	// the key "points/at/{7}". Neither folder may contain the other.
	Positions string

	// FromFirstLeft lets a journal without a position begin at the first entry that is left. By default it requires entry 1.
	FromFirstLeft bool
	// Concurrency is the maximum number of journals that one worker handles at a time. If it is 0, the limit is 16, and up to 64 journals
	// do not count: those whose call has run for 30s, and those that only wait for a commit.
	Concurrency int
	// Takeover is the time within which other workers take the journals of one that has died. The default is 15s, the minimum 1s.
	Takeover time.Duration
	// MaxLag makes the group report to the cluster. Health then warns if an entry has waited longer, if no worker has reported for that
	// long, or if a journal needs an operator. The minimum is Takeover. By default the group does not report.
	MaxLag time.Duration
	// OnProblem is called after each failure of the function, for each 30s that a call runs, and when reads have failed for 30s. A stopped
	// journal, and a key that is no journal, are reported when the worker finds them, and again at each scan. Calls do not overlap. The
	// default writes a warning to the default logger of log/slog.
	OnProblem func(JournalProblem)
}

// The folders and keys below Group.Positions.
const (
	problemsFolder = "problems/"
	liveFolder     = "live/" // workers watch it
	workersFolder  = liveFolder + "workers/"
	resumedFolder  = liveFolder + "resumed/"
)

// check rejects folders that cannot form a group. Error: *InvalidError.
func (g *Group) check() error {
	if err := checkFolder("the prefix of the journals", g.Journals); err != nil {
		return err
	}
	if err := checkFolder("the prefix of the positions", g.Positions); err != nil {
		return err
	}
	if strings.HasPrefix(g.Journals, g.Positions) || strings.HasPrefix(g.Positions, g.Journals) {
		return &api.InvalidError{
			Where:  fmt.Sprintf("the prefixes %s and %s", shorten(g.Journals), shorten(g.Positions)),
			Detail: `overlap: keep journals and positions in separate folders, such as "ledger/" and "points/at/"`,
		}
	}
	return nil
}

func checkFolder(what, prefix string) error {
	if strings.HasSuffix(prefix, "/") {
		return nil
	}
	return &api.InvalidError{Where: what, Detail: fmt.Sprintf(`is %s: it must name a folder, and end with "/"`, shorten(prefix))}
}

// GroupEntry is an entry of one of a group's journals.
type GroupEntry struct {
	Entry
	Journal string // the key of the journal, such as "ledger/{7}"
	Name    string // Journal without Group.Journals, such as "{7}"
}

// ID identifies the entry, as in "ledger/{7}@42.311". A receiver outside the cluster should drop duplicates by a business id instead:
// a request that is sent again after a failover creates an entry with another ID.
func (e GroupEntry) ID() string { return e.Journal + "@" + e.Position.String() }

// ProblemKind says why a group does not advance in a journal.
type ProblemKind string

// The kinds of problems.
const (
	ProblemFailing ProblemKind = "failing" // the next entry has failed and is retried, or takes long
	ProblemTrimmed ProblemKind = "trimmed" // the next entry is gone; the journal has stopped
	ProblemChanged ProblemKind = "changed" // the journal no longer has the position; it has stopped
	ProblemInvalid ProblemKind = "invalid" // the key or folder is no journal, its name is too long, or its position cannot be parsed
)

// JournalProblem is the reason why a group does not advance in a journal.
type JournalProblem struct {
	Name   string // as in GroupEntry; "" if the scan for journals keeps failing, or waits for the group's deleted keys
	Kind   ProblemKind
	Reason string
	Err    error // the cause, if it is known; a stored problem has none

	// Entry is the number of an entry that takes long, if earlier entries share its transaction. Otherwise it is 0.
	Entry int64
	// Restarted says that the counter has been seen below the position. The entries up to the position may then be new ones.
	Restarted bool
}

// Stopped reports whether the journal waits for Resume.
func (p JournalProblem) Stopped() bool { return p.Kind == ProblemTrimmed || p.Kind == ProblemChanged }

// Resume sets a group's position in a journal, and clears its problem. Running workers continue after that position. journal comes from
// Journals or JournalStatus. Entries between the two positions are skipped, or handled again, so this is a decision for an operator.
//
// Errors: *Error; ErrConditionFailed if the position has moved since the status was read, or the journal has stopped for another reason.
func (c *Client) Resume(ctx context.Context, g Group, journal JournalStatus, after JournalPosition) (err error) {
	const op = "resume"
	key := g.Journals + journal.Name
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	r := journalReader{c: c, op: op, key: key, at: after}
	if err := cmp.Or(g.check(), checkJournalName(journal.Name), r.check()); err != nil {
		return &Error{Op: op, Key: key, Outcome: api.Aborted, Err: err}
	}
	if _, err := c.checkStoredFolder(ctx, &g); err != nil {
		return r.failed(err)
	}
	t := NewTxn(ExactlyOnce()).IfVersion(g.Positions+journal.Name, journal.stored.position.Version)
	if journal.version != 0 { // a position would outlive a deleted journal, and stop the next one with its name
		t.IfExists(key)
	}
	if journal.Problem != nil && journal.Problem.Stopped() && !journal.unstored {
		t.IfValue(g.Positions+problemsFolder+journal.Name, journal.stored.problem.Value)
	}
	t.Put(g.Positions+journal.Name, []byte(after.String())).Delete(g.Positions + problemsFolder + journal.Name)
	if signal := g.Positions + resumedFolder + journal.Name; c.space.check(signal) == nil { // without it, workers notice the position later
		t.Put(signal, nil, TTL(time.Minute)) // only its event matters
	}
	_, err = c.transact(ctx, op, t)
	return err
}

// Workers returns the number of a group's workers. One that has died counts for up to two thirds of its Takeover. Errors: *Error.
func (c *Client) Workers(ctx context.Context, g Group) (_ int, err error) {
	const op = "workers"
	ctx, o := c.observe(ctx, op, g.Positions)
	defer o.end(&err)
	if err := checkFolder("the prefix of the positions", g.Positions); err != nil {
		return 0, &Error{Op: op, Key: g.Positions, Err: err}
	}
	return c.Count(ctx, g.Positions+workersFolder)
}

func checkJournalName(name string) error {
	if name != "" && !strings.Contains(name, "/") {
		return nil
	}
	return &api.InvalidError{Where: "the name " + shorten(name), Detail: `must be the part of a journal's key after its last "/", such as "{7}"`}
}
