package storage

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// sampledBytesPerRecord limits what EstimateSize reads of a bucket with long records.
const sampledBytesPerRecord = 4 << 10

// EstimateSize returns how many keys a partition stores, including expired ones, and about how many bytes a snapshot of it carries. The
// Meta counts only keys and values. Of everything else it reads at most samples records of each kind, and extrapolates:
//
//	idempotency keys and responses   by the part of the hashes that the sample covers
//	content types, expiry times      to all keys; that overestimates the times if only some keys have one
//	client locks                     to locks, the number of those that are held
//	others                           not at all: transactions and waiters are few, and past decisions take a few bytes each
func EstimateSize(r engine.Reader, id ring.PartitionID, samples, locks int) (keys, bytes uint64, err error) {
	m, err := layout.ReadMeta(r, id)
	if err != nil {
		return 0, 0, fmt.Errorf("estimate size of partition %d: %w", id, err)
	}
	total := float64(m.Bytes)
	for _, k := range []sampledKind{
		{layout.BucketItem, layout.BucketItem, contentTypeBytes, countOf(m.Keys)},
		{layout.BucketExpiry, layout.BucketExpiry, recordBytes, countOf(m.Keys)},
		{layout.BucketDeferred, layout.BucketPastDecisions, recordBytes, countOf(0)},
		{layout.BucketIdempotencyKey, layout.BucketIdempotencyKey, idempotencyBytes, countByHash},
		{layout.BucketLease, layout.BucketLease, recordBytes, countOf(uint64(locks))},
		{layout.BucketWaiter, layout.BucketEndedWaiter, recordBytes, countOf(0)},
		{layout.BucketLeaseExpiry, layout.BucketRebuilt, recordBytes, countOf(uint64(locks))},
	} {
		size, err := k.estimate(r, id, samples)
		if err != nil {
			return 0, 0, fmt.Errorf("estimate size of partition %d: %w", id, err)
		}
		total += size
	}
	return m.Keys, uint64(total), nil
}

// sampledKind is a range of buckets whose records are estimated together.
type sampledKind struct {
	first, last layout.Bucket
	size        func(key, value []byte) (int, error)
	count       func(sampled float64, next []byte) float64 // of all records, if the sample ends before the key next
}

func (k sampledKind) estimate(r engine.Reader, id ring.PartitionID, samples int) (float64, error) {
	records, read, sum, scale := 0, 0, 0, 1.0
	start, end := layout.AppendPrefix(nil, id, k.first), layout.AppendPrefix(nil, id, k.last+1)
	err := r.Scan(start, end, false, func(key, value []byte) (bool, error) {
		if records >= samples || read >= samples*sampledBytesPerRecord {
			scale = max(1, k.count(float64(records), key)/float64(records))
			return false, nil
		}
		size, err := k.size(key, value)
		records++
		read += len(value)
		sum += size
		return true, err
	})
	return float64(sum) * scale, err
}

func countOf(records uint64) func(float64, []byte) float64 {
	return func(float64, []byte) float64 { return float64(records) }
}

// countByHash is for keys that begin with a uniform hash.
func countByHash(sampled float64, next []byte) float64 {
	var hash [8]byte
	copy(hash[:], next[layout.PrefixBytes:])
	return sampled * math.MaxUint64 / float64(max(binary.BigEndian.Uint64(hash[:]), 1))
}

func recordBytes(key, value []byte) (int, error) { return len(key) + len(value), nil }

func contentTypeBytes(_, value []byte) (int, error) {
	item, err := layout.DecodeItem(value)
	return len(item.ContentType), err
}

// idempotencyBytes includes the record's entry in the expiry index, and the chunks of its response.
func idempotencyBytes(key, value []byte) (int, error) {
	var hash [16]byte
	copy(hash[:], key[layout.PrefixBytes:])
	r, inline, err := decodeIdempotency(hash, value)
	const expiryTime = 8
	return 2*len(key) + expiryTime + len(value) - len(inline) + int(r.response), err
}
