package storage

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// HashFormat says what Hash covers. Raise it with every change of that: hashes of different formats are not compared.
const HashFormat = 1

// StateHash is what Hash returns.
type StateHash [sha256.Size]byte

// Hash hashes the state of a partition. It is the same on all replicas that have applied the same entries, and covers everything
// that a client or a later command can see. DESIGN.md lists what it leaves out because replicas may differ in it. It reads the
// whole partition once, and keeps one value in memory.
func Hash(r engine.Reader, id ring.PartitionID) (StateHash, error) {
	h := stateHasher{r: r, id: id, sum: sha256.New()}
	if err := h.run(); err != nil {
		return StateHash{}, fmt.Errorf("hash partition %d: %w", id, err)
	}
	return StateHash(h.sum.Sum(nil)), nil
}

type stateHasher struct {
	r   engine.Reader
	id  ring.PartitionID
	p   *Partition // has only its Meta and its deferred keys
	sum hash.Hash
	buf []byte // reused
}

// notHashed are the buckets that other records determine, in ascending order. Verify compares them with those records. Chunks of
// values are hashed with their items.
var notHashed = []layout.Bucket{
	layout.BucketItemChunk, layout.BucketExpiry, layout.BucketIdempotencyExpiry, layout.BucketLeaseExpiry,
}

func (h *stateHasher) run() error {
	meta, err := layout.ReadMeta(h.r, h.id)
	if err != nil {
		return err
	}
	h.meta(&meta)
	h.p = &Partition{id: h.id, meta: meta}
	if err := h.p.loadDeferred(h.r); err != nil {
		return err
	}
	start, end := layout.StateRange(h.id)
	for _, b := range notHashed {
		from, after := layout.BucketRange(h.id, b)
		if err := h.r.Scan(start, from, false, h.record); err != nil {
			return err
		}
		start = after
	}
	return h.r.Scan(start, end, false, h.record)
}

func (h *stateHasher) meta(m *layout.Meta) {
	keys, bytes := m.Live()
	h.buf = codec.AppendUvarints(h.buf[:0], uint64(m.Revision), uint64(m.LastRemoval), uint64(m.Clock), keys, bytes,
		uint64(m.ExpiryThreshold.At), m.Restore.ID)
	h.buf = append(h.buf, codec.BoolByte(m.Restore.Loading)|codec.BoolByte(m.Restore.Sealed)<<1, codec.BoolByte(m.Restore.GivenUp))
	if m.Restore.Standby { // older builds hash no such partition, so HashFormat stays
		h.buf = command.AppendStandbyProgress(h.buf, &m.Restore.Progress)
	}
	if m.Suspension != 0 { // the same holds for this
		h.buf = binary.AppendUvarint(h.buf, m.Suspension)
	}
	if len(m.Timelines) > 0 { // and for these
		h.buf = layout.AppendTimelines(h.buf, m.Timelines)
	}
	if m.Switchover != (layout.Switchover{}) {
		h.buf = m.Switchover.Append(h.buf)
	}
	if m.ProtectedFrom != 0 {
		h.buf = binary.AppendUvarint(h.buf, uint64(m.ProtectedFrom))
	}
	h.add(m.ExpiryThreshold.Key, h.buf)
}

// add hashes a key and a value so that no other pair gives the same bytes.
func (h *stateHasher) add(key, value []byte) {
	var lengths [2 * binary.MaxVarintLen64]byte
	h.sum.Write(codec.AppendUvarints(lengths[:0], uint64(len(key)), uint64(len(value))))
	h.sum.Write(key)
	h.sum.Write(value)
}

func (h *stateHasher) record(k, value []byte) (bool, error) {
	key := k[layout.PrefixBytes-1:]
	switch layout.Bucket(key[0]) {
	case layout.BucketItem:
		return true, h.item(key, value)
	case layout.BucketTxn:
		return true, h.txn(k, value)
	}
	h.add(key, value)
	return true, nil
}

// item skips expired keys: they are absent, and deleted from the engine at some later time.
func (h *stateHasher) item(key, value []byte) error {
	rec, err := layout.DecodeItem(value)
	if err != nil {
		return err
	}
	if h.p.expired(key[1:], &rec) {
		return nil
	}
	full, stored := rec.Inline, rec
	if rec.Chunked {
		if full, err = rec.Value(h.r, h.id, key[1:]); err != nil {
			return err
		}
	}
	stored.Chunked, stored.Inline = false, nil
	h.buf = layout.AppendItem(h.buf[:0], &stored)
	h.add(key, h.buf)
	h.add(nil, full)
	return nil
}

// txn hashes a transaction record without the bound of its commit's size, which depends on Meta.Longest.
func (h *stateHasher) txn(k, value []byte) error {
	id, err := layout.SplitTxnKey(k)
	if err != nil {
		return err
	}
	rec, inline, err := decodeTxnRecord(id, value)
	if err != nil {
		return err
	}
	rec.cost = 0
	h.buf = appendTxnRecord(h.buf[:0], &rec)
	h.add(k[layout.PrefixBytes-1:], h.buf)
	h.add(nil, inline)
	return nil
}
