package client

import (
	"context"
	"time"
)

// definitionInterval is the time between two reads of an active group's definition, apart from those of turns.
const definitionInterval = 3 * time.Second

// followDefinition finishes the group's creation, and then follows its state until it is deleted. The worker's watch runs meanwhile, so
// new entries need no scan once the group is active.
func (w *worker) followDefinition(ctx context.Context) error {
	for reported := time.Now(); ; {
		d, err := w.c.activateGroup(ctx, &w.group, w.memberTTL(), w.report)
		if err != nil {
			return err
		}
		if d.ID == "" { // workers of 0.9.0 may have put a group of their own in its place
			return new(definition).whyNotActive(w.group.Positions)
		}
		pause := maxPause
		switch {
		case w.noteDefinition(d):
			pause, reported = definitionInterval, time.Now()
		case time.Since(reported) >= stallTime:
			reported = time.Now()
			w.report(problemOfAll(d.whyNotActive(w.group.Positions)))
		}
		select {
		case <-time.After(pause):
		case <-w.definitionDue:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// mayHandle reports whether the worker may handle entries under a definition.
func (w *worker) mayHandle(d definition) bool { return d.active() && d.declares(w.effects) }

// noteDefinition lets turns begin only if the worker may handle entries, and reports that. A new version requests a scan, because a
// rollback may have moved any position back.
func (w *worker) noteDefinition(d definition) (handles bool) {
	handles = w.mayHandle(d)
	w.queue.hold(!handles)
	w.mu.Lock()
	defer w.mu.Unlock()
	if handles {
		w.waitsSince = time.Time{}
	} else if w.waitsSince.IsZero() { // it counts as lag, so health warns of an interrupted rollback even if nobody appends
		w.waitsSince = time.Now()
	}
	if handles && d.version != w.scanned {
		w.scanned = d.version
		w.requestScanLocked(true)
	}
	return handles
}
