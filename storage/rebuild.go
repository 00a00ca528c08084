package storage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
	"github.com/ringkv/ringkv/storage/locktable"
)

// Remains is what can still be read of a partition, as of one log index. Get returns ErrCorrupt for a lost record. Scan leaves lost records
// out, and visits the others in any order. Any other error ends a Rebuild.
type Remains interface {
	engine.Reader
	// Lost reports whether records in a range may be lost.
	Lost(engine.KeyRange) bool
}

// Rebuilt describes the state that Rebuild has made, and what it lacks.
type Rebuilt struct {
	Meta layout.Meta
	// BrokenKeys are the first keys of which only a part is lost, in ascending order. The other lost keys are in lost ranges.
	BrokenKeys [][]byte
	// Records of these kinds may be lost.
	Locks, IdempotencyKeys, Transactions bool
}

const (
	maxBrokenKeys = 100
	// maxVersionsPerEntry is more than the versions that one entry can take: each costs a write in a batch.
	maxVersionsPerEntry = 1 << 17
)

// Rebuild passes to emit the records of a state that has all that is whole in r and passes Verify, in any order. meta belongs to r. The
// state gets past the KindGiveUp at index through. Expired keys are left out, and the indexes of expiry times are derived anew.
//
// The entries between meta.Applied and through may have been acknowledged, and may have other results without the lost keys. So new
// versions and fencing tokens begin above all that those can have had.
func Rebuild(r Remains, id ring.PartitionID, meta layout.Meta, through uint64, emit func(key, value []byte) error) (Rebuilt, error) {
	b := &rebuilder{r: r, emit: emit, p: &Partition{id: id, meta: meta}, Rebuilt: Rebuilt{Meta: meta}}
	m := &b.Meta
	m.Keys, m.Bytes, m.Expired, m.ExpiredBytes = 0, 0, 0, 0
	m.Revision += command.Version(1 + (max(through, meta.Applied+1)-meta.Applied-1)*maxVersionsPerEntry)
	m.LastRemoval = m.Revision
	b.Transactions = b.lost(layout.BucketTxn, layout.BucketIncarnation)
	b.IdempotencyKeys = b.lost(layout.BucketIdempotencyKey, layout.BucketIdempotencyKey)
	b.Locks = b.lost(layout.BucketLease, layout.BucketWaiter)
	for _, step := range [...]func() error{b.transactions, b.items, b.idempotencyKeys, b.leases} {
		if err := step(); err != nil {
			return Rebuilt{}, fmt.Errorf("rebuild partition %d: %w", id, err)
		}
	}
	slices.SortFunc(b.BrokenKeys, slices.Compare)
	return b.Rebuilt, emit(layout.RebuiltKey(id), binary.AppendUvarint(nil, through))
}

type rebuilder struct {
	Rebuilt
	r    Remains
	emit func(key, value []byte) error
	p    *Partition // has the old Meta, and the incarnations and locks that stay
}

// lost reports whether records in the buckets from first to last may be lost.
func (b *rebuilder) lost(first, last layout.Bucket) bool {
	return b.r.Lost(engine.KeyRange{Start: layout.AppendPrefix(nil, b.p.id, first), End: layout.AppendPrefix(nil, b.p.id, last+1)})
}

// each calls keep for the records of a bucket. keep emits nothing before it returns ErrCorrupt, which leaves the record out and sets dropped.
func (b *rebuilder) each(bucket layout.Bucket, dropped *bool, keep func(k, value []byte) error) error {
	start, end := layout.BucketRange(b.p.id, bucket)
	return b.r.Scan(start, end, false, func(k, value []byte) (bool, error) {
		err := keep(k, value)
		if errors.Is(err, engine.ErrCorrupt) {
			*dropped, err = true, nil
		}
		return true, err
	})
}

func (b *rebuilder) emitChunks(key func(chunk uint32) []byte, value []byte) error {
	for i := range layout.ChunkCount(uint64(len(value))) {
		rest := value[int(i)*engine.MaxValueBytes:]
		if err := b.emit(key(i), rest[:min(len(rest), engine.MaxValueBytes)]); err != nil {
			return err
		}
	}
	return nil
}

// items comes after transactions, whose locks decide which expiries stay deferred.
func (b *rebuilder) items() error {
	return b.each(layout.BucketItem, new(bool), func(k, value []byte) error {
		err := b.item(k, value)
		if errors.Is(err, engine.ErrCorrupt) && len(b.BrokenKeys) < maxBrokenKeys {
			b.BrokenKeys = append(b.BrokenKeys, slices.Clone(k[layout.PrefixBytes:]))
		}
		return err
	})
}

func (b *rebuilder) item(k, value []byte) error {
	id, key := b.p.id, k[layout.PrefixBytes:]
	rec, err := layout.DecodeItem(value)
	if err != nil {
		return err
	}
	due := b.p.meta.ExpiryThreshold.Passed(rec.ExpiresAt, key)
	if due {
		if _, locked := b.p.locks.Holder(command.ItemSpace, key, true, command.TxnID{}); !locked {
			return nil
		}
		if expired, err := (&liveReader{b.r, id, &b.p.meta.ExpiryThreshold}).expired(key, &rec); expired || err != nil {
			return err
		}
	}
	if rec.Chunked {
		whole, err := rec.Value(b.r, id, key)
		if err != nil {
			return err
		}
		if err := b.emitChunks(func(chunk uint32) []byte { return layout.ItemChunkKey(id, key, chunk) }, whole); err != nil {
			return err
		}
	}
	b.Meta.Keys++
	b.Meta.Bytes += uint64(len(key)) + rec.Length
	b.Meta.Longest = max(b.Meta.Longest, rec.Length)
	err = b.emit(k, value)
	if err == nil && rec.ExpiresAt != 0 {
		err = b.emit(layout.ExpiryKey(id, rec.ExpiresAt, key), binary.AppendUvarint(nil, rec.Length))
	}
	if err == nil && due {
		err = b.emit(layout.DeferredKey(id, key), nil)
	}
	return err
}

func (b *rebuilder) transactions() error {
	if err := b.incarnations(); err != nil {
		return err
	}
	check := &txnVerifier{r: b.r, id: b.p.id, meta: &b.p.meta, p: b.p}
	err := b.each(layout.BucketPastDecisions, new(bool), func(k, value []byte) error {
		if err := check.pastDecisions(k, value); err != nil {
			return err
		}
		return b.emit(k, value)
	})
	if err != nil {
		return err
	}
	return b.each(layout.BucketTxn, &b.Transactions, func(k, value []byte) error {
		if err := check.record(k, value); err != nil {
			return err
		}
		return b.transaction(k, value)
	})
}

// incarnations raises a watermark above its past decisions, if the record is lost that says that the incarnation is forgotten.
func (b *rebuilder) incarnations() error {
	err := b.each(layout.BucketIncarnation, &b.Transactions, func(k, value []byte) error {
		if err := new(txnIndex).loadIncarnation(k, value); err != nil { // a failure must leave nothing in b.p
			return err
		}
		if err := b.p.txns.loadIncarnation(k, value); err != nil || len(k) == layout.IncarnationKeyBytes {
			return err
		}
		return b.emit(k, value)
	})
	if err != nil {
		return err
	}
	for _, n := range b.p.txns.nodes {
		for _, i := range n.incarnations {
			if i.newest.last != 0 && i.newest.last >= n.limit(i) {
				i.watermark = i.newest.last + 1
			}
			if err := b.p.writeIncarnation(emitter{emit: b.emit}, i); err != nil {
				return err
			}
		}
	}
	return nil
}

// emitter is a batch of which only Set may be called.
type emitter struct {
	engine.Batch
	emit func(key, value []byte) error
}

func (e emitter) Set(key, value []byte) error { return e.emit(key, value) }

func (b *rebuilder) transaction(k, value []byte) error {
	t, err := layout.SplitTxnKey(k)
	if err != nil {
		return err
	}
	rec, body, err := decodeTxnRecord(t, value)
	if err == nil && rec.chunked() {
		body, err = readBody(b.r, b.p.id, &rec)
	}
	if err == nil && rec.state == command.TxnYes {
		err = b.lock(&rec, body)
	}
	if err == nil && rec.chunked() {
		err = b.emitChunks(func(chunk uint32) []byte { return layout.TxnChunkKey(b.p.id, t, chunk) }, body)
	}
	if err != nil {
		return err
	}
	return b.emit(k, value)
}

// lock takes the locks of a YES that stays. One whose vote rests on a lost record does not: its commit evaluates it again, could find the
// decision impossible, and would keep the locks for ever.
func (b *rebuilder) lock(rec *txnRecord, body []byte) error {
	prepare, err := decodePrepare(rec.id, slices.Clone(body))
	if err != nil {
		return err
	}
	for i := range prepare.If {
		if err := b.readCondition(&prepare.If[i]); err != nil {
			return err
		}
	}
	for _, op := range slices.Concat(prepare.Then, prepare.Else) {
		if !op.Kind.Traits().Modifies() { // the others fail at no absent key
			continue
		}
		if err := b.readInputs(&op); err != nil {
			return err
		}
	}
	b.p.locks.Acquire(newInDoubt(rec.id, rec.attempt, rec.primary, prepare), locktable.AppendLocks(nil, prepare), nil)
	return nil
}

// readInputs reads the keys from which an operation computes its value.
func (b *rebuilder) readInputs(op *command.TxnOp) (err error) {
	op.VisitLocks(func(_ command.LockSpace, key []byte, exclusive bool) {
		if isEntry := exclusive && !bytes.Equal(key, op.Key); err != nil || isEntry {
			return
		}
		if _, err = Get(b.r, b.p.id, key); errors.Is(err, engine.ErrNotFound) {
			err = nil
		}
	})
	return err
}

func (b *rebuilder) readCondition(c *command.TxnCondition) (err error) {
	switch c.LockSpace() {
	case command.LeaseSpace:
		_, err = lease.FencingToken(b.r, b.p.id, c.Key)
	case command.RangeSpace:
		keys := new(command.Range).Span(c.Key) // without the bounds, which the keys of chunks may exceed
		for _, bucket := range [...]layout.Bucket{layout.BucketItem, layout.BucketItemChunk} {
			prefix := layout.AppendPrefix(nil, b.p.id, bucket)
			if b.r.Lost(engine.KeyRange{Start: slices.Concat(prefix, keys.Start), End: slices.Concat(prefix, keys.End)}) {
				err = engine.Corruptf("a condition counts keys, and some are lost")
			}
		}
	case command.ItemSpace:
		if _, err = Get(b.r, b.p.id, c.Key); errors.Is(err, engine.ErrNotFound) {
			err = nil
		}
	default:
		err = unknownTest(c)
	}
	return err
}

func (b *rebuilder) idempotencyKeys() error {
	return b.each(layout.BucketIdempotencyKey, &b.IdempotencyKeys, func(k, value []byte) error {
		var hash [16]byte
		copy(hash[:], k[layout.PrefixBytes:])
		rec, inline, err := decodeIdempotency(hash, value)
		if err != nil {
			return err
		}
		response, err := readResponse(b.r, b.p.id, &rec, inline)
		if err != nil {
			return err
		}
		if err := b.p.writeIdempotency(emitter{emit: b.emit}, &rec, response); err != nil {
			return err
		}
		return b.emit(layout.IdempotencyExpiryKey(b.p.id, rec.expiresAt, hash[:]), nil)
	})
}

func (b *rebuilder) leases() error {
	dropped, err := lease.Rebuild(b.r, b.p.id, &b.p.meta, b.emit)
	b.Locks = b.Locks || dropped
	return err
}
