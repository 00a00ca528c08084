package storage

import (
	"fmt"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// Verify reads a whole partition and returns ErrCorrupt if its contents contradict each other: items that the Meta does not
// count, missing chunks, a wrong expiry index, records without an item, deferred keys that are not locked; transaction records
// and idempotency keys that do not decode or are incomplete, and conflicting locks (I12); inconsistent leases. It finds what an
// engine lost without an error. It scans each bucket, and gets no record for a key: its reader may have no cache.
func Verify(r engine.Reader, id ring.PartitionID) error {
	meta, err := layout.ReadMeta(r, id)
	if err != nil {
		return fmt.Errorf("verify partition %d: %w", id, err)
	}
	v := verifier{r: r, id: id, p: &Partition{id: id, meta: meta}}
	if err := v.run(&meta); err != nil {
		return fmt.Errorf("verify partition %d: %w", id, err)
	}
	return nil
}

type verifier struct {
	r                engine.Reader
	id               ring.PartitionID
	tally            layout.Tally
	expiries, chunks layout.DerivedRecords
	p                *Partition   // newly opened
	expired          layout.Tally // the expired part of tally
	deferred         int
}

func (v *verifier) run(meta *layout.Meta) error {
	if err := v.p.load(v.r); err != nil {
		return err
	}
	start, end := layout.BucketRange(v.id, layout.BucketItem)
	if err := v.r.Scan(start, end, false, v.record); err != nil {
		return err
	}
	if err := v.tally.Check(meta); err != nil {
		return err
	}
	if err := v.threshold(meta); err != nil {
		return err
	}
	if err := v.expiries.CheckWith(v.r, v.id, layout.BucketExpiry, v.indexedLength); err != nil {
		return err
	}
	if err := v.chunks.Check(v.r, v.id, layout.BucketItemChunk); err != nil {
		return err
	}
	if err := lease.Verify(v.r, v.id, meta); err != nil {
		return err
	}
	return v.txns(meta)
}

func (v *verifier) record(k, value []byte) (bool, error) {
	rec, err := layout.DecodeItem(value)
	if err != nil {
		return false, err
	}
	key := k[layout.PrefixBytes:]
	if err := v.tally.Add(k, value); err != nil {
		return false, err
	}
	if rec.Chunked {
		if rec.Length > command.MaxValueBytes {
			return false, engine.Corruptf("value of %d bytes", rec.Length)
		}
		v.chunks.ExpectChunks(func(chunk uint32) []byte { return layout.ItemChunkKey(v.id, key, chunk) }, rec.Length)
	}
	if rec.ExpiresAt != 0 {
		v.expiry(key, &rec)
	}
	return true, nil
}

// expiry expects an item that has an expiry time in the expiry index, and counts it if it has expired.
func (v *verifier) expiry(key []byte, rec *layout.Item) {
	v.expiries.Expect(layout.ExpiryKey(v.id, rec.ExpiresAt, key), rec.Length)
	switch {
	case v.p.expired(key, rec):
		v.expired.Keys++
		v.expired.Bytes += uint64(len(key)) + rec.Length
	case v.p.meta.ExpiryThreshold.Passed(rec.ExpiresAt, key):
		v.deferred++
	}
}

// indexedLength returns the length of the value that an entry of the expiry index names.
func (v *verifier) indexedLength(k, value []byte) (uint64, error) {
	_, key, err := layout.SplitExpiryKey(k)
	if err != nil {
		return 0, err
	}
	return v.p.lengthOf(v.r, key, value)
}

// threshold compares the expired keys with the Meta, and the deferred keys with the locks.
func (v *verifier) threshold(meta *layout.Meta) error {
	if v.expired.Keys != meta.Expired || v.expired.Bytes != meta.ExpiredBytes {
		return engine.Corruptf("%d expired keys of %d bytes, the bookkeeping says %d of %d", v.expired.Keys, v.expired.Bytes,
			meta.Expired, meta.ExpiredBytes)
	}
	if meta.ExpiryThreshold.At > meta.Clock {
		return engine.Corruptf("the expiry threshold is at %d, the clock at %d", meta.ExpiryThreshold.At, meta.Clock)
	}
	if v.deferred != len(v.p.deferred) {
		return engine.Corruptf("%d keys are deferred, of which %d exist", len(v.p.deferred), v.deferred)
	}
	for key := range v.p.deferred {
		if _, locked := v.p.locks.Holder(command.ItemSpace, []byte(key), true, command.TxnID{}); !locked {
			return engine.Corruptf("key %q is deferred, but not locked", key)
		}
	}
	return nil
}
