// Package standby has the types and errors with which the HTTP server asks a node about its standby. The rules are in
// cluster/requests/consistentcut/DESIGN.md, and cluster/backup/backups carries them out.
package standby

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

var (
	// ErrConflict is returned for a request that does not suit the state of a standby or of a switchover. The text says what that is.
	ErrConflict = errors.New("conflict")
	// ErrCountsDiffer is returned for a promotion if the standby has other counts than its restore point. Nothing was done.
	ErrCountsDiffer = errors.New("the standby differs from its restore point")
	// ErrNewerSource is returned for a step from a cluster with a higher feature level. Nothing was done.
	ErrNewerSource = errors.New("the source has a higher feature level than the standby")
)

// MaxSuccessorBytes limits Switchover.Successor.
const MaxSuccessorBytes = command.MaxSuccessorBytes

// MaxClockSkew is how far a restore point may lie in the future without a warning.
const MaxClockSkew = 5 * time.Second

// Health tells the causes of a follower's problems apart by these texts. So they must not change.
const (
	SourceSuspended = "its source is suspended" // begins the problem
	CountsDiffer    = " but the source had "    // stands between the standby's counts and the source's
)

// SalvageAdvice is the way out for a standby that has a half-loaded restore point, and has lost its archive.
const SalvageAdvice = `If the archive is lost for good, stop the standby's nodes, save their keys with "ringkv salvage", and restore that file ` +
	`into a new cluster. Transactions between the two restore points may be torn, so check the data before clients use it`

// State says whether a cluster is a standby. The HTTP API has the same texts.
type State string

// The states.
const (
	None      State = "none"
	Following State = "following"
	Promoting State = "promoting" // sealed, and some partition is not finished
	Promoted  State = "promoted"
	Undoing   State = "undoing"
)

// Point is a restore point of the source. The zero Point names none.
type Point struct {
	Cursor string
	Time   time.Time // not before 1970
}

// Status describes a standby.
type Status struct {
	State             State
	Applied, Applying Point
	Counts            *Counts // nil if the keys were not counted
	FirstVersion      uint64  // 0 until the seal
}

// Counts counts the keys of a standby.
type Counts struct {
	Keys, Bytes uint64
	Exact       bool // no step was under way meanwhile
}

// Promotion is a request to promote a standby. The first group of fields describes its last restore point.
type Promotion struct {
	At             string // the cursor
	Keys, Bytes    uint64
	HighestVersion uint64
	Created        time.Time
	Tokens         []backupfile.Token

	Force  bool // the counts may differ
	DryRun bool
	// RefuseTokens, if set, is the error for a promotion that has Tokens. Nothing is done then.
	RefuseTokens error
}

// Switchover is the state of a switchover at its source.
type Switchover struct {
	Suspension string // the ID; "" if partition 0 is not suspended
	Successor  string // the ID of the cluster that takes over; "" if none is recorded
}
