package api

// Suspension is the answer to PUT /v1/admin/suspension.
type Suspension struct {
	// ID identifies the suspension. A file of an archive that carries it lacks no acknowledged write.
	ID string `json:"id"`
}
