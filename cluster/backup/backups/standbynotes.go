package backups

import (
	"context"
	"encoding/json"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// The keys of a standby's notes in the metadata group. Each has one kind of writer, so a late write cannot undo that of another.
const (
	dataNote   = "standby/data"
	reportNote = "standby/report"
)

const (
	// defaultStandbyLag is the MaxLag of a standby whose follower has reported none.
	defaultStandbyLag = time.Minute
	// noteTime is how long a step or a promotion waits for the metadata group to store a note.
	noteTime = 2 * time.Second
)

// StandbyNotes is what every node can tell of a standby without asking another one. Only its age, health and metrics depend on it. The
// partitions say whether the cluster is a standby. If it is none, the notes are left over, and mean nothing. Each key stores other fields.
type StandbyNotes struct {
	Time     time.Time     `json:"time,omitzero"`        // of the last complete restore point; zero during the first load
	Ahead    time.Duration `json:"ahead_ns,omitempty"`   // how far Time lay in the future when it was loaded
	Keys     uint64        `json:"keys,omitempty"`       // during the first load: about how many it brings
	MaxLagMs int64         `json:"max_lag_ms,omitempty"` // beyond which the cluster warns
	Problem  string        `json:"problem,omitempty"`    // what keeps failing in the follower
}

// Age returns the age of a restore point. Its time is by the archiver's clock, so one from the future counts from its load.
func (n StandbyNotes) Age(at time.Time) time.Duration { return max(time.Since(at)+n.Ahead, 0) }

// Report stores what a follower says of its work, until the next report. Errors: those of a write.
func (s *Standby) Report(ctx context.Context, maxLag time.Duration, problem string) error {
	if _, err := s.r.partitions(); err != nil {
		return err
	}
	return s.note(ctx, reportNote, StandbyNotes{MaxLagMs: maxLag.Milliseconds(), Problem: problem})
}

func (s *Standby) note(ctx context.Context, key string, n any) error {
	value, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return s.r.cluster.writeMeta(ctx, keys.Write{Key: []byte(key), Value: value})
}

// noteOrLog is note for work that must go on without it. A lost note makes the data look older than it is.
func (s *Standby) noteOrLog(ctx context.Context, key string, n any) {
	ctx, cancel := context.WithTimeout(ctx, noteTime)
	defer cancel()
	if err := s.note(ctx, key, n); err != nil {
		s.r.cfg.Logger.Warn("the state of the standby was not stored for health", "key", key, "error", err)
	}
}

// Notes returns the notes in this node's replica. It leaves out those that are unreadable, which health reports by itself.
func (s *Standby) Notes() StandbyNotes {
	n := StandbyNotes{MaxLagMs: defaultStandbyLag.Milliseconds()}
	if s.r.cfg.Member() {
		v := s.r.cfg.View()
		defer v.Close()
		for _, key := range [...]string{dataNote, reportNote} {
			if it, err := storage.Get(v, ring.MetaPartition, []byte(key)); err == nil {
				_ = json.Unmarshal(it.Value, &n)
			}
		}
	}
	return n
}
