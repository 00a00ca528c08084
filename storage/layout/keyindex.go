package layout

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// IndexPartition takes the place of a partition in the engine keys of the node's key index. No ring has a partition with this number.
// Its BucketItem has the entries: [key] → [partition u16 BE]. Its MetaRecord is the IndexState.
const IndexPartition = ring.MetaPartition - 1

const indexValueBytes = 2

// IndexEntries returns the range of the entries of the key index.
func IndexEntries() engine.KeyRange {
	start, end := BucketRange(IndexPartition, BucketItem)
	return engine.KeyRange{Start: start, End: end}
}

// DefinitionEntries returns the range of the entries in BucketDefinition from start to end. A nil end means no bound.
func DefinitionEntries(start, end []byte) engine.KeyRange {
	if end == nil {
		return engine.KeyRange{Start: AppendDefinitionKey(nil, start), End: IndexEntries().Start}
	}
	return engine.KeyRange{Start: AppendDefinitionKey(nil, start), End: AppendDefinitionKey(nil, end)}
}

// AppendDefinitionKey appends the engine key of a key's entry in BucketDefinition.
func AppendDefinitionKey(dst, key []byte) []byte {
	return append(AppendPrefix(dst, IndexPartition, BucketDefinition), key...)
}

// AllEntries returns the range of the entries of the key index and of the field indexes. Readers only scan them.
func AllEntries() engine.KeyRange {
	return engine.KeyRange{Start: IndexEntries().Start, End: AppendPrefix(nil, IndexPartition, BucketFieldEntry+1)}
}

// ReverseRecords returns the range of the reverse records of the field indexes. Each write of a record reads one.
func ReverseRecords() engine.KeyRange {
	start := AppendPrefix(nil, IndexPartition, BucketFieldReverse)
	return engine.KeyRange{Start: start, End: AppendPrefix(nil, IndexPartition, BucketFieldReverse+1)}
}

// DecodeIndexEntry returns the partition in the value of an entry.
func DecodeIndexEntry(value []byte) (ring.PartitionID, error) {
	if len(value) != indexValueBytes || partitionOf(value) >= IndexPartition {
		return 0, engine.Corruptf("entry of the key index: %x", value)
	}
	return partitionOf(value), nil
}

// IndexPhase says how far the key index is built. The diagram is in storage/DESIGN.md.
type IndexPhase uint8

// The phases. The numbers are on disk: append only.
const (
	IndexClearing IndexPhase = 0 // its entries mean nothing, and writes ignore it
	IndexFilling  IndexPhase = 1 // writes maintain it; items from IndexState.Next on may lack their entries
	IndexComplete IndexPhase = 2 // writes maintain it; each item has its entry

	// Since level 18. Older builds would not maintain BucketDefinition, and they cannot open the data of that level.
	IndexAddingGroups IndexPhase = 3 // it is complete; writes maintain BucketDefinition too, which may lack keys from IndexState.Next on
	IndexWithGroups   IndexPhase = 4 // BucketDefinition is complete too
)

// String returns the phase's name for logs and tests.
func (p IndexPhase) String() string {
	return [...]string{"clearing", "filling", "complete", "adding groups", "with groups"}[min(p, IndexWithGroups)]
}

// IndexState is the state of the key index. An engine without the record has the zero value.
type IndexState struct {
	Phase IndexPhase
	Next  []byte // the engine key at which the phase continues; empty at its start
}

// ReadIndexState returns the state of the key index. It owns its memory.
func ReadIndexState(r engine.Reader) (IndexState, error) {
	return readIndexState(r, MetaKey(IndexPartition, MetaRecord))
}

func readIndexState(r engine.Reader, key []byte) (IndexState, error) {
	b, err := r.Get(key)
	switch {
	case errors.Is(err, engine.ErrNotFound):
		return IndexState{}, nil
	case err != nil:
		return IndexState{}, err
	case len(b) == 0 || IndexPhase(b[0]) > IndexWithGroups:
		return IndexState{}, engine.Corruptf("state of the key index: %d bytes of an unknown format", len(b))
	}
	return IndexState{Phase: IndexPhase(b[0]), Next: slices.Clone(b[1:])}, nil
}

// SetIndexState stores the state of the key index.
func SetIndexState(b engine.Batch, s IndexState) error {
	return b.Set(MetaKey(IndexPartition, MetaRecord), append([]byte{byte(s.Phase)}, s.Next...))
}

// IndexChanges collects the items that a batch creates and removes, and then writes the changes of the key index. They come last, so
// that no limit of the state machine counts them: replicas must agree whether or not their nodes have an index.
//
// The changes add no more to Batch.Size than the writes of their items, or twice that for definitions of groups. The zero value is empty.
type IndexChanges struct {
	changes []byte // for each: whether the item is created, and its engine key
	size    int    // upper bound of what they add to Batch.Size
	key     []byte // reused
}

// keptChangeBytes is the most memory that an IndexChanges keeps between batches. Each partition has one.
const keptChangeBytes = 1 << 10

// Created notes the engine key of a record that was absent. It ignores records that are not indexed.
func (c *IndexChanges) Created(key []byte) { c.add(true, key) }

// Removed notes the engine key of a deleted record. It ignores records that are not indexed.
func (c *IndexChanges) Removed(key []byte) { c.add(false, key) }

func (c *IndexChanges) add(created bool, key []byte) {
	if len(key) >= PrefixBytes && Bucket(key[PrefixBytes-1]) == BucketItem && partitionOf(key) < IndexPartition {
		c.changes = codec.AppendBytes(append(c.changes, codec.BoolByte(created)), key)
		entry := len(key) + indexValueBytes + engine.WriteOverhead
		c.size += entry
		if keyformat.IsDefinitionKey(key[PrefixBytes:]) {
			c.size += entry
		}
	}
}

// Reset forgets the changes.
func (c *IndexChanges) Reset() {
	if c.changes, c.size = c.changes[:0], 0; cap(c.changes) > keptChangeBytes {
		c.changes = nil
	}
}

// Flush writes the changes to b if the index is maintained, and forgets them. The index must not stop a replica. So Flush discards it
// instead if its state is damaged, or if the changes could take b beyond maxBatchBytes.
func (c *IndexChanges) Flush(b engine.Batch, maxBatchBytes int) error {
	if len(c.changes) == 0 {
		return nil
	}
	defer c.Reset()
	const discardBytes = PrefixBytes + 1 + engine.WriteOverhead // stays free for the next Flush
	c.key = AppendMetaKey(c.key[:0], IndexPartition, MetaRecord)
	state, err := readIndexState(b, c.key)
	switch {
	case errors.Is(err, engine.ErrCorrupt):
	case err != nil || state.Phase == IndexClearing:
		return err
	case b.Size()+c.size+discardBytes <= maxBatchBytes:
		return c.write(b, state.Phase)
	}
	return b.Delete(c.key) // unlike SetIndexState, that is right at every feature level
}

func (c *IndexChanges) write(b engine.Batch, phase IndexPhase) (err error) {
	for d := codec.NewDecoder(c.changes); len(d.Rest) > 0 && err == nil; {
		created, item := d.Bool(), d.Bytes()
		c.key = AppendIndexKey(c.key[:0], item)
		err = writeEntry(b, c.key, item, created)
		if err == nil && phase >= IndexAddingGroups && keyformat.IsDefinitionKey(item[PrefixBytes:]) {
			c.key = AppendDefinitionKey(c.key[:0], item[PrefixBytes:])
			err = writeEntry(b, c.key, item, created)
		}
	}
	return err
}

func writeEntry(b engine.Batch, key, item []byte, created bool) error {
	if created {
		return b.Create(key, IndexValue(item))
	}
	return b.Delete(key)
}

// AppendIndexKey appends the key of the entry for the item with an engine key.
func AppendIndexKey(dst, itemKey []byte) []byte {
	return AppendItemKey(dst, IndexPartition, itemKey[PrefixBytes:])
}

// IndexValue returns the value of the entry for the item with an engine key. It aliases that.
func IndexValue(itemKey []byte) []byte { return itemKey[:indexValueBytes] }

// NextItems returns the first engine key from key on that an item can have. That is key itself if it is in a BucketItem.
func NextItems(key []byte) []byte {
	id := partitionOf(key)
	switch bucket := Bucket(key[PrefixBytes-1]); {
	case bucket == BucketItem:
		return key
	case bucket > BucketItem:
		id++
	}
	return AppendPrefix(nil, id, BucketItem)
}
