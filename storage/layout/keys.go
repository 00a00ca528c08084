// Package layout defines how a partition is stored in an engine: its keys, and the records that several packages read.
package layout

import (
	"encoding/binary"
	"math"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Bucket is the type of a record, and a range of keys in a partition. The numbers are on disk: append only.
type Bucket uint8

// The buckets. Bodies of transaction records and stored responses are in the record up to 4 KiB, and else in chunks of 32 KiB.
const (
	BucketMeta              Bucket = 0x00 // bookkeeping of this replica; not in snapshots
	BucketItem              Bucket = 0x10 // [key] → Item
	BucketItemChunk         Bucket = 0x18 // [key][chunk u32 BE] → chunk of a long value
	BucketExpiry            Bucket = 0x20 // [expiry time u64 BE][key] → length of the value; empty in an early format
	BucketDeferred          Bucket = 0x21 // [key] → empty: a transaction lock defers the expiry of the key
	BucketTxn               Bucket = 0x30 // [node u32 BE][incarnation u32 BE][seq u64 BE] → transaction record
	BucketTxnChunk          Bucket = 0x31 // [node][incarnation][seq][chunk u32 BE] → chunk of a record's long body
	BucketIncarnation       Bucket = 0x34 // [node u32 BE] → closed, forgotten; [node][incarnation u32 BE] → watermark, past decisions
	BucketPastDecisions     Bucket = 0x35 // [node][incarnation][seq u64 BE of the last] → decisions of removed records
	BucketIdempotencyKey    Bucket = 0x38 // [hash, 16 bytes] → hash of the request, transaction, expiry time, response
	BucketResponseChunk     Bucket = 0x39 // [hash][chunk u32 BE] → chunk of a long stored response
	BucketIdempotencyExpiry Bucket = 0x3A // [expiry time u64 BE][hash] → empty
	BucketLease             Bucket = 0x40 // [name] → fencing token, holder, owner, TTL, expiry time
	BucketWaiter            Bucket = 0x41 // [node u32 BE][incarnation u32 BE][number u64 BE] → name, arrival, owner, TTL, end of the wait
	BucketEndedWaiter       Bucket = 0x42 // [node][incarnation][number] → until when the ended waiter is remembered
	BucketLeaseExpiry       Bucket = 0x43 // [time u64 BE][kind u8][name or waiter] → empty
	BucketRebuilt           Bucket = 0x50 // [0] → index of the last KindGiveUp that the state was rebuilt for; since level 8
)

// The buckets of the field indexes, which only IndexPartition has; since level 17. Package storage/indexing has their formats.
const (
	BucketFieldEntry   Bucket = 0x11 // [index ID u64 BE][fields][key] → [partition u16 BE]
	BucketFieldReverse Bucket = 0x12 // [partition u16 BE][key] → the index ID and the fields of each of its entries
	BucketFieldTally   Bucket = 0x13 // [partition u16 BE] → the size and the checksum of its entries in each index
	BucketFieldCatalog Bucket = 0x14 // [index ID u64 BE][kind u8] → the definition, or the pending partitions
)

// BucketDefinition is the part of the key index that finds consumer groups. Only IndexPartition has it; since level 18. It repeats the
// entries whose keys satisfy keyformat.IsDefinitionKey. It lies directly before BucketItem, so that one scan clears both.
const BucketDefinition Bucket = 0x0F

// The keys in BucketMeta.
const (
	MetaRecord     = 'm' // → Meta
	MetaMarker     = 'p' // → Marker
	metaDamageMark = 'z' // never stored: see DamageMark
	metaDurableLog = 'l' // in MetaPartition only → number of the last durable raft log record of the node
)

// PrefixBytes is the length of the prefix of every key: [partition u16 BE][bucket u8].
const PrefixBytes = 3

// AppendPrefix appends the prefix of the keys in a bucket.
func AppendPrefix(dst []byte, id ring.PartitionID, c Bucket) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(id))
	return append(dst, byte(c))
}

// MetaKey returns the key of MetaRecord or MetaMarker.
func MetaKey(id ring.PartitionID, which byte) []byte {
	return AppendMetaKey(make([]byte, 0, PrefixBytes+1), id, which)
}

// AppendMetaKey appends the key of MetaRecord or MetaMarker.
func AppendMetaKey(dst []byte, id ring.PartitionID, which byte) []byte {
	return append(AppendPrefix(dst, id, BucketMeta), which)
}

// AppendItemKey appends the key of an Item.
func AppendItemKey(dst []byte, id ring.PartitionID, key []byte) []byte {
	return append(AppendPrefix(dst, id, BucketItem), key...)
}

// ItemChunkKey returns the key of a chunk of an item's value.
func ItemChunkKey(id ring.PartitionID, key []byte, chunk uint32) []byte {
	k := append(AppendPrefix(make([]byte, 0, PrefixBytes+len(key)+4), id, BucketItemChunk), key...)
	return binary.BigEndian.AppendUint32(k, chunk)
}

// ExpiryKey returns the key of an item in the expiry index.
func ExpiryKey(id ring.PartitionID, expiresAt command.Millis, key []byte) []byte {
	k := AppendPrefix(make([]byte, 0, PrefixBytes+8+len(key)), id, BucketExpiry)
	k = binary.BigEndian.AppendUint64(k, uint64(expiresAt))
	return append(k, key...)
}

// SplitExpiryKey parses what ExpiryKey returned. key aliases k.
func SplitExpiryKey(k []byte) (expiresAt command.Millis, key []byte, err error) {
	if len(k) < PrefixBytes+8+1 {
		return 0, nil, engine.Corruptf("expiry key of %d bytes", len(k))
	}
	return command.Millis(binary.BigEndian.Uint64(k[PrefixBytes:])), k[PrefixBytes+8:], nil
}

// DeferredKey returns the key that marks an item as deferred: its expiry time has passed while a transaction had it locked.
func DeferredKey(id ring.PartitionID, key []byte) []byte {
	return append(AppendPrefix(make([]byte, 0, PrefixBytes+len(key)), id, BucketDeferred), key...)
}

// RebuiltKey returns the only key of BucketRebuilt.
func RebuiltKey(id ring.PartitionID) []byte { return append(AppendPrefix(nil, id, BucketRebuilt), 0) }

// BucketRange returns the range [start, end) of a bucket.
func BucketRange(id ring.PartitionID, c Bucket) (start, end []byte) {
	return AppendPrefix(nil, id, c), AppendPrefix(nil, id, c+1)
}

// StateRange returns the range [start, end) of everything that a snapshot contains: all buckets except BucketMeta. The end is
// nil for the last partition.
func StateRange(id ring.PartitionID) (start, end []byte) {
	start = AppendPrefix(nil, id, BucketMeta+1)
	if id == ring.MetaPartition {
		return start, nil
	}
	return start, AppendPrefix(nil, id+1, 0)
}

// PartitionRange returns the range of all keys of a partition: BucketMeta and its StateRange.
func PartitionRange(id ring.PartitionID) engine.KeyRange {
	_, end := StateRange(id)
	return engine.KeyRange{Start: AppendPrefix(nil, id, BucketMeta), End: end}
}

// DamageMark returns a range of a partition that has no keys. An engine that records it as lost marks the replica as damaged, and
// fails no read of it.
func DamageMark(id ring.PartitionID) engine.KeyRange {
	return engine.KeyRange{Start: MetaKey(id, metaDamageMark), End: MetaKey(id, metaDamageMark+1)}
}

// partitionOf returns the partition that an engine key belongs to.
func partitionOf(key []byte) ring.PartitionID { return ring.PartitionID(binary.BigEndian.Uint16(key)) }

// Never is later than every expiry time.
const Never = command.Millis(math.MaxUint64)

// WriteCost is an upper bound of what one write adds to a batch, for a key of n bytes and without the value.
func WriteCost(n int) int { return PrefixBytes + 8 + n + engine.WriteOverhead }
