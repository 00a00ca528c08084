package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/ringkv/ringkv/cluster/internal/keys"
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

// StandbyNotes is what every node can tell of a standby without asking another one. Only health and metrics depend on it. The
// partitions say whether the cluster is a standby. If it is none, the notes are left over, and mean nothing.
type StandbyNotes struct {
	Time    time.Time     // of the last complete restore point; zero during the first load
	Keys    uint64        // during the first load: about how many it brings
	MaxLag  time.Duration // beyond which the cluster warns
	Problem string        // what keeps failing in the follower
}

// storedNotes is the value of a key. Each key has other fields.
type storedNotes struct {
	Time    time.Time `json:"time,omitzero"`
	Keys    uint64    `json:"keys,omitempty"`
	MaxLag  int64     `json:"max_lag_ms,omitempty"`
	Problem string    `json:"problem,omitempty"`
}

// Report stores what a follower says of its work, until the next report. Errors: ErrUpgradePending, and those of a write.
func (s *Standby) Report(ctx context.Context, maxLag time.Duration, problem string) error {
	if _, err := s.partitions(ctx); err != nil {
		return err
	}
	return s.note(ctx, reportNote, storedNotes{MaxLag: maxLag.Milliseconds(), Problem: problem})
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
	var n storedNotes
	if s.r.cfg.Member() {
		v := s.r.cfg.View()
		defer v.Close()
		for _, key := range [...]string{dataNote, reportNote} {
			if it, err := storage.Get(v, ring.MetaPartition, []byte(key)); err == nil {
				_ = json.Unmarshal(it.Value, &n)
			}
		}
	}
	maxLag := cmp.Or(time.Duration(n.MaxLag)*time.Millisecond, defaultStandbyLag)
	return StandbyNotes{Time: n.Time, Keys: n.Keys, MaxLag: maxLag, Problem: n.Problem}
}
