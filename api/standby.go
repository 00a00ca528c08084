package api

import (
	"encoding/json"
	"time"
)

// MaxStandbyCursorBytes limits the cursor of a StandbyPoint.
const MaxStandbyCursorBytes = 256

// StandbyState says whether a cluster is a standby.
type StandbyState string

// The states, in the order in which a standby goes through them.
const (
	StandbyNone      StandbyState = "none"      // the cluster is no standby, and was not promoted
	StandbyFollowing StandbyState = "following" // it takes steps
	StandbyPromoting StandbyState = "promoting" // a promotion has begun, and can only be finished
	StandbyPromoted  StandbyState = "promoted"  // it serves clients
	StandbyUndoing   StandbyState = "undoing"   // it was given up, and still has some of its keys
)

// StandbyPoint is a restore point of the archive that a standby follows.
type StandbyPoint struct {
	Cursor string    `json:"cursor"` // nodes only compare it
	Time   time.Time `json:"time"`   // stored in whole milliseconds
}

// Standby describes a standby cluster.
type Standby struct {
	State StandbyState `json:"state"`
	// Applied is the last restore point that was loaded completely. It is nil until the first step is complete.
	Applied *StandbyPoint `json:"applied,omitempty"`
	// Applying is the restore point of a step that has begun. The cluster takes no other step, and no promotion, until it is complete.
	Applying *StandbyPoint `json:"applying,omitempty"`
	// AgeMs is the time since Applied by the node's clock, and at least the time since it was loaded. It is 0 after the promotion.
	AgeMs int64 `json:"age_ms,omitempty"`
	// Counts is nil in the response to a step or a promotion, in a brief response, and if the state is none or promoted.
	Counts *StandbyCounts `json:"counts,omitempty"`
	// FirstVersion is set once a promotion has begun. Versions and fencing tokens of the source are lower, and new ones are not.
	FirstVersion Version `json:"first_version,omitempty"`
}

// StandbyCounts counts the keys of a standby.
type StandbyCounts struct {
	Keys  uint64 `json:"keys"`
	Bytes uint64 `json:"bytes"` // of keys and values
	// Exact says that no step was under way during the count, so these are the counts of Standby.Applied.
	Exact bool `json:"exact"`
}

// StandbyStep takes a standby from one restore point to a later one.
type StandbyStep struct {
	From string // the cursor of Standby.Applied; "" for the first step
	To   StandbyPoint
}

// StandbyReport is what the process that loads a standby says of its work.
type StandbyReport struct {
	MaxLagMs int64 `json:"max_lag_ms"` // the cluster warns if its data is older
	// Problem says what keeps failing, in up to 256 bytes of printable characters. Everybody who may read health sees it.
	Problem string `json:"problem,omitempty"`
}

// Promotion is what a backup of the standby's last restore point has in its header and its manifest.
type Promotion struct {
	Keys           uint64           `json:"keys"`
	Bytes          uint64           `json:"bytes"`           // of keys and values
	HighestVersion uint64           `json:"highest_version"` // the node takes that of the last step if it is higher
	Created        time.Time        `json:"created"`
	Tokens         []PromotionToken `json:"tokens,omitempty"`

	Force  bool `json:"force,omitempty"`   // promote even if the standby has other counts than Keys and Bytes
	DryRun bool `json:"dry_run,omitempty"` // make all checks, and change nothing
}

// PromotionToken is an access token as the manifest of a backup has it.
type PromotionToken struct {
	Hash   string          `json:"hash"`
	Rights json.RawMessage `json:"rights"`
	TTL    int64           `json:"ttl_ms,omitempty"` // milliseconds left; 0 if it does not expire
}
