package storage

import (
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// ScanResponsesSince is ScanResponses for the idempotency keys that were stored when the partition clock was at since or later. They are
// the end of their expiry index. from is nil, or the next of the call before.
func ScanResponsesSince(r engine.Reader, id ring.PartitionID, since command.Millis, from []byte, maxBytes int) (found []command.RestoredResponse, next []byte, err error) {
	start := layout.IdempotencyExpiryKey(id, since+IdempotencyTTL, nil)
	bucket, end := layout.BucketRange(id, layout.BucketIdempotencyExpiry)
	if from != nil {
		start = slices.Concat(bucket, from)
	}
	size := 0
	err = r.Scan(start, end, true, func(k, _ []byte) (bool, error) {
		if size >= maxBytes {
			next = append(next, k[layout.PrefixBytes:]...)
			return false, nil
		}
		d, err := layout.SplitIdempotencyExpiryKey(k)
		if err != nil {
			return false, err
		}
		rec, inline, ok, err := readIdempotency(r, id, d.Hash)
		if err == nil && !ok {
			err = engine.Corruptf("partition %d idempotency key %x: the expiry index has it, but there is no record", id, d.Hash)
		}
		if err != nil {
			return false, err
		}
		f := command.RestoredResponse{IdempotencyKey: command.IdempotencyKey{Hash: d.Hash, BodyHash: rec.bodyHash}, TTL: rec.expiresAt}
		f.Response, err = readResponse(r, id, &rec, inline)
		found, size = append(found, f), size+64+len(f.Response)
		return true, err
	})
	return found, next, err
}
