package vacuum

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// metaKey is the key of the record in the metadata group.
const metaKey = "vacuum"

func millis(m command.Millis) time.Duration { return time.Duration(m) * time.Millisecond }

// stored is a vacuum with the checkpoints from which another driver continues.
type stored struct {
	vacuumstatus.Vacuum

	// Responses has, for each partition with stored responses, the expiry time of the last one to wait for. It is nil before they are
	// known, and once Waited is set.
	Responses map[ring.PartitionID]command.Millis `json:"responses,omitempty"`
	Waited    bool                                `json:"waited,omitempty"`
	Loads     loads                               `json:"loads,omitzero"` // only if watchesLoads

	// CutPlacement identifies the placement under which this attempt has cut the logs. It is 0 until then.
	CutPlacement uint64        `json:"cut_placement,omitempty"`
	Compacted    []ring.NodeID `json:"compacted,omitempty"` // the members that have compacted their tables since the cut
}

// attemptID identifies one attempt among those of all vacuums. A driver stores nothing for another attempt than its own.
func (s *stored) attemptID() uint64 { return s.Number<<32 | uint64(s.Attempt) }

func (s *stored) unfinished() bool {
	return s.State == vacuumstatus.Running || s.State == vacuumstatus.Failed
}

// record has, for each of the two forms, the last vacuum and the last completed one, unless a later one covers them. The oldest is first.
type record struct {
	Vacuums []stored `json:"vacuums"`
	// Failures has at most one for each form. It stays while the vacuum is run again, until a completed one covers it, or until Cancel.
	Failures []vacuumstatus.Failure `json:"failures,omitempty"`
}

func decodeRecord(value []byte) (r record, _ error) {
	if err := json.Unmarshal(value, &r); err != nil {
		return record{}, fmt.Errorf("decode the vacuums: %w", err)
	}
	r.addUnnotedFailures()
	return r, nil
}

// encode leaves out the fields that a level does not have yet. That is safe: decodeRecord counts a failed vacuum as a failure, and a new
// driver without Loads treats every load since the start as late.
func (r record) encode(level feature.Level) ([]byte, error) {
	if level < feature.VacuumFailures {
		r = record{Vacuums: slices.Clone(r.Vacuums)}
		for i := range r.Vacuums {
			r.Vacuums[i].Loads = loads{}
		}
	}
	return json.Marshal(r)
}

// running returns the running vacuum of a form, or nil.
func (r record) running(now bool) *stored {
	return r.find(func(s *stored) bool { return s.State == vacuumstatus.Running && s.Now == now })
}

func (r record) find(match func(*stored) bool) *stored {
	for i := range r.Vacuums {
		if match(&r.Vacuums[i]) {
			return &r.Vacuums[i]
		}
	}
	return nil
}

// resumable returns the vacuum that a start of a form resumes, or nil.
func (r record) resumable(now bool) *stored {
	return r.find(func(s *stored) bool { return !now && !s.Now && s.unfinished() })
}

// numberFor returns the number of the vacuum that runs after a start of a form.
func (r record) numberFor(now bool) uint64 {
	if old := r.resumable(now); old != nil {
		return old.Number
	}
	if n := len(r.Vacuums); n > 0 {
		return r.Vacuums[n-1].Number + 1
	}
	return 1
}

// start adds a vacuum, or resumes the unfinished one that waits. It returns the vacuum that runs then.
func (r *record) start(fresh vacuumstatus.Vacuum) (_ vacuumstatus.Vacuum, resumed bool) {
	if old := r.resumable(fresh.Now); old != nil {
		if old.State == vacuumstatus.Failed {
			old.State, old.Attempt = vacuumstatus.Running, old.Attempt+1
			old.Ended, old.Cause = time.Time{}, ""
		}
		return old.Vacuum, true
	}
	fresh.Number = r.numberFor(fresh.Now)
	r.Vacuums = slices.DeleteFunc(r.Vacuums, func(s stored) bool { return s.Now == fresh.Now && s.State != vacuumstatus.Completed })
	r.Vacuums = append(r.Vacuums, stored{Vacuum: fresh})
	return fresh, false
}

// cancel ends the unfinished vacuums and forgets the failures. It reports whether there were any.
func (r *record) cancel(now time.Time) (changed bool) {
	changed = len(r.Failures) > 0
	r.Failures = nil
	for i := range r.Vacuums {
		if s := &r.Vacuums[i]; s.unfinished() {
			*s = stored{Vacuum: s.Vacuum}
			s.State, s.Ended, s.Cause = vacuumstatus.Canceled, now, ""
			changed = true
		}
	}
	return changed
}

// end notes the result of a running vacuum. One that has failed keeps what it has waited for. It must cut the logs again, because the
// cause may have brought older data to a member.
func (r *record) end(s *stored, now time.Time, failure error) {
	s.Ended, s.CutPlacement, s.Compacted = now, 0, nil
	if failure != nil {
		s.State, s.Cause = vacuumstatus.Failed, failure.Error()
		r.noteFailure(s.failure())
		return
	}
	s.State, s.Loads = vacuumstatus.Completed, loads{}
	done := *s
	r.Vacuums = slices.DeleteFunc(r.Vacuums, func(other stored) bool { return other.Number != done.Number && done.Covers(other.Number, other.Now) })
	r.Failures = slices.DeleteFunc(r.Failures, func(f vacuumstatus.Failure) bool { return done.Covers(f.Number, f.Now) })
}

// localRecord returns the record in this node's replica. It is empty if that is unreadable, which health reports by itself.
func (v *Vacuums) localRecord() (r record) {
	if !v.cfg.Member() {
		return r
	}
	view := v.cfg.View()
	defer view.Close()
	item, err := storage.Get(view, ring.MetaPartition, []byte(metaKey))
	if err == nil {
		r, _ = decodeRecord(item.Value)
	}
	return r
}

// change stores what edit makes of the present record, if edit returns true. It calls edit again if another change comes between.
func (v *Vacuums) change(ctx context.Context, edit func(*record) bool) error {
	for {
		r, unchanged, err := v.readRecord(ctx)
		if err != nil || !edit(&r) {
			return err
		}
		value, err := r.encode(v.cfg.Level())
		if err != nil {
			return fmt.Errorf("encode the vacuums: %w", err)
		}
		switch res, err := v.cfg.Store.WriteMeta(ctx, keys.Write{Key: []byte(metaKey), Value: value, Cond: unchanged}); {
		case err != nil, res.Status == command.StatusCreated, res.Status == command.StatusReplaced:
			return err
		case res.Status != command.StatusConditionFailed:
			return fmt.Errorf("store the vacuums: unexpected result %v", res.Status)
		}
	}
}

// readRecord returns the record as it is now, and the condition that it is still so.
func (v *Vacuums) readRecord(ctx context.Context) (r record, unchanged command.Condition, _ error) {
	item, err := v.cfg.Store.GetMeta(ctx, metaKey)
	if errors.Is(err, engine.ErrNotFound) {
		return r, command.Condition{IfNoneMatchAny: true}, nil
	}
	if err != nil {
		return r, unchanged, err
	}
	r, err = decodeRecord(item.Value)
	return r, command.Condition{IfMatch: []command.Version{item.Version}}, err
}
