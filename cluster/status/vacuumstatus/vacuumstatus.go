// Package vacuumstatus describes a vacuum. The cluster stores these types, and its health and the HTTP server read them.
package vacuumstatus

import (
	"errors"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/storage"
)

// ErrRefused is returned instead of starting a vacuum that could not succeed now. The text says why, and what helps.
var ErrRefused = errors.New("the cluster cannot be vacuumed now")

// State is the state of a vacuum. The texts are stored, and the HTTP API has the same ones.
type State string

// The states. Only Running and Failed are unfinished.
const (
	Running   State = "running"
	Failed    State = "failed"
	Canceled  State = "canceled"
	Completed State = "completed"
)

// Vacuum describes one vacuum. api.Vacuum explains the fields.
type Vacuum struct {
	Number  uint64         `json:"number"`
	Attempt uint32         `json:"attempt"`
	Now     bool           `json:"now,omitempty"`
	State   State          `json:"state"`
	Started time.Time      `json:"started"`
	Ended   time.Time      `json:"ended,omitzero"`
	Cause   string         `json:"cause,omitempty"`
	Standby *standby.Point `json:"standby,omitempty"`
	// WaitEnds is when the stored responses are expected to be gone. It only says when to look again: the partitions' clocks decide.
	WaitEnds time.Time `json:"wait_ends,omitzero"`
	Progress string    `json:"-"`
}

// Covers reports whether v erases all that a vacuum with a number and a form would. api.Vacuum.Covers has the same rule.
func (v *Vacuum) Covers(number uint64, now bool) bool { return v.Number >= number && (!v.Now || now) }

// Failure is a vacuum that has failed, or a request for one that was refused.
type Failure struct {
	Number  uint64    `json:"number"` // that the vacuum has, or would have had
	Now     bool      `json:"now,omitempty"`
	Refused bool      `json:"refused,omitempty"`
	Time    time.Time `json:"time"`
	Cause   string    `json:"cause"` // with the remedy
}

// WaitLeft returns for how much longer the vacuum expects to wait for stored responses.
func (v *Vacuum) WaitLeft() time.Duration {
	if v.State != Running || v.WaitEnds.IsZero() {
		return 0
	}
	return min(max(time.Until(v.WaitEnds), 0), time.Duration(storage.IdempotencyTTL)*time.Millisecond)
}
