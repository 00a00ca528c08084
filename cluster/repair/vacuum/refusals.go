package vacuum

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/routine"
)

// refusals are those that this node has yet to store: the last one of each form. The cause of a refusal, such as nodes that are down,
// may also stop the metadata group.
type refusals struct {
	full, now atomic.Pointer[vacuumstatus.Failure]
}

func (q *refusals) ofForm(now bool) *atomic.Pointer[vacuumstatus.Failure] {
	if now {
		return &q.now
	}
	return &q.full
}

// noteRefusal stores a refusal for health. If that takes long, it leaves the work to keepStoringRefusals.
func (v *Vacuums) noteRefusal(ctx context.Context, now bool, cause error) {
	f := vacuumstatus.Failure{Number: v.localRecord().numberFor(now), Now: now, Refused: true, Time: time.Now().UTC(), Cause: cause.Error()}
	v.cfg.Logger.Warn("a vacuum was refused", "now", now, "err", cause)
	ctx, cancel := context.WithTimeout(ctx, refusalTimeout)
	defer cancel()
	if err := v.storeRefusal(ctx, f); err != nil {
		v.unstored.ofForm(now).Store(&f)
	}
}

func (v *Vacuums) storeRefusal(ctx context.Context, f vacuumstatus.Failure) error {
	return v.change(ctx, func(r *record) bool { return r.noteFailure(f) })
}

func (v *Vacuums) keepStoringRefusals(ctx context.Context) {
	for range routine.Ticks(ctx, tickInterval) {
		for _, now := range []bool{false, true} {
			f := v.unstored.ofForm(now).Load()
			if f == nil {
				continue
			}
			attempt, cancel := context.WithTimeout(ctx, storeTimeout)
			if v.storeRefusal(attempt, *f) == nil {
				v.unstored.ofForm(now).CompareAndSwap(f, nil) // a later refusal stays
			}
			cancel()
		}
	}
}
