// Package vacuum erases deleted data from the files of all members. DESIGN.md has the steps, and why they are enough.
//
// The metadata group stores each vacuum. Its leader is the driver: it gives the members one task after the other, and stores how far it
// is. A member runs a task only while the driver keeps asking for it. The package handles no key and no value: it waits for the state
// machines, and then has each store of files drop what it no longer needs.
package vacuum

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// startPatience is how long an obstacle may last before Start refuses. A client waits meanwhile.
	startPatience = 2 * time.Second
	// refusalTimeout is how long a client that is refused waits until that is stored.
	refusalTimeout = time.Second
	// progressTimeout is how long List waits for the driver.
	progressTimeout = 3 * time.Second
)

// Config is what Vacuums needs of its node. All fields are required.
type Config struct {
	Context context.Context // ends when the node stops
	Go      func(func())    // runs a goroutine that the node waits for before it closes its storage
	Logger  *slog.Logger

	Router   *router.Router
	Executor *executor.Executor
	Store    *keys.Store
	Member   func() bool
	Level    func() feature.Level      // of the cluster
	Alive    func(id ring.NodeID) bool // whether some node reaches another one
	Archives func() []backups.Archive
	Standby  func(context.Context) (standby.Status, error)

	DataDir   string
	DiskUsage func() worker.DiskUsage
	View      func() engine.View
	Tables    *badgerdb.Engine
	Changes   *changelog.Log
	// Readers names the kinds of work that keep a view of the engine open now, such as "a backup".
	Readers func() []string
}

// Vacuums is a node's part in the vacuums of its cluster. It is safe for concurrent use.
type Vacuums struct {
	cfg    Config
	member *member

	taskMethod     router.Method[request, answer]
	progressMethod router.Method[struct{}, progress]
	driver         atomic.Pointer[driver] // nil unless this node drives a vacuum
	unstored       refusals
}

// New returns the Vacuums of a node. It must be called before the transport starts. Run must run once the node is a member.
func New(cfg Config) *Vacuums {
	v := &Vacuums{cfg: cfg}
	v.member = &member{Config: &v.cfg}
	v.taskMethod = router.RegisterJSON(cfg.Router, router.NumberVacuumTask, v.member.answer)
	v.progressMethod = router.RegisterJSON(cfg.Router, router.NumberVacuumProgress, v.answerProgress)
	return v
}

// Start starts a vacuum, and returns once that is stored. With now it skips the wait for stored responses and transaction records, and
// replaces an unfinished vacuum of that form. Without now it resumes an unfinished one instead, which keeps its start.
//
// Errors: ErrRefused, which Failures shows too; router.ErrNotMember, and those of a write.
func (v *Vacuums) Start(ctx context.Context, now bool) (_ vacuumstatus.Vacuum, resumed bool, err error) {
	started := time.Now().UTC()
	if err := v.cfg.Router.CheckMember(); err != nil {
		return vacuumstatus.Vacuum{}, false, err
	}
	if !now && v.localRecord().running(false) != nil { // a node may be down while a vacuum waits, so ask only the metadata group
		r, _, err := v.readRecord(ctx)
		if err != nil {
			return vacuumstatus.Vacuum{}, false, err
		}
		if s := r.running(false); s != nil {
			return s.Vacuum, true, nil
		}
	}
	isStandby, err := v.checkStart(ctx)
	if err != nil {
		if !errors.Is(ctx.Err(), context.Canceled) { // otherwise the client has left, and nothing is known to be wrong
			v.noteRefusal(ctx, now, err)
		}
		return vacuumstatus.Vacuum{}, false, fmt.Errorf("%w: %s", vacuumstatus.ErrRefused, err.Error())
	}
	fresh := vacuumstatus.Vacuum{Attempt: 1, Now: now, Started: started, State: vacuumstatus.Running}
	// The question for the restore point is a log entry, which would put the cut after the cursors of an idle partition. So only a standby
	// is asked, because it has no watchers.
	if isStandby {
		if fresh.Standby, err = v.loadedPoint(ctx); err != nil {
			return vacuumstatus.Vacuum{}, false, err
		}
	}
	var result vacuumstatus.Vacuum
	err = v.change(ctx, func(r *record) bool {
		result, resumed = r.start(fresh)
		return true
	})
	return result, resumed, err
}

// checkStart tells the operator at once what would fail the vacuum a day later.
func (v *Vacuums) checkStart(ctx context.Context) (isStandby bool, _ error) {
	found, err := v.newCaller(v.cfg.Router.State(), startPatience).checkAll(ctx)
	if err == nil {
		err = checkArchives(v.cfg.Archives())
	}
	return found.Standby, err
}

// loadedPoint returns the last restore point that a standby has loaded completely. It returns nil if the cluster is no standby.
func (v *Vacuums) loadedPoint(ctx context.Context) (*standby.Point, error) {
	status, err := v.cfg.Standby(ctx)
	if errors.Is(err, router.ErrUnknownOutcome) { // the question changes nothing
		err = fmt.Errorf("%w: %s", router.ErrUnavailable, err.Error())
	}
	if err != nil || status.State != standby.Following {
		return nil, err
	}
	return &status.Applied, nil
}

// Cancel gives up the unfinished vacuums, and empties Failures. The members stop within seconds, and what they have erased stays erased.
// Errors: router.ErrNotMember, and those of a write.
func (v *Vacuums) Cancel(ctx context.Context) error {
	if v.cfg.Router.State() == nil {
		return router.ErrNotMember
	}
	return v.change(ctx, func(r *record) bool { return r.cancel(time.Now().UTC()) })
}

// Known returns the vacuums in this node's replica of the metadata group, the oldest first. Their Progress is not set.
func (v *Vacuums) Known() (all []vacuumstatus.Vacuum) {
	for _, s := range v.localRecord().Vacuums {
		all = append(all, s.Vacuum)
	}
	return all
}

// List is Known with the progress. Errors: router.ErrNotMember; router.ErrUnavailable if a vacuum has work to do and no driver answers.
func (v *Vacuums) List(ctx context.Context) ([]vacuumstatus.Vacuum, error) {
	if !v.cfg.Member() || v.cfg.Router.State() == nil {
		return nil, router.ErrNotMember
	}
	all := v.Known()
	if !slices.ContainsFunc(all, func(x vacuumstatus.Vacuum) bool { return x.State == vacuumstatus.Running && x.WaitLeft() == 0 }) {
		return all, nil
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	p, err := router.Call(ctx, v.cfg.Router, &v.progressMethod, ring.MetaPartition, router.Options{Repeatable: true}, struct{}{})
	if err != nil {
		return nil, fmt.Errorf("%w: the leader of the metadata group, which runs the vacuum, does not answer%s",
			router.ErrUnavailable, v.whoIsDown())
	}
	for i := range all {
		if all[i].Number == p.Number && all[i].State == vacuumstatus.Running {
			all[i].Progress = p.Text
		}
	}
	return all, nil
}

// whoIsDown returns the end of a sentence that names the members that are down, or "".
func (v *Vacuums) whoIsDown() (text string) {
	for _, n := range v.cfg.Router.State().Present() {
		if !v.cfg.Alive(n.ID) {
			text += "; " + n.Name + " is down"
		}
	}
	return text
}

// Metrics returns the starts of the last completed vacuums, and whether one has failed.
func (v *Vacuums) Metrics() []metric.Sample {
	r := v.localRecord()
	var full, either int64
	for _, x := range r.Vacuums {
		if x.State == vacuumstatus.Completed {
			either = max(either, x.Started.Unix())
		}
		if x.State == vacuumstatus.Completed && !x.Now {
			full = x.Started.Unix()
		}
	}
	sample := func(form string, start int64) metric.Sample {
		return metric.Gauge("ringkv_vacuum_last_start_seconds", start,
			"Start of the last completed vacuum in Unix time; 0 before the first. full: without --now; any: with or without it.", "form", form)
	}
	failed := metric.Flag("ringkv_vacuum_failed", len(r.Failures) > 0, "1 from a failed or refused vacuum until one succeeds in its place.")
	return []metric.Sample{sample("full", full), sample("any", either), failed}
}
