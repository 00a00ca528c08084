package api

import "time"

// PathVacuum lists the vacuums. POST starts or resumes one, and DELETE cancels the unfinished ones.
const PathVacuum = "/v1/admin/vacuum"

// VacuumRequest is the body of POST /v1/admin/vacuum. An empty body is the zero value.
type VacuumRequest struct {
	// Now skips the wait for stored responses and transaction records, which may then keep deleted data. Each such request starts a new
	// vacuum. Without Now, the request resumes the vacuum that runs or has failed, if there is one.
	Now bool `json:"now,omitempty"`
}

// VacuumState is the state of a vacuum.
type VacuumState string

// The states.
const (
	VacuumRunning   VacuumState = "running"
	VacuumFailed    VacuumState = "failed" // nothing retries it
	VacuumCanceled  VacuumState = "canceled"
	VacuumCompleted VacuumState = "completed"
)

// Vacuum describes a vacuum. Once it is completed, no member's data directory has what was deleted, overwritten or expired before Started.
type Vacuum struct {
	Number  uint64      `json:"number"`  // later vacuums have higher ones
	Attempt uint32      `json:"attempt"` // 1, and one more each time that it is resumed after a failure
	Now     bool        `json:"now"`     // see VacuumRequest
	State   VacuumState `json:"state"`
	Started time.Time   `json:"started"`
	Ended   time.Time   `json:"ended,omitzero"`
	// Resumed is set only in the response to a POST that has found this vacuum unfinished. Started is then before that request.
	Resumed bool `json:"resumed,omitempty"`

	// WaitLeftMs is about how much longer it waits for stored responses to expire.
	WaitLeftMs int64  `json:"wait_left_ms,omitempty"`
	Progress   string `json:"progress,omitempty"` // what it does now, for people
	Cause      string `json:"cause,omitempty"`    // why it has failed, and what helps

	// Standby says that the cluster was a standby at the start. The vacuum then erases what the source had deleted up to RestorePoint,
	// which is nil if the first load was not complete.
	Standby      bool          `json:"standby,omitempty"`
	RestorePoint *StandbyPoint `json:"restore_point,omitempty"`
}

// Covers reports whether v is completed, and has erased all that other would. A client that has started other can stop waiting then.
func (v *Vacuum) Covers(other *Vacuum) bool {
	return v.State == VacuumCompleted && v.Number >= other.Number && (!v.Now || other.Now)
}

// VacuumList is the body of GET /v1/admin/vacuum.
type VacuumList struct {
	// Vacuums has the last vacuum and the last completed one, both with Now and without, unless a later one covers them. The oldest is first.
	Vacuums []Vacuum `json:"vacuums"`
}
