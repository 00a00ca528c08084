package indexing

import (
	"bytes"
	"cmp"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// rootBytes is enough for the root, and so to note an overflow.
	rootBytes = 16 << 10
	// reservedBytes stays free in a batch before each key. It is enough for the longest entries of one key, a tally and the root.
	reservedBytes = 128 << 10
	// maxEntryBytes limits what entries add to one batch, because the engine holds a batch in memory.
	maxEntryBytes = 4 << 20
	// keptKeyBytes is the most memory for keys that a Keeper keeps between batches.
	keptKeyBytes = 64 << 10
)

// changes are the records that the open batch writes or deletes.
type changes struct {
	list []change
	keys []byte // the memory of their keys
}

type change struct {
	partition ring.PartitionID
	key       []byte
}

func compareChanges(a, b change) int {
	return cmp.Or(cmp.Compare(a.partition, b.partition), bytes.Compare(a.key, b.key))
}

// Note records that the open batch writes or deletes the item of a key. For a key outside all indexes it only compares prefixes.
func (k *Keeper) Note(p ring.PartitionID, key []byte) {
	covered := !k.loaded // Commit finds out
	for _, x := range k.writer.indexes {
		covered = covered || x.Covers(key)
	}
	if covered && p != ring.MetaPartition {
		c := &k.changes
		c.keys = append(c.keys, key...)
		c.list = append(c.list, change{p, c.keys[len(c.keys)-len(key):]})
	}
}

// Forget takes back the notes for a partition whose writes have left the batch.
func (k *Keeper) Forget(p ring.PartitionID) {
	k.changes.list = slices.DeleteFunc(k.changes.list, func(c change) bool { return c.partition == p })
}

// Reset takes back all notes.
func (k *Keeper) Reset() {
	if cap(k.changes.keys) > keptKeyBytes {
		k.changes = changes{}
	}
	k.changes = changes{list: k.changes.list[:0], keys: k.changes.keys[:0]}
}

// Reserved returns how many bytes the open batch should leave free for Commit.
func (k *Keeper) Reserved() int {
	if len(k.changes.list) == 0 || len(k.writer.indexes) == 0 {
		return 0
	}
	return rootBytes
}

// Commit writes the entries of the noted keys to b, and commits it. If they do not fit, it notes in b that their partitions have
// overflowed, and writes the rest in further batches. The caller then calls Reset.
func (k *Keeper) Commit(b engine.Batch) error {
	slices.SortFunc(k.changes.list, compareChanges)
	rest := slices.CompactFunc(k.changes.list, func(a, b change) bool { return compareChanges(a, b) == 0 }) // each value is parsed once
	rest, err := k.commitSome(b, rest, false)
	for err == nil && len(rest) > 0 {
		b := k.engine.Batch()
		rest, err = k.commitSome(b, rest, true)
		b.Discard()
	}
	return err
}

// commitSome writes as many changes to b as fit, commits it, and returns the others. overflowed says that an earlier batch has left them.
func (k *Keeper) commitSome(b engine.Batch, all []change, overflowed bool) (rest []change, err error) {
	if len(all) > 0 && !k.loaded {
		if err = k.load(b); err == nil {
			err = k.catalog.save(b)
		}
	}
	if err == nil && len(k.writer.indexes) > 0 {
		rest, err = k.writeSome(b, all, overflowed)
	}
	if err == nil && overflowed != (len(rest) > 0) {
		err = setOverflowed(b, rest)
	}
	if mustDiscard(err) {
		return nil, k.commitWithoutIndexes(b, err)
	}
	if err != nil {
		return nil, err
	}
	return rest, b.Commit()
}

// commitWithoutIndexes commits b, and discards the indexes. If b has no room even for that, a second batch does it. The engines of
// nodes always have that room.
func (k *Keeper) commitWithoutIndexes(b engine.Batch, cause error) error {
	full := k.discard(b, cause) != nil
	if err := b.Commit(); err != nil || !full {
		return err
	}
	return k.discardFor(cause)
}

// writeSome reconciles changes until b is full, and returns the others. With atLeastOne, it takes the first one in any case.
func (k *Keeper) writeSome(b engine.Batch, rest []change, atLeastOne bool) ([]change, error) {
	limit := min(b.Size()+maxEntryBytes, k.engine.MaxBatchBytes()-reservedBytes)
	if atLeastOne {
		limit = max(limit, b.Size())
	}
	for len(rest) > 0 && b.Size() <= limit {
		p := rest[0].partition
		k.writer.begin(b, p)
		for ; len(rest) > 0 && rest[0].partition == p && b.Size() <= limit; rest = rest[1:] {
			if err := k.writer.reconcileChanged(rest[0].key); err != nil {
				return nil, err
			}
		}
		if err := k.writer.end(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// reconcileChanged is reconcileKey for a key that was just written or deleted. So its item is in memory, and no old value is read.
func (w *writer) reconcileChanged(key []byte) error {
	_, err := w.reconcileKey(key)
	if errors.Is(err, engine.ErrCorrupt) { // only after an overflow, if the engine has flushed the item and then lost it
		return damaged("an item that was just written cannot be read")
	}
	return err
}

// setOverflowed makes the partitions of some changes those that have overflowed.
func setOverflowed(b engine.Batch, rest []change) error {
	r, err := readRoot(b)
	if err != nil || !r.maintained {
		return err
	}
	r.overflowed = nil
	for _, c := range rest {
		if !r.overflowed.has(c.partition) {
			r.overflowed = r.overflowed.with(c.partition)
		}
	}
	return b.Set(rootKey(), r.encode())
}
