package api

// Suspension is the answer to PUT /v1/admin/suspension.
type Suspension struct {
	// ID identifies the suspension. A file of an archive that carries it lacks no acknowledged write.
	ID string `json:"id"`
}

// Switchover is the state of a switchover at its source, and the body of PUT /v1/admin/switchover.
type Switchover struct {
	// Suspension is the ID of the source's suspension, "" if it is not suspended.
	Suspension string `json:"suspension,omitempty"`
	// Successor is the ID of the only cluster that may take over. Once it is recorded, the source resumes only by force.
	Successor string `json:"successor,omitempty"`
}
