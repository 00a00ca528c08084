package lostkeys

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	pageBytes   = 512 << 10 // of records in one answer
	logBytes    = 1 << 20   // of entries that the worker reads at a time
	normalEntry = 0         // raftlog.Entry.Type of a command

	keepWritten = time.Minute // for the next pages
)

// replicaView shows this node's replica as of its Standing.
type replicaView struct {
	worker.Standing
	p      ring.PartitionID
	view   engine.View
	tables *badgerdb.RecoveryView
	lost   []engine.KeyRange
	// guessing has reads return lost records as "ringkv salvage" would. They may be outdated, so they serve only to count.
	guessing bool
}

// open opens a view. For the first one of a rebuilding it replaces the tables that are known to be damaged, and syncs the engine, so that
// the tables name all keys.
func (s *Service) open(ctx context.Context, p ring.PartitionID, first bool) (*replicaView, error) {
	if first {
		if err := s.cfg.Tables.Salvage(); err != nil {
			return nil, err
		}
	}
	v := &replicaView{p: p}
	var syncErr error
	err := s.cfg.Executor.Wait(context.WithoutCancel(ctx), func(w *worker.Worker) { // the views must not be opened after the return
		if v.Standing, _ = w.Standing(p); first {
			syncErr = w.Sync()
		}
		v.view = s.cfg.Engine.UncachedView()
		v.tables = s.cfg.Tables.RecoveryView()
	})
	if err != nil {
		return nil, err
	}
	if syncErr != nil {
		v.close()
		return nil, syncErr
	}
	v.lost = s.lost(p)
	return v, nil
}

func (v *replicaView) close() {
	v.view.Close()
	v.tables.Close()
}

// lost returns the ranges of the state of p that this node has lost.
func (s *Service) lost(p ring.PartitionID) []engine.KeyRange {
	start, end := layout.StateRange(p)
	return engine.Intersect(s.cfg.Tables.Lost(), engine.KeyRange{Start: start, End: end})
}

var errMoreDamage = errors.New("more damage was found meanwhile; try again")

// get returns a record. It returns engine.ErrCorrupt only if a damaged table may have had a newer version than those that are left.
func (v *replicaView) get(key []byte) ([]byte, error) {
	value, err := v.view.Get(key)
	if !errors.Is(err, engine.ErrCorrupt) {
		return value, err
	}
	var item []byte // is written whenever its chunks are
	if name, ok := chunkOwner(key); ok {
		item = layout.AppendItemKey(nil, v.p, name)
	}
	value, err = v.tables.Recover(key, item)
	if v.guessing && errors.Is(err, engine.ErrCorrupt) {
		if value, err := v.tables.Guess(key); !errors.Is(err, engine.ErrNotFound) {
			return value, err
		}
	}
	return value, err
}

// chunkOwner returns the client's key of whose value an engine key is a chunk, or false if it is none.
func chunkOwner(k []byte) ([]byte, bool) {
	const chunkNumberBytes = 4
	if len(k) <= layout.PrefixBytes+chunkNumberBytes || layout.Bucket(k[layout.PrefixBytes-1]) != layout.BucketItemChunk {
		return nil, false
	}
	return k[layout.PrefixBytes : len(k)-chunkNumberBytes], true
}

// scan calls fn in byte order for the keys in a range that are left. unreadable says that the key may exist, and that its value is lost.
func (v *replicaView) scan(r engine.KeyRange, fn func(key, value []byte, unreadable bool) (bool, error)) error {
	var failed error
	err := v.tables.ScanRemains(r, func(key []byte) (more bool, _ error) {
		switch value, err := v.get(key); {
		case errors.Is(err, engine.ErrNotFound):
			more = true
		case err == nil, errors.Is(err, engine.ErrCorrupt):
			more, failed = fn(key, value, err != nil)
		default:
			failed = err
		}
		return more && failed == nil, nil
	})
	if errors.Is(err, engine.ErrCorrupt) {
		return errMoreDamage
	}
	return errors.Join(err, failed)
}

// page has readable records of a replica, in byte order.
type page struct {
	Outdated bool              `json:",omitempty"` // the replica gives nothing
	Lost     []engine.KeyRange `json:",omitempty"` // outside these, a record that the replica does not give does not exist
	Records  []record          `json:",omitempty"`
	More     bool              `json:",omitempty"` // records may follow the last one
}

type record struct{ Key, Value []byte }

// read returns the records in a range that this replica can read, and that are the same at the base's applied index.
func (s *Service) read(ctx context.Context, p ring.PartitionID, r *request) (page, error) {
	v, err := s.open(ctx, p, r.First)
	if err != nil {
		return page{}, err
	}
	defer v.close()
	current, out := func([]byte) bool { return true }, page{Lost: v.lost}
	switch {
	case r.Through == 0 && v.Condition != replica.Halted: // a preview only counts, and a replica that runs will have caught up
	case r.Through != 0 && v.Meta.Applied > r.AsOf:
		return page{}, errors.New("its replica has applied more entries meanwhile; try again")
	case v.Meta.Applied < r.AsOf:
		written, err := s.writtenSince(ctx, v, r.AsOf)
		if written == nil {
			return page{Outdated: true}, err
		}
		current, out.Lost = written.untouched, []engine.KeyRange{layout.PartitionRange(p)}
	}
	if r.First {
		return out, nil
	}
	size := 0
	for _, keys := range engine.Intersect([]engine.KeyRange{r.Keys}, layout.PartitionRange(p)) {
		err = v.scan(keys, func(key, value []byte, unreadable bool) (bool, error) {
			if !unreadable && current(key) {
				out.Records = append(out.Records, record{slices.Clone(key), slices.Clone(value)})
				size += len(key) + len(value) + 32
			}
			out.More = size >= pageBytes
			return !out.More, nil
		})
	}
	return out, err
}

// writtenKeys are the keys that the entries after one index and up to another may have written.
type writtenKeys struct {
	p              ring.PartitionID
	after, through uint64

	seed     maphash.Seed
	hashes   map[uint64]struct{} // a collision only leaves a key unused
	prefixes map[string]struct{}
	prepared map[command.TxnID]struct{} // by these entries
}

// errUnknownKeys is returned for an entry that may have written any key.
var errUnknownKeys = errors.New("the entry does not name its keys")

// writtenSince reads the entries that a replica has not applied, up to an index. It returns nil if they do not tell which keys are current.
func (s *Service) writtenSince(ctx context.Context, v *replicaView, through uint64) (*writtenKeys, error) {
	s.mu.Lock()
	w := s.written
	s.mu.Unlock()
	if w != nil && w.p == v.p && w.after == v.Meta.Applied && w.through == through {
		return w, nil
	}
	if v.Meta.Applied == 0 || v.Meta.Applied+1 < v.First {
		return nil, nil
	}
	w = &writtenKeys{
		p: v.p, after: v.Meta.Applied, through: through, seed: maphash.MakeSeed(),
		hashes: make(map[uint64]struct{}), prefixes: make(map[string]struct{}), prepared: make(map[command.TxnID]struct{}),
	}
	switch err := s.eachCommand(ctx, v, through, func(data []byte) error { return w.add(v.view, data) }); {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, errUnknownKeys), errors.Is(err, engine.ErrCorrupt), errors.Is(err, raftlog.ErrCompacted), errors.Is(err, errBehind):
		return nil, nil
	case err != nil:
		return nil, err
	}
	w.prepared = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	s.written = w
	time.AfterFunc(keepWritten, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.written == w {
			s.written = nil
		}
	})
	return w, nil
}

var errBehind = errors.New("the replica does not get the entries")

// eachCommand calls fn for the commands that a replica has not applied, up to an index.
func (s *Service) eachCommand(ctx context.Context, v *replicaView, through uint64, fn func(data []byte) error) error {
	type result struct {
		entries []raftlog.Entry
		err     error
	}
	for next := v.Meta.Applied + 1; next <= through; {
		var r result
		err := poll(ctx, func() (_ uint64, err error) { // a follower learns a little later that an entry is committed
			r, err = executor.Ask(ctx, s.cfg.Executor, func(w *worker.Worker) (r result) {
				if st, _ := w.Standing(v.p); st.Commit >= next {
					r.entries, r.err = w.LogEntries(v.p, next, min(st.Commit, through)+1, logBytes)
				}
				return r
			})
			if err == nil && r.err == nil && len(r.entries) == 0 {
				err = errBehind
			}
			return 0, err
		})
		if err = errors.Join(err, r.err); err != nil {
			return err
		}
		for _, e := range r.entries {
			if next = e.Index + 1; e.Type == normalEntry {
				if err := fn(e.Data); err != nil {
					return fmt.Errorf("entry %d: %w", e.Index, err)
				}
			}
		}
	}
	return nil
}

// add adds the keys that a command may write, whatever its conditions say. Expiry needs no rule: the base's threshold decides it.
func (w *writtenKeys) add(state engine.Reader, data []byte) error {
	h, malformed := command.Inspect(data, w.addLock)
	_, named := w.prepared[h.ID]
	switch {
	case malformed != nil: // it changes nothing
	case h.Kind == command.KindRestore && !asksState(data), h.Kind == command.KindGiveUp:
		return errUnknownKeys
	case h.Kind == command.KindPrepare:
		w.prepared[h.ID] = struct{}{}
	case (h.Kind == command.KindCommit || h.Kind == command.KindDecide) && !named:
		return storage.VisitPrepared(state, w.p, h.ID, func(op *command.TxnOp) { op.VisitLocks(w.addLock) })
	}
	return nil //nolint:nilerr // a malformed command writes no key
}

// asksState reports whether an encoded KindRestore changes nothing.
func asksState(data []byte) bool {
	c, err := command.Decode(data)
	return err == nil && c.Restore.Step.AsksState()
}

func (w *writtenKeys) addLock(space command.LockSpace, key []byte, exclusive bool) {
	switch {
	case !exclusive:
	case space == command.RangeSpace:
		w.prefixes[string(key)] = struct{}{}
	case space == command.ItemSpace:
		w.hashes[maphash.Bytes(w.seed, key)] = struct{}{}
	}
}

// untouched reports whether an engine key is an item or a chunk that none of the entries has written. Other records may change without being named.
func (w *writtenKeys) untouched(k []byte) bool {
	key, isChunk := chunkOwner(k)
	if layout.Bucket(k[layout.PrefixBytes-1]) == layout.BucketItem {
		key = k[layout.PrefixBytes:]
	} else if !isChunk {
		return false
	}
	for n := 0; n <= len(key) && len(w.prefixes) > 0; n++ {
		if _, found := w.prefixes[string(key[:n])]; found {
			return false
		}
	}
	_, found := w.hashes[maphash.Bytes(w.seed, key)]
	return !found
}
