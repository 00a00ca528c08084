// Package indexes stores the definitions of a cluster's field indexes, keeps each node's knowledge of them current, and collects how far
// the nodes are with them. The worker builds the entries, and a Reader reads them.
//
// All definitions are one key of the metadata group, so one conditional write checks the limits of the whole set. A node adopts that key
// when its replica applies it. It reads the key at the leader if it is asked for an index that it does not know, and while its replica is
// behind. It never goes back to an older version. A Registry is safe for concurrent use.
package indexes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// checkInterval is how often a node checks whether its replica is behind, and whether a first build has ended.
	checkInterval = time.Second
	// refreshTimeout ends a read at the leader that the node can do without.
	refreshTimeout = 2 * time.Second
	// startGrace is the time for a node that starts to find the leader. After it, the node goes by its replica even without an answer.
	startGrace = 5 * time.Second
)

// Config is what a Registry needs of its node. All fields are required.
type Config struct {
	Router   *router.Router
	Executor *executor.Executor
	Store    *keys.Store
	View     func() engine.View
	Alive    func(id ring.NodeID) bool // whether some node reaches another one
	Level    func() feature.Level      // of the cluster
	// Behind returns for how long this node's replica of the metadata group has lacked a change that the leader has.
	Behind func() time.Duration
}

// Registry has the definitions of the field indexes.
type Registry struct {
	cfg    Config
	method router.Method[question, report]
	known  atomic.Pointer[fieldindex.Set]
	// trusted says that queries may use known. A node that starts may know indexes that were dropped long ago.
	trusted atomic.Bool

	counting singleflight.Group                    // see Local
	scraped  atomic.Pointer[[]fieldindex.Progress] // what Metrics has last got from the worker
}

// New returns the Registry of a node. It must be called before the transport starts. Run must run once the node is a member.
func New(cfg Config) *Registry {
	r := &Registry{cfg: cfg}
	r.known.Store(new(fieldindex.Set))
	r.method = router.RegisterJSON(cfg.Router, router.NumberIndexes, r.answer)
	return r
}

// Known returns the newest set that this node has heard of.
func (r *Registry) Known() fieldindex.Set { return *r.known.Load() }

// Learn notes a set, unless this node knows a newer one. It does not block.
func (r *Registry) Learn(set fieldindex.Set) {
	for old := r.known.Load(); old.Version < set.Version; old = r.known.Load() {
		r.known.CompareAndSwap(old, &set)
	}
}

// Run keeps this node's knowledge current until ctx ends. While the node leads the metadata group, it also notes the ends of first builds.
func (r *Registry) Run(ctx context.Context) {
	started := time.Now()
	for range routine.Ticks(ctx, checkInterval) {
		if !r.trusted.Load() || r.cfg.Behind() > 0 || r.cfg.Executor.Damaged(ring.MetaPartition) {
			r.refresh(ctx)
		}
		if time.Since(started) >= startGrace {
			r.trusted.Store(true)
		}
		if r.cfg.Router.Leader(ring.MetaPartition) == r.cfg.Router.Self() {
			r.storeReady(ctx)
		}
	}
}

// Current returns the set as it is now, and has this node adopt it. Errors: ErrNotMember, and those of a read.
func (r *Registry) Current(ctx context.Context) (fieldindex.Set, error) {
	if err := r.cfg.Router.CheckMember(); err != nil {
		return fieldindex.Set{}, err
	}
	var set fieldindex.Set
	item, err := r.cfg.Store.GetMeta(ctx, fieldindex.MetaKey)
	switch known := r.Known(); {
	case errors.Is(err, engine.ErrNotFound):
	case err != nil:
		return set, err
	case uint64(item.Version) == known.Version:
		set = known
	default:
		if set, err = fieldindex.DecodeSet(item.Value, uint64(item.Version)); err != nil {
			return set, err
		}
		r.adopt(set)
	}
	r.trusted.Store(true)
	return set, nil
}

func (r *Registry) adopt(set fieldindex.Set) {
	r.cfg.Executor.Do(func(w *worker.Worker) { w.AdoptIndexes(set) })
	r.Learn(set)
}

// refresh returns the set as it is now, or the known one if the leader does not answer soon.
func (r *Registry) refresh(ctx context.Context) fieldindex.Set {
	ctx, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	_, _ = r.Current(ctx) // health reports a metadata group without a leader
	return r.Known()
}

// Find returns the index with a name. It asks the leader unless this node knows one with that name, and with the expected ID if that is
// not 0. Errors: fieldindex.ErrNotFound, and those of Current.
func (r *Registry) Find(ctx context.Context, name string, expected fieldindex.ID) (*fieldindex.Index, error) {
	if err := r.cfg.Router.CheckMember(); err != nil {
		return nil, err
	}
	set := r.Known()
	if !r.trusted.Load() {
		set = r.refresh(ctx)
	}
	if x := set.Named(name); x != nil && (expected == 0 || x.ID == expected) {
		return x, nil
	}
	set, err := r.Current(ctx)
	if x := set.Named(name); x != nil || err != nil {
		return x, err
	}
	return nil, fieldindex.ErrNotFound
}

// WasDropped reports whether an index is gone. It asks the leader. Without an answer, it goes by the set that this node knows.
func (r *Registry) WasDropped(ctx context.Context, x *fieldindex.Index) bool {
	return r.refresh(ctx).WithID(x.ID) == nil
}

// Create adds an index, and reports whether it is new. Errors: fieldindex.ErrExists, *fieldindex.InputError, and those of Current, of
// changeForClient and of a write; router.ErrUnavailable while a running node may still know a dropped index with that name.
func (r *Registry) Create(ctx context.Context, d fieldindex.Definition) (created bool, err error) {
	x, err := fieldindex.New(newID(), d)
	if err != nil {
		return false, err
	}
	return r.changeForClient(ctx, func(set fieldindex.Set) (fieldindex.Set, bool, error) {
		next, changed, err := set.Add(x)
		if changed && set.WasDropped(d.Name) {
			err = r.checkNoticed(ctx, set, d.Name)
		}
		return next, changed, err
	})
}

func newID() fieldindex.ID { return fieldindex.ID(max(rand.Uint64(), 1)) }

// checkNoticed returns an error unless all running nodes have adopted a set. Otherwise one could answer a query for a name by its former
// definition.
func (r *Registry) checkNoticed(ctx context.Context, set fieldindex.Set, name string) error {
	var late []string
	for _, a := range r.askAll(ctx, question{Version: set.Version}) {
		if a.report == nil || a.report.Version < set.Version {
			late = append(late, a.node)
		}
	}
	if len(late) == 0 {
		return nil
	}
	const detail = "%w: an index with the name %s was dropped, and %s may not have noticed yet; try again in a few seconds"
	return fmt.Errorf(detail, router.ErrUnavailable, name, strings.Join(late, ", "))
}

// Drop removes the index with a name, if there is one. Errors: those of Current, of changeForClient and of a write.
func (r *Registry) Drop(ctx context.Context, name string) error {
	_, err := r.changeForClient(ctx, func(set fieldindex.Set) (fieldindex.Set, bool, error) {
		next, changed := set.Drop(name)
		return next, changed, nil
	})
	return err
}

// changeForClient is change for a create or a drop. A restore or a standby would overwrite these, and a switchover would lose them. So it
// returns worker.ErrRestoring or worker.ErrSuspended if a partition refuses clients. It asks one, because this node may have no replica.
func (r *Registry) changeForClient(ctx context.Context, edit func(fieldindex.Set) (fieldindex.Set, bool, error)) (changed bool, _ error) {
	asking, cancel := context.WithTimeout(ctx, refreshTimeout)
	defer cancel()
	_, err := r.cfg.Store.Get(asking, []byte{0}, false)
	if errors.Is(err, worker.ErrRestoring) || errors.Is(err, worker.ErrSuspended) {
		return false, err
	}
	return r.change(ctx, func(set fieldindex.Set) (fieldindex.Set, bool, error) {
		set.Replaced = nil
		return edit(set)
	})
}

// change stores what edit makes of the present set, if that is a change. It calls edit again if another change comes between.
func (r *Registry) change(ctx context.Context, edit func(fieldindex.Set) (fieldindex.Set, bool, error)) (changed bool, _ error) {
	for {
		set, err := r.Current(ctx)
		if err != nil {
			return false, err
		}
		next, changed, err := edit(set)
		if err != nil || !changed {
			return false, err
		}
		if stored, err := r.store(ctx, next); stored || err != nil {
			return stored, err
		}
	}
}

// store writes a changed set, and returns false if the cluster no longer has the version from which it was made.
func (r *Registry) store(ctx context.Context, set fieldindex.Set) (stored bool, _ error) {
	value, err := set.Encode()
	if err != nil {
		return false, err
	}
	cond := command.Condition{IfNoneMatchAny: true}
	if set.Version != 0 {
		cond = command.Condition{IfMatch: []command.Version{command.Version(set.Version)}}
	}
	res, err := r.cfg.Store.WriteMeta(ctx, keys.Write{Key: []byte(fieldindex.MetaKey), Value: value, Cond: cond})
	if err != nil || res.Status == command.StatusConditionFailed {
		return false, err
	}
	set.Version = uint64(res.Version)
	r.adopt(set)
	return true, nil
}
