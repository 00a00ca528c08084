package api

import "time"

// HealthState tells how bad something is.
type HealthState string

// The states of the cluster, of a problem and of a check.
const (
	HealthOK      HealthState = "ok"
	HealthWarning HealthState = "warning" // clients are not affected yet, or little
	HealthOutage  HealthState = "outage"  // requests fail
)

// Health is the body of GET /v1/cluster/health. Its sentences are for people and may change; codes do not.
type Health struct {
	State    HealthState     `json:"state"`
	Summary  string          `json:"summary"`          // answers "is anything wrong?"
	Effect   string          `json:"effect,omitempty"` // on clients
	Problems []HealthProblem `json:"problems"`         // the worst first
	Checks   []HealthCheck   `json:"checks"`

	ConsumerGroups []MonitoredGroup `json:"consumer_groups,omitempty"` // by their positions
}

// HealthProblem is something that somebody should do something about.
type HealthProblem struct {
	Code    string       `json:"code"`
	State   HealthState  `json:"state"`
	Subject string       `json:"subject,omitempty"` // name of the node that it is about, if it is about one
	Since   time.Time    `json:"since"`
	Summary string       `json:"summary"`
	Effect  string       `json:"effect"`
	Steps   []HealthStep `json:"steps"` // what to do, in order
}

// HealthStep is something to do about a problem.
type HealthStep struct {
	Text string `json:"text"`
	// Action is the command of ringkv that does it, without "ringkv": "remove n3", "drain n3", "drain n3 --undo". "" if there is none.
	Action string `json:"action,omitempty"`
}

// HealthCheck is the result of one kind of check, in a few words.
type HealthCheck struct {
	Code    string      `json:"code"`
	State   HealthState `json:"state"`
	Summary string      `json:"summary"`
}

// MonitoredGroup is the last GroupReport of a consumer group.
type MonitoredGroup struct {
	Positions    string `json:"positions,omitempty"`
	PositionsB64 string `json:"positions_b64,omitempty"` // in place of Positions if that is no UTF-8
	LagMs        int64  `json:"lag_ms"`                  // includes the time since the report
	MaxLagMs     int64  `json:"max_lag_ms"`
	Workers      int    `json:"workers"` // 0 if reports have ceased
	Failing      int    `json:"failing"`
	Stopped      int    `json:"stopped"`
}
