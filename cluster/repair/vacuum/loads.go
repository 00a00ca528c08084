package vacuum

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// loadLookInterval is how often the driver of a standby's vacuum looks for loads while it waits.
	loadLookInterval = 10 * time.Second
	// onTime is how old a standby's data may be before the next load counts as late.
	onTime = time.Minute
)

// loads is what the driver knows about the loads of a standby. A load may repeat a stored response that the vacuum waits for, and so
// keep it for longer, or bring it back. "Standbys" in DESIGN.md has the rules.
type loads struct {
	Seen  standby.Point `json:"seen"`            // the restore point that was loaded at the last look
	Keeps bool          `json:"keeps,omitempty"` // the cluster was at feature.KeptResponses then
	// Until is when the source has dropped the responses from before the vacuum. It is zero until the driver has first asked for them.
	Until time.Time `json:"until,omitzero"`
	// Over says that no load after the last look can have such a response.
	Over bool `json:"over,omitempty"`
	// Repeated says that such a response may outlast stored.Responses, so the driver must ask for all responses again.
	Repeated bool `json:"repeated,omitempty"`
}

// note takes the result of a look.
func (l *loads) note(status *standby.Status, level feature.Level, now time.Time) {
	if status.Applied.Cursor != l.Seen.Cursor || status.Applying.Cursor != "" {
		isLate := now.Sub(l.Seen.Time).Abs() > onTime // data from the future has no known age
		l.Repeated = l.Repeated || isLate || !l.Keeps
	}
	hasPassed := !l.Until.IsZero() && now.After(l.Until) && status.Applied.Time.After(l.Until)
	l.Over = hasPassed || status.State != standby.Following
	l.Seen, l.Keeps = status.Applied, level >= feature.KeptResponses
}

// watchesLoads reports whether the vacuum says anything about the stored responses of a standby's source.
func (s *stored) watchesLoads() bool { return !s.Now && s.Standby != nil && s.Standby.Cursor != "" }

// lookAtLoads brings d.loads up to date. Its error is a sentence for the operator.
func (d *driver) lookAtLoads(ctx context.Context) error {
	if !d.vacuum.watchesLoads() || d.loads.Over {
		return nil
	}
	attempt, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	status, err := d.cfg.Standby(attempt)
	if err != nil {
		return fmt.Errorf(`the standby cannot say what it has loaded (%w); see "ringkv status"`, err)
	}
	before := d.loads
	d.loads.note(&status, d.cfg.Level(), time.Now())
	if d.loads == before {
		return nil
	}
	return d.store(ctx, func(_ *record, s *stored) { s.Loads = d.loads })
}

// sleep waits for a time, and looks at the loads of a standby meanwhile. Nodes may be down, so a look may fail. The next one then takes
// the loads for late.
func (d *driver) sleep(ctx context.Context, left time.Duration) error {
	end := time.Now().Add(left)
	for d.vacuum.watchesLoads() && time.Until(end) > loadLookInterval && routine.Sleep(ctx, loadLookInterval) {
		_ = d.lookAtLoads(ctx)
	}
	if !routine.Sleep(ctx, max(time.Until(end), 0)) {
		return context.Cause(ctx)
	}
	return nil
}

// mustRepeat reports whether a standby may have loaded a response again that the vacuum has taken for gone. It then sets the vacuum back
// to its wait for responses.
func (d *driver) mustRepeat(ctx context.Context) (bool, error) {
	if err := d.lookAtLoads(ctx); err != nil || !d.loads.Repeated {
		return false, err
	}
	restart := func(s *stored) {
		s.Responses, s.WaitEnds, s.Waited = nil, time.Time{}, false
		s.CutPlacement, s.Compacted = 0, nil
	}
	restart(d.vacuum)
	if err := d.store(ctx, func(_ *record, s *stored) { restart(s) }); err != nil {
		return false, err
	}
	d.caller.board.begin(`waiting for "ringkv standby run" to load newer restore points`)
	return true, d.sleep(ctx, loadLookInterval)
}
