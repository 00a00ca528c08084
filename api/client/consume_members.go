package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// groupMembers divides the journals among the workers of a group by rendezvous hashing. A worker always counts itself, even if its key has
// expired: two workers at one journal cost only time.
type groupMembers struct {
	self   string
	others atomic.Pointer[[]string] // nil until the first state of the watch
}

// owns reports whether the journal is this worker's. Before the other workers are known, none is.
func (m *groupMembers) owns(name string) bool {
	others := m.others.Load()
	if others == nil {
		return false
	}
	if len(*others) == 0 {
		return true
	}
	own := rendezvousScore(m.self, name)
	return !slices.ContainsFunc(*others, func(other string) bool {
		score := rendezvousScore(other, name)
		return bytes.Compare(score[:], own[:]) > 0
	})
}

// rendezvousScore is highest for the worker that owns the journal. The Python client computes the same.
func rendezvousScore(worker, name string) [sha256.Size]byte {
	return sha256.Sum256([]byte(worker + "/" + name))
}

func (m *groupMembers) set(workers map[string]bool) {
	others := slices.DeleteFunc(slices.Collect(maps.Keys(workers)), func(id string) bool { return id == m.self })
	m.others.Store(&others)
}

// memberTTL leaves a third of Takeover for the expiry of a worker's key, and for the scans of the others.
func (w *worker) memberTTL() time.Duration {
	return (w.group.Takeover * 2 / 3).Truncate(time.Millisecond)
}

func (w *worker) memberKey() string { return w.group.Positions + workersFolder + w.members.self }

// announce writes this worker's key. Nobody else writes it, so it needs no condition.
func (w *worker) announce(ctx context.Context) error {
	_, err := w.c.Put(ctx, w.memberKey(), []byte(w.c.cfg.Name), TTL(w.memberTTL()))
	return err
}

// stayMember renews this worker's key until that fails. It lets the key expire while a watch cannot begin, as when a partition is
// unavailable. Otherwise the other workers would leave journals to one that notices no append.
func (w *worker) stayMember(ctx context.Context) error {
	for routine.Sleep(ctx, w.memberTTL()/3) {
		if !w.seesGroup.Load() || !w.seesJournals.Load() {
			continue
		}
		if err := w.announce(ctx); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// leave deletes this worker's key, so that the others take over at once.
func (w *worker) leave(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), partingTimeout)
	defer cancel()
	_ = w.c.Delete(ctx, w.memberKey()) // if it fails, the key expires
}

// watchGroup follows the workers of the group, and wakes the journals that an operator resumes.
func (w *worker) watchGroup(ctx context.Context) error {
	watch, err := w.c.Watch(ctx, w.group.Positions+liveFolder, WatchInitial())
	if err != nil {
		return err
	}
	defer watch.Close()
	defer w.seesGroup.Store(false)
	workers := make(map[string]bool)
	for {
		change, err := watch.Next(ctx)
		if err != nil {
			return err
		}
		id, isWorker := strings.CutPrefix(change.Key, w.group.Positions+workersFolder)
		name, isResumed := strings.CutPrefix(change.Key, w.group.Positions+resumedFolder)
		switch {
		case change.Kind == EventReset:
			clear(workers)
		case isWorker && change.Kind == EventPut:
			workers[id] = true
		case isWorker:
			delete(workers, id)
		case isResumed && change.Kind == EventPut:
			w.queue.endPause(name)
			w.wake(name)
		}
		w.seesGroup.Store(change.Cursor != CursorInitial)
		if change.Cursor == CursorInitial {
			continue
		}
		w.members.set(workers)
		if change.Kind == EventReady || isWorker && change.Kind != EventPut { // this worker may have gained journals
			w.requestScan()
		}
	}
}
