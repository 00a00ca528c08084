package client

import (
	"cmp"
	"context"
	"encoding/json"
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
	// Concurrency is the number of journals that one worker handles at a time. The default is 16.
	Concurrency int
	// Takeover is the time within which other workers take the journals of one that has died. The default is 15s, the minimum 1s.
	Takeover time.Duration
	// OnProblem is called after each failure of the function. A stopped journal, and a key that is no journal, are reported when the worker
	// finds them, and again at each scan. Calls do not overlap. The default writes a warning to the default logger of log/slog.
	OnProblem func(JournalProblem)
}

// The folders below Group.Positions.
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

// ID identifies the entry, as in "ledger/{7}@42.311". A receiver outside the cluster can drop duplicates by it. The number alone does not
// suffice, because a restore uses the numbers of lost entries again.
func (e GroupEntry) ID() string { return e.Journal + "@" + e.Position.String() }

// ProblemKind says why a group does not advance in a journal.
type ProblemKind string

// The kinds of problems.
const (
	ProblemFailing ProblemKind = "failing" // the next entry has failed, and is retried
	ProblemTrimmed ProblemKind = "trimmed" // the next entry is gone; the journal has stopped
	ProblemChanged ProblemKind = "changed" // the journal no longer has the position; it has stopped
	ProblemInvalid ProblemKind = "invalid" // the key or folder is no journal, or its position cannot be parsed
)

// JournalProblem is the reason why a group does not advance in a journal.
type JournalProblem struct {
	Name   string // as in GroupEntry
	Kind   ProblemKind
	Reason string
	Err    error // the cause, if this worker has just met it; otherwise nil
}

// Stopped reports whether the journal waits for Resume.
func (p JournalProblem) Stopped() bool { return p.Kind == ProblemTrimmed || p.Kind == ProblemChanged }

// storedProblem is the value of a key in problemsFolder. It counts only while the stored position is still Position.
type storedProblem struct {
	Kind     ProblemKind `json:"kind"`
	Position string      `json:"position"`
	Reason   string      `json:"reason"`
}

// groupState is what a group has stored about one journal.
type groupState struct {
	position []byte      // the text form; nil if there is none
	version  api.Version // of the position; 0 if there is none, or if it is unknown
	problem  []byte      // a storedProblem, perhaps of an earlier position; nil if there is none
}

// newGroupState takes the two items of a journal. One that is absent is zero.
func newGroupState(position, problem Item) groupState {
	state := groupState{version: position.Version, problem: problem.Value}
	if position.Version != 0 {
		state.position = append([]byte{}, position.Value...)
	}
	return state
}

// readStatus reads a journal's counter, and what the group has stored about it, in no particular order. Errors: *Error.
func (c *Client) readStatus(ctx context.Context, g *Group, name string) (JournalStatus, error) {
	results, err := c.GetMany(ctx, []string{g.Journals + name, g.Positions + name, g.Positions + problemsFolder + name})
	if err != nil {
		return JournalStatus{}, err
	}
	return c.journalStatus(g, name, results[0].Item, newGroupState(results[1].Item, results[2].Item)), nil
}

// decode returns the position, nil if there is none, and the problem at that position, nil if there is none.
func (s groupState) decode(name string) (*JournalPosition, *JournalProblem) {
	if s.position == nil {
		return nil, nil
	}
	position, err := ParseJournalPosition(string(s.position))
	if err != nil {
		return nil, invalidJournal(name, fmt.Errorf("the stored %w", err))
	}
	var stored storedProblem
	if json.Unmarshal(s.problem, &stored) != nil || stored.Position != string(s.position) {
		return &position, nil
	}
	return &position, &JournalProblem{Name: name, Kind: stored.Kind, Reason: stored.Reason}
}

// ifUnmoved adds to t the condition that the position under key is still that of s.
func (s groupState) ifUnmoved(t *Txn, key string) *Txn {
	if s.position == nil {
		return t.IfAbsent(key)
	}
	return t.IfValue(key, s.position)
}

func invalidJournal(name string, cause error) *JournalProblem {
	return &JournalProblem{Name: name, Kind: ProblemInvalid, Reason: cause.Error(), Err: cause}
}

// Resume sets a group's position in a journal, and clears its problem. Running workers continue after that position. journal comes from
// Journals or JournalStatus. Entries between the two positions are skipped, or handled again, so this is a decision for an operator.
//
// Errors: *Error; ErrConditionFailed if the position has moved since the status was read.
func (c *Client) Resume(ctx context.Context, g Group, journal JournalStatus, after JournalPosition) (err error) {
	const op = "resume"
	key := g.Journals + journal.Name
	ctx, o := c.observe(ctx, op, key)
	defer o.end(&err)
	r := journalReader{c: c, op: op, key: key, at: after}
	if err := cmp.Or(g.check(), checkJournalName(journal.Name), r.check()); err != nil {
		return &Error{Op: op, Key: key, Outcome: api.Aborted, Err: err}
	}
	t := journal.stored.ifUnmoved(NewTxn(ExactlyOnce()), g.Positions+journal.Name).
		Put(g.Positions+journal.Name, []byte(after.String())).
		Delete(g.Positions+problemsFolder+journal.Name).
		Put(g.Positions+resumedFolder+journal.Name, nil, TTL(time.Minute)) // only its event matters
	_, err = c.transact(ctx, op, t)
	return err
}

func checkJournalName(name string) error {
	if name != "" && !strings.Contains(name, "/") {
		return nil
	}
	return &api.InvalidError{Where: "the name " + shorten(name), Detail: `must be the part of a journal's key after its last "/", such as "{7}"`}
}
