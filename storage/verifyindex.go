package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ErrBadIndex is returned when the key index cannot be read or contradicts the items. It is no ErrCorrupt, since no replica is damaged.
// DiscardIndex and BuildIndex repair it.
var ErrBadIndex = errors.New("storage: the key index is damaged")

// One VerifyIndex compares minPartBytes of the index, or partBytesEach for each partition if that is more. It scans a range of each
// partition, and a scan reads some blocks beyond its ends. So the ranges must not get short. An entry counts as its key and entryBytes.
const (
	minPartBytes  = 4 << 20
	partBytesEach = 64 << 10
	entryBytes    = 48
)

// definitionBit tells an entry in layout.BucketDefinition from the other entry of its key, in the checksum.
const definitionBit = 1 << 32

// VerifyIndex compares a part of a complete key index with the items of all partitions, in both directions. The part begins at the key
// from, nil for the first. next is where the next part begins, nil after the last. Each part may be read from another view, so that no view
// stays open for long. An incomplete index passes.
//
// It returns ErrBadIndex, or ErrCorrupt if items cannot be read. Errors name no key, as they reach logs and bug reports.
func VerifyIndex(r engine.Reader, from []byte) (next []byte, err error) {
	ids, listErr := layout.Partitions(r)
	entries, next, err := readIndexPart(r, from, max(minPartBytes, len(ids)*partBytesEach))
	if errors.Is(err, engine.ErrCorrupt) {
		return nil, fmt.Errorf("%w: %s", ErrBadIndex, err.Error())
	}
	if err != nil || entries == nil {
		return nil, err
	}
	if listErr != nil {
		return nil, listErr
	}
	found := entries.Empty()
	withGroups := indexPhase(r) == layout.IndexWithGroups
	for _, id := range slices.DeleteFunc(ids, func(id ring.PartitionID) bool { return id == ring.MetaPartition }) {
		items := itemRange(id, from, next)
		err := r.Scan(items.Start, items.End, false, func(k, _ []byte) (bool, error) { // with values, so that a rate limit counts them
			key := k[layout.PrefixBytes:]
			found.Expect(key, uint64(id))
			if withGroups && keyformat.IsDefinitionKey(key) {
				found.Expect(key, uint64(id)|definitionBit)
			}
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	if !entries.Equal(&found) {
		return nil, fmt.Errorf("%w: an item has no entry, or an entry has no item", ErrBadIndex)
	}
	return next, nil
}

// readIndexPart returns some keys with their partitions, and the key after them. entries is nil if the index is incomplete.
func readIndexPart(r engine.Reader, from []byte, maxBytes int) (entries *layout.DerivedRecords, next []byte, err error) {
	state, err := layout.ReadIndexState(r)
	if err != nil || state.Phase < layout.IndexComplete {
		return nil, nil, err
	}
	entries = new(layout.DerivedRecords)
	size, part := 0, itemRange(layout.IndexPartition, from, nil)
	err = r.Scan(part.Start, part.End, false, func(k, value []byte) (bool, error) {
		key := k[layout.PrefixBytes:]
		if size >= maxBytes {
			next = slices.Clone(key)
			return false, nil
		}
		size += len(key) + entryBytes
		id, err := layout.DecodeIndexEntry(value)
		entries.Expect(key, uint64(id))
		return true, err
	})
	if err != nil || state.Phase != layout.IndexWithGroups {
		return entries, next, err
	}
	part = layout.DefinitionEntries(from, next)
	err = r.Scan(part.Start, part.End, false, func(k, value []byte) (bool, error) {
		id, err := layout.DecodeIndexEntry(value)
		entries.Expect(k[layout.PrefixBytes:], uint64(id)|definitionBit)
		return true, err
	})
	return entries, next, err
}
