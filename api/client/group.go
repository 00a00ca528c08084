package client

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Group is a consumer group: a set of journals, and a position in each. DESIGN.md lists its keys, which the Python client shares.
type Group struct {
	// Journals is the folder of the journals, such as "ledger/". They are the keys directly below it, such as "ledger/{7}".
	Journals string
	// Positions is the folder of the group's own keys, such as "points/at/". It identifies the group. The position in "ledger/{7}" is then
	// the key "points/at/{7}". Neither folder may contain the other.
	Positions string

	// Effects has the prefixes of all keys that the function writes, such as "points/sum/". Any other write fails its entry. Workers add new
	// prefixes to the group's definition, so that restores leave these keys alone, and "ringkv group rollback" can take them back. An empty
	// slice says that the function writes nothing. With nil, a worker enforces the effects of the definition. If that has none either, they
	// are unknown, and a live restore or a rollback must be told them. The function may never write below Positions.
	Effects []string

	// FromFirstLeft and FromNow say where a new group begins in the journals that exist. By default that is entry 1. They exclude each other,
	// and are ignored once the group exists. Later journals always begin at entry 1.
	//
	// FromFirstLeft begins at the oldest entry that is left. If that expires before it is handled, its journal stops as trimmed. So use
	// FromNow for journals whose entries expire all the time.
	FromFirstLeft bool
	// FromNow handles no entry that was appended before the creation began, and every entry that is appended once the group is active. A
	// creation among 200,000 journals takes seconds. It watches them meanwhile, so it also keeps the entries of that time, unless it is
	// interrupted, its watch is late, or more than 100,000 journals get entries. To be certain, let CreateGroup return before you append.
	FromNow bool

	// Concurrency is the maximum number of journals that one worker handles at a time. If it is 0, the limit is 16, and up to 64 journals
	// do not count: those whose call has run for 30s, and those that only wait for a commit.
	Concurrency int
	// Takeover is the time within which other workers take the journals of one that has died. The default is 15s, the minimum 1s.
	Takeover time.Duration
	// MaxLag is how long an entry may wait, or the group may have no worker, until health warns. Health also warns if a journal needs an
	// operator. The default is 5 minutes, the minimum Takeover.
	MaxLag time.Duration
	// OnProblem is called after each failure of the function, for each 30s that a call runs, and when reads have failed for 30s. A stopped
	// journal, and a key that is no journal, are reported when the worker finds them, and again at each scan. Calls do not overlap. The
	// default writes a warning to the default logger of log/slog.
	OnProblem func(JournalProblem)
}

// The folders and keys below Group.Positions.
const (
	problemsFolder = keyformat.GroupProblems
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
	ProblemTrimmed ProblemKind = "trimmed" // the next entry is gone; the journal has stopped until that is restored or skipped
	ProblemChanged ProblemKind = "changed" // the counter is absent, has another id, or is below the position; it has stopped
	ProblemInvalid ProblemKind = "invalid" // the key or folder is no journal, its name is too long, or its position cannot be parsed
)

// JournalProblem is the reason why a group does not advance in a journal.
type JournalProblem struct {
	Name   string // as in GroupEntry; "" if the scan for journals keeps failing, or the whole group waits
	Kind   ProblemKind
	Reason string
	Err    error // the cause, if it is known; a stored problem has none

	// Entry is the number of an entry that takes long, if earlier entries share its transaction. Otherwise it is 0.
	Entry int64
}

// Stopped reports whether the journal waits for an operator.
func (p JournalProblem) Stopped() bool { return p.Kind == ProblemTrimmed || p.Kind == ProblemChanged }

// Workers returns the number of a group's workers. One that has died counts for up to two thirds of its Takeover. Errors: *Error.
func (c *Client) Workers(ctx context.Context, g Group) (_ int, err error) {
	const op = "workers"
	ctx, o := c.observe(ctx, op, g.Positions)
	defer o.end(&err)
	if err := checkFolder("the prefix of the positions", g.Positions); err != nil {
		return 0, &Error{Op: op, Key: g.Positions, Err: err}
	}
	return c.countByListing(ctx, g.Positions+workersFolder) // the keys are few, and a total could delay their writers
}

func checkJournalName(name string) error {
	if name != "" && !strings.Contains(name, "/") {
		return nil
	}
	return &api.InvalidError{Where: "the name " + shorten(name), Detail: `must be the part of a journal's key after its last "/", such as "{7}"`}
}
