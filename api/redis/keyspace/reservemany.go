package keyspace

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/txn"
)

// A partition is late after lateTime and lateRoundTrips: its leader may first have to apply a commit. lateTime doubles each time, for busy
// nodes.
const (
	lateTime       = 10 * time.Millisecond
	lateRoundTrips = 3
)

// reserveKeys is Store.Reserve, which takes a round trip for each partition. For many keys it usually takes two in all.
//
// It waits for the lowest partition, where rivals with many common keys queue. Then it asks for all others at once. If one is late, it
// releases those from there on, and begins again with that one. So it waits long only in ascending order, which cannot deadlock.
func (db *DB) reserveKeys(ctx context.Context, keys [][]byte) (items []txn.Item, release func()) {
	if len(keys) <= fewKeys {
		return db.store.Reserve(ctx, keys)
	}
	parts := db.byPartition(keys)
	var held []*reservation
	for patience := lateTime; len(held) < len(parts); patience = min(2*patience, answerTime) {
		lowest := db.reserveAtOnce(ctx, parts[len(held):][:1], nil)
		if len(lowest) == 0 {
			releaseAll(held)
			return nil, func() {}
		}
		held = append(held, lowest...)
		late := time.After(patience + lateRoundTrips*db.store.LongestRoundTrip())
		held = append(held, db.reserveAtOnce(ctx, parts[len(held):], late)...)
	}
	items = itemsOf(keys, held)
	if items == nil {
		releaseAll(held)
	}
	return items, func() { releaseAll(held) }
}

// reserveAtOnce asks for the keys of several partitions. It returns the reservations before the first that fails or is late.
func (db *DB) reserveAtOnce(ctx context.Context, parts [][][]byte, late <-chan time.Time) []*reservation {
	asked := make([]*reservation, len(parts))
	for i, keys := range parts {
		asked[i] = db.newReservation(ctx, keys, db.store.Reserve)
	}
	for i, r := range asked {
		select {
		case <-r.ready:
			if r.items != nil {
				continue
			}
		case <-late:
		case <-ctx.Done():
		}
		releaseAll(asked[i:])
		return asked[:i]
	}
	return asked
}

func releaseAll(held []*reservation) {
	for _, r := range held {
		r.release()
	}
}

// itemsOf returns the reserved items in the order of keys, or nil if they are too large for one round.
func itemsOf(keys [][]byte, held []*reservation) []txn.Item {
	byKey := make(map[string]*txn.Item, len(keys))
	size := 0
	for _, r := range held {
		for i, key := range r.keys {
			byKey[string(key)] = &r.items[i]
			size += len(r.items[i].Value)
		}
	}
	if size > MaxBytes {
		return nil
	}
	items := make([]txn.Item, len(keys))
	for i, key := range keys {
		items[i] = *byKey[string(key)]
	}
	return items
}

// byPartition returns the keys of each partition that has any, by ascending partition.
func (db *DB) byPartition(keys [][]byte) (parts [][][]byte) {
	found := make(map[ring.PartitionID][][]byte)
	for _, key := range keys {
		p := db.store.Partition(key)
		found[p] = append(found[p], key)
	}
	for _, p := range slices.Sorted(maps.Keys(found)) {
		parts = append(parts, found[p])
	}
	return parts
}
