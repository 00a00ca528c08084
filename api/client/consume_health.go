package client

import (
	"context"
	"encoding/json"
	"log/slog"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

// reportInterval is the longest time between two reports of a group.
const reportInterval = 3 * time.Second

// workerFigures is the value of a worker's key: its report for its own journals.
type workerFigures struct {
	Name string `json:"name"` // of its client
	View string `json:"view"` // the members among which it has divided the journals
	api.GroupReport
}

func decodeFigures(value []byte) (f workerFigures) {
	if json.Unmarshal(value, &f) != nil {
		return workerFigures{}
	}
	return f
}

// phases are ordered by how much is unknown in them.
var phases = []api.GroupPhase{api.GroupCurrent, api.GroupCatchingUp, api.GroupScanning}

// phase returns the worker's view and phase. Unlike figures, it does not walk the queue.
func (w *worker) phase() (string, api.GroupPhase) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.view == "" || w.hasLapsed() || w.journalsWatch.Load() == nil || w.requested.takeover || w.during.takeover {
		return w.view, api.GroupScanning
	}
	return w.view, w.queue.phase()
}

func (w *worker) figures() workerFigures {
	f := workerFigures{Name: w.c.cfg.Name}
	f.View, f.Phase = w.phase()
	f.MaxLagMs, f.Workers = w.group.MaxLag.Milliseconds(), 1
	w.mu.Lock()
	defer w.mu.Unlock()
	var oldest time.Time
	oldest, f.Failing, f.Stopped = w.queue.figures()
	for _, since := range [...]time.Time{oldest, w.requested.since, w.during.since, w.waitsSince} {
		if !since.IsZero() {
			f.LagMs = max(f.LagMs, time.Since(since).Milliseconds())
		}
	}
	return f
}

// withOthers adds the figures of the other workers to those of this one. It reports whether this one reports for the group: that is the
// one with the lowest ID among those with a MaxLag, which workers of 0.9.0 may lack.
func (w *worker) withOthers(own workerFigures) (_ api.GroupReport, reports bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	sum := own.GroupReport
	if own.View != w.view { // the members have just changed
		sum.Phase = api.GroupScanning
	}
	for id, other := range w.others {
		if other.MaxLagMs != 0 && id < w.members.self {
			return sum, false
		}
		if other != (workerFigures{}) && other.View != own.View { // it may have journals that its figures leave out, or may have died
			other.Phase = api.GroupScanning
		}
		sum.Phase = phases[max(slices.Index(phases, sum.Phase), slices.Index(phases, other.Phase))]
		sum.LagMs = max(sum.LagMs, other.LagMs)
		sum.Workers++
		sum.Failing += other.Failing
		sum.Stopped += other.Stopped
	}
	return sum, true
}

// reportStart makes the group known before the first entry is handled, which may kill the program. It lowers no figure.
func (w *worker) reportStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, reportInterval)
	defer cancel()
	w.sendReport(ctx, w.figures().GroupReport)
}

// reportForGroup reports until ctx ends, whenever that is this worker's task.
func (w *worker) reportForGroup(ctx context.Context) error {
	pace := w.newPacer()
	for pace.tick(ctx) {
		var own workerFigures
		own.View, own.Phase = w.phase()
		if sum, reports := w.withOthers(own); !reports || !w.watches() || !pace.due(own.View+string(sum.Phase)) {
			continue
		}
		if sum, reports := w.withOthers(w.figures()); reports {
			w.sendReport(ctx, sum)
		}
	}
	return ctx.Err()
}

// sendReport ends no worker: health notices that reports are missing.
func (w *worker) sendReport(ctx context.Context, report api.GroupReport) {
	if err := w.c.reportGroup(ctx, w.group.Positions, report); err != nil && !mayPass(err) && ctx.Err() == nil {
		w.reportRefused.Do(func() {
			slog.Warn("ringkv: the cluster takes no report of a consumer group, so health does not monitor it; the worker goes on",
				"group", w.group.Positions, "error", err)
		})
	}
}

// pacer makes a write due at each interval, and when the view or the phase changes. So the figures are exact again soon after a
// takeover, and a deploy raises no warning.
type pacer struct {
	interval time.Duration
	last     time.Time
	said     string
}

func (w *worker) newPacer() *pacer {
	return &pacer{interval: min(w.memberTTL()/3, reportInterval)}
}

// tick waits for the next look at what the write would say. It reports false if ctx has ended.
func (p *pacer) tick(ctx context.Context) bool {
	return routine.Sleep(ctx, p.interval/12)
}

// due reports whether to write now.
func (p *pacer) due(says string) bool {
	if says == p.said && time.Since(p.last) < p.interval {
		return false
	}
	p.last, p.said = time.Now(), says
	return true
}
