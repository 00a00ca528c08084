package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// groupMembers divides the journals among the workers of a group by rendezvous hashing. A worker always counts itself, even if its key has
// expired: two workers at one journal cost only time.
type groupMembers struct {
	self   string
	others atomic.Pointer[[]string] // nil until the first state of the watch
}

// owns reports whether the journal, or its folder, is this worker's. Before the other workers are known, none is.
func (m *groupMembers) owns(name string) bool {
	others := m.others.Load()
	if others == nil {
		return false
	}
	if len(*others) == 0 {
		return true
	}
	name = strings.TrimSuffix(name, "/")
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

// set takes the IDs of the workers, with or without its own. It returns a short name of the members, on which workers agree if they
// divide the journals alike.
func (m *groupMembers) set(workers iter.Seq[string]) (view string) {
	others := slices.DeleteFunc(slices.Collect(workers), func(id string) bool { return id == m.self })
	m.others.Store(&others)
	all := append([]string{m.self}, others...)
	slices.Sort(all)
	sum := sha256.Sum256([]byte(strings.Join(all, "/")))
	return hex.EncodeToString(sum[:8])
}

// memberTTL leaves a third of Takeover for the expiry of a worker's key, and for the scans of the others.
func (w *worker) memberTTL() time.Duration {
	return (w.group.Takeover * 2 / 3).Truncate(time.Millisecond)
}

func (w *worker) memberKey() string { return w.group.Positions + workersFolder + w.members.self }

// watches reports whether the worker notices appends and other workers.
func (w *worker) watches() bool {
	group, journals := w.groupWatch.Load(), w.journalsWatch.Load()
	return group != nil && group.connected.Load() && journals != nil && journals.connected.Load()
}

// announce writes this worker's key. Nobody else writes it, so it needs no condition. It names a holder and joins no batch, so
// that it never waits for admission.
func (w *worker) announce(ctx context.Context) error {
	value, err := json.Marshal(w.figures())
	if err == nil {
		mediaType := api.TypeJSON + keyformat.HolderParameter + w.members.self
		_, err = w.c.put(ctx, w.c.putCall(w.memberKey(), value, TTL(w.memberTTL()), ContentType(mediaType)))
	}
	if err == nil {
		w.noteRenewal()
	}
	return err
}

// hasLapsed reports whether this worker's key has expired. The caller holds w.mu.
func (w *worker) hasLapsed() bool {
	return !w.renewed.IsZero() && time.Since(w.renewed) >= w.memberTTL()
}

// noteRenewal makes a worker whose key had expired take its journals over anew. Its watch shows the entries of the outage as if they
// were new, so its lag would end a warning too early.
func (w *worker) noteRenewal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hasLapsed() {
		w.requestScanLocked(true)
		w.queue.trackAnew()
	}
	w.renewed = time.Now()
}

// stayMember renews this worker's key until that fails. It lets the key expire while a watch has no stream, as when a partition is
// unavailable. Otherwise the other workers would leave journals to one that notices no append.
func (w *worker) stayMember(ctx context.Context) error {
	pace := w.newPacer()
	watched, warned := time.Now(), false
	for pace.tick(ctx) {
		if !w.watches() {
			if !warned && time.Since(watched) >= w.memberTTL() {
				warned = true
				slog.Warn("ringkv: a worker cannot watch, and leaves its journals to the others", "group", w.group.Positions)
			}
			continue
		}
		watched, warned = time.Now(), false
		if view, phase := w.phase(); pace.due(view + string(phase)) {
			if err := w.announce(ctx); err != nil {
				return err
			}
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
	w.groupWatch.Store(watch)
	defer w.groupWatch.Store(nil)
	workers := make(map[string]workerFigures)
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
		case id == creatorID:
			isWorker = false
		case isWorker && change.Kind == EventPut:
			workers[id] = decodeFigures(change.Value)
		case isWorker:
			delete(workers, id)
		case isResumed && change.Kind == EventPut:
			w.queue.resume(name)
			w.wake(name, 0)
		}
		if change.Cursor != CursorInitial {
			w.setMembers(workers, change.Kind == EventReady, isWorker && change.Kind != EventPut && id != w.members.self)
		}
	}
}

// setMembers records the group's workers. After the watch's initial state, or after another worker has left, it requests a scan.
func (w *worker) setMembers(workers map[string]workerFigures, anew, left bool) {
	w.mu.Lock()
	if anew || left {
		w.requestScanLocked(true)
	}
	before := w.view
	view := w.members.set(maps.Keys(workers))
	w.view, w.others = view, maps.Clone(workers)
	delete(w.others, w.members.self)
	w.mu.Unlock()
	if view != before {
		w.queue.retain(w.members.owns)
	}
}
