package vacuum

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// errRewound is returned when a repair may have restored data that the vacuum had erased.
var errRewound = errors.New("has repaired damaged data meanwhile")

// sealState is what a member knows of the last time that it sealed its change log.
type sealState struct {
	id      uint64 // request.Seal
	rewinds uint64 // worker.Inventory.Rewinds
}

// seal starts a new file of the change log once the indexes are applied, and reports how far the old files reach.
func (r *taskRun) seal(ctx context.Context) (result, error) {
	inv, err := r.untilWorker(ctx, func(w *worker.Worker, inv *worker.Inventory) string {
		waiting := r.behind(w, inv)
		if waiting == "" {
			r.Changes.Seal()
			r.sealed.Store(&sealState{r.Seal, inv.Rewinds})
		}
		return waiting
	})
	return result{Applied: applied(&inv)}, err
}

// sync waits until this node needs no entry up to the indexes any more.
func (r *taskRun) sync(ctx context.Context) error {
	_, err := r.untilWorker(ctx, func(_ *worker.Worker, inv *worker.Inventory) string {
		for _, g := range inv.Replicas {
			if g.Dispensable < r.Indexes[g.Partition] {
				return "waits until all replicas of " + partitionName(g.Partition) + " have stored the cut"
			}
		}
		return ""
	})
	return err
}

// cut deletes the files of both logs that have entries up to the indexes. From then on no repair can go back behind those.
func (r *taskRun) cut(ctx context.Context) (result, error) {
	inv, err := r.untilWorker(ctx, func(w *worker.Worker, _ *worker.Inventory) string {
		if !w.CutLog(r.Indexes) {
			return "waits until all replicas have stored the cut"
		}
		return ""
	})
	switch sealed := r.sealed.Load(); {
	case err != nil:
		return result{}, err
	case sealed == nil || sealed.id != r.Seal:
		return result{Unsealed: true}, nil
	case sealed.rewinds != inv.Rewinds:
		return result{}, errRewound
	}
	if err := r.Changes.DropSealed(); err != nil {
		return result{}, fmt.Errorf("cannot cut its change log: %w", err)
	}
	_, err = r.untilWorker(ctx, func(_ *worker.Worker, inv *worker.Inventory) string {
		if inv.Retiring {
			return "deletes the old segments of its raft log"
		}
		return ""
	})
	return result{}, err
}

// compact removes the versions from the tables that are deleted or overwritten by now.
func (r *taskRun) compact(ctx context.Context) error {
	if err := r.until(ctx, r.formerReplica); err != nil {
		return err
	}
	before, err := r.flushCleanup(ctx)
	if err != nil {
		return err
	}
	if err := r.Tables.Vacuum(ctx, r.report); err != nil {
		return fmt.Errorf("cannot compact its tables: %w", err)
	}
	after, err := r.inventory(ctx)
	if err == nil && after.Rewinds != before.Rewinds {
		return errRewound
	}
	return err
}

// flushCleanup waits for pendingCleanup, and then until the tables have all deletions and the memtables none. The worker goes on
// meanwhile. It returns the inventory from before that sync.
func (r *taskRun) flushCleanup(ctx context.Context) (worker.Inventory, error) {
	var synced func() bool
	before, err := r.untilWorker(ctx, func(w *worker.Worker, inv *worker.Inventory) string {
		waiting := r.pendingCleanup(w, inv)
		if waiting == "" {
			synced = w.StartSync()
		}
		return waiting
	})
	if err != nil {
		return before, err
	}
	_, err = r.untilWorker(ctx, func(*worker.Worker, *worker.Inventory) string {
		if !synced() {
			return "writes its latest changes to its tables"
		}
		return ""
	})
	return before, err
}

// formerReplica returns what compact waits for until the engine has no key of a former replica. The search steps over all tombstones of
// such replicas, so it must not run on the worker's goroutine.
func (r *taskRun) formerReplica() (waiting string, _ error) {
	v := r.View()
	defer v.Close()
	stored, err := layout.Partitions(v)
	if errors.Is(err, engine.ErrCorrupt) {
		return "waits for the repair of damaged data", nil
	}
	if err != nil {
		return "", fmt.Errorf("cannot read its tables: %w", err)
	}
	return r.leftover(stored), nil
}

// pendingCleanup returns what compact waits for: an installation, the deletion of a former replica, or the build of an index.
func (r *taskRun) pendingCleanup(w *worker.Worker, inv *worker.Inventory) string {
	if waiting := r.behind(w, inv); waiting != "" {
		return waiting
	}
	if inv.Indexing {
		return "waits until it has built its indexes"
	}
	return ""
}

func (r *taskRun) report(p badgerdb.VacuumProgress) {
	switch {
	case p.WaitsForViews:
		r.say("waits for the older view of " + r.readers())
	case p.WaitsForFiles:
		r.say("waits until replaced tables are deleted, which " + r.readers() + " may still read")
	default:
		r.say(fmt.Sprintf("is at %d %%", p.Percent))
	}
}

func (r *taskRun) readers() string {
	if names := r.Readers(); len(names) > 0 {
		return strings.Join(names, " or ")
	}
	return "a request, the scrub or a comparison of replicas"
}
