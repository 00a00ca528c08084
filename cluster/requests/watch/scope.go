package watch

import (
	"bytes"
	"context"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Request says what to watch, and from where.
type Request struct {
	Prefix []byte // may be empty
	Exact  bool   // watch only the key that equals Prefix
	Cursor string // start after it; empty: start now
}

// scope is the keys that a watcher returns, and the partitions that it reads for them: one, or all.
type scope struct {
	prefix []byte
	exact  bool
	narrow bool // only the partition first is read
	first  ring.PartitionID
	count  int // of partitions
}

func (s *scope) matches(key []byte) bool {
	return bytes.HasPrefix(key, s.prefix) && (!s.exact || len(key) == len(s.prefix))
}

// of returns the part of a slice by partition that belongs to the scope.
func (s *scope) of(all []uint64) []uint64 { return all[s.first:][:s.count] }

// newWatcher returns a watcher at the request's cursor. Errors: ErrBadCursor, ErrTooOld.
func (h *Hub) newWatcher(r Request) (*Watcher, error) {
	w := &Watcher{hub: h, cursors: newCursorCodec(h.cluster.ID(), r.Prefix, r.Exact), wake: make(chan struct{}, 1)}
	w.scope = scope{prefix: slices.Clone(r.Prefix), exact: r.Exact, count: h.cluster.Partitions()}
	partitions, err := ring.New(w.count)
	single := err == nil && (r.Exact || ring.HasTag(r.Prefix))
	if r.Cursor != "" {
		if w.pos, err = w.cursors.decode(r.Cursor, w.count, single); err != nil {
			return nil, err
		}
	}
	if single {
		w.narrow, w.first, w.count = true, partitions.Partition(r.Prefix), 1
		w.pos.narrow(w.first)
	}
	return w, nil
}

// now returns an index for each partition of a scope that is at or above everything written or read before the call. The caller
// must not modify the result.
func (h *Hub) now(ctx context.Context, s *scope) ([]uint64, error) {
	if s.narrow {
		ctx, cancel := context.WithTimeout(ctx, indexTimeout)
		defer cancel()
		index, err := h.cluster.PartitionIndex(ctx, s.first)
		return []uint64{index}, err
	}
	all, err := h.indexes.read(ctx, h)
	if err != nil {
		return nil, err
	}
	return s.of(all), nil
}
