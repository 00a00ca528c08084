package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrBadIndex is returned when the key index cannot be read or contradicts the items. It is no ErrCorrupt, since no replica is damaged.
// DiscardIndex and BuildIndex repair it.
var ErrBadIndex = errors.New("storage: the key index is damaged")

// verifiedIndexBytes is about the memory of the entries that one VerifyIndex compares.
const verifiedIndexBytes = 4 << 20

// VerifyIndex compares a part of a complete key index with the items of all partitions, in both directions. The part begins at the key
// from, nil for the first. next is where the next part begins, nil after the last. Each part may be read from another view, so that no view
// stays open for long. An incomplete index passes.
//
// It returns ErrBadIndex, or ErrCorrupt if items cannot be read. Errors name no key, as they reach logs and bug reports.
func VerifyIndex(r engine.Reader, from []byte) (next []byte, err error) {
	entries, next, err := readIndexPart(r, from)
	if errors.Is(err, engine.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %s", ErrBadIndex, err.Error())
	}
	if err != nil || entries == nil {
		return nil, err
	}
	ids, err := layout.Partitions(r)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.DeleteFunc(ids, func(id ring.PartitionID) bool { return id == ring.MetaPartition }) {
		items := itemRange(id, from, next)
		err := r.Scan(items.Start, items.End, false, func(k, _ []byte) (bool, error) { // with values, so that a rate limit counts them
			if at, ok := entries[string(k[layout.PrefixBytes:])]; !ok || at != id {
				return false, fmt.Errorf("%w: a key of partition %d has no entry", ErrBadIndex, id)
			}
			delete(entries, string(k[layout.PrefixBytes:]))
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	if len(entries) > 0 {
		return nil, fmt.Errorf("%w: %d entries have no item", ErrBadIndex, len(entries))
	}
	return next, nil
}

// readIndexPart returns the partitions of some keys, and the key after them. entries is nil if the index is incomplete.
func readIndexPart(r engine.Reader, from []byte) (entries map[string]ring.PartitionID, next []byte, err error) {
	state, err := layout.ReadIndexState(r)
	if err != nil || state.Phase != layout.IndexComplete {
		return nil, nil, err
	}
	const mapEntryBytes = 48
	entries = make(map[string]ring.PartitionID)
	size, part := 0, itemRange(layout.IndexPartition, from, nil)
	err = r.Scan(part.Start, part.End, false, func(k, value []byte) (_ bool, err error) {
		key := k[layout.PrefixBytes:]
		if size >= verifiedIndexBytes {
			next = slices.Clone(key)
			return false, nil
		}
		size += len(key) + mapEntryBytes
		entries[string(key)], err = layout.DecodeIndexEntry(value)
		return true, err
	})
	return entries, next, err
}
