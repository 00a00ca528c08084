package rangecut

import (
	"bytes"
	"errors"
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/consistentcut"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// View is a node's part of a snapshot: a view of the engine, and the Writes that replace some of its keys. Only Retained may be called
// beside other methods.
type View struct {
	engine.View
	keys    rangeread.Range
	holders []worker.Holder // those of one partition are adjacent
	writes  []Write         // ascending
	bytes   atomic.Int64    // of writes
}

// Write is what a transaction has made of a key that it still locks in the engine's view.
type Write struct {
	storage.Item
	Partition ring.PartitionID
	Deleted   bool
}

// Writes returns the writes in a range, ascending. The caller must not change them.
func (v *View) Writes(r rangeread.Range) []Write {
	search := func(key []byte) int {
		i, _ := slices.BinarySearchFunc(v.writes, key, func(w Write, k []byte) int { return bytes.Compare(w.Key, k) })
		return i
	}
	to := len(v.writes)
	if r.End != nil {
		to = search(r.End)
	}
	return v.writes[min(search(r.Start), to):to]
}

var _ engine.Retainer = (*View)(nil)

// Retained implements engine.Retainer.
func (v *View) Retained(visit func(id any, bytes int64)) {
	if r, ok := v.View.(engine.Retainer); ok {
		r.Retained(visit)
	}
	if n := v.bytes.Load(); n > 0 {
		visit(v, n)
	}
}

// commit sets the writes of the holders that are among txns (F5). One that has committed before the view was opened writes nothing.
func (v *View) commit(txns []Txn) error {
	committed := byAttempt(txns)
	var settled []consistentcut.Settled
	for i := range v.holders {
		h := &v.holders[i]
		if t := committed[attempt{h.ID, h.Attempt}]; t != nil {
			settled = append(settled, t.Settled)
		}
		if i+1 < len(v.holders) && v.holders[i+1].Partition == h.Partition {
			continue
		}
		if err := v.commitIn(h.Partition, h.Clock, settled); err != nil {
			return err
		}
		settled = nil
	}
	slices.SortFunc(v.writes, func(a, b Write) int { return bytes.Compare(a.Key, b.Key) })
	v.writes, v.holders = slices.CompactFunc(v.writes, func(a, b Write) bool { return bytes.Equal(a.Key, b.Key) }), nil
	return nil
}

func (v *View) commitIn(p ring.PartitionID, clock command.Millis, txns []consistentcut.Settled) error {
	after, changes, err := consistentcut.Apply(v.View, p, clock, txns)
	if err != nil {
		return err
	}
	for i := range changes {
		key := changes[i].Key
		if changes[i].Kind == change.Expire || !v.keys.Contains(key) {
			continue
		}
		item, err := storage.Get(after, p, key)
		if err != nil && !errors.Is(err, engine.ErrNotFound) {
			return err
		}
		item.Key = key
		v.writes = append(v.writes, Write{item, p, err != nil})
		v.bytes.Add(int64(len(key) + len(item.Value)))
	}
	return nil
}
