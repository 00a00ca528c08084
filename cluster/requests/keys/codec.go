package keys

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// The requests and answers on their way between nodes. Encodings never change, see router.Number. An encoder of a request writes the
// partition first, and its decoder gets the rest. Integers are uvarints and byte strings have their length before them, unless a
// comment says otherwise.

// Decoded returns v, which was read from d, or ErrMalformed if d has failed or has bytes left.
func Decoded[T any](d *codec.Decoder, v T) (T, error) {
	if d.Finish() != nil {
		return *new(T), router.ErrMalformed
	}
	return v, nil
}

// encodeFixed encodes a request of a fixed size: its fields in their order, big-endian. It is for rare calls, since it uses reflection.
func encodeFixed[T command.TxnID | *command.IdempotencyKey](p ring.PartitionID, v T) []byte {
	b, _ := binary.Append(router.AppendPartition(nil, p), binary.BigEndian, v) // fails only for types without a fixed size
	return b
}

func decodeFixed[T command.TxnID | command.IdempotencyKey | uint64](b []byte) (v T, err error) {
	if n, err := binary.Decode(b, binary.BigEndian, &v); err != nil || n != len(b) {
		return *new(T), router.ErrMalformed
	}
	return v, nil
}

func decodeIdempotencyKey(b []byte) (*command.IdempotencyKey, error) {
	key, err := decodeFixed[command.IdempotencyKey](b)
	return &key, err
}

func encodeIndex(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

// byValue makes an encoder of responses of one of package command.
func byValue[T any](appendTo func(dst []byte, v *T) []byte) func(T) []byte {
	return func(v T) []byte { return appendTo(nil, &v) }
}

type getRequest struct {
	key   []byte
	stale bool
}

// encodeGet encodes a byte, 1 for a stale read, and the key to the end.
func encodeGet(p ring.PartitionID, r getRequest) []byte {
	b := router.AppendPartition(make([]byte, 0, 3+len(r.key)), p)
	return append(append(b, codec.BoolByte(r.stale)), r.key...)
}

func decodeGet(b []byte) (getRequest, error) {
	d := codec.NewDecoder(b)
	return Decoded(&d, getRequest{stale: d.Byte() == 1, key: d.Next(max(len(b)-1, 0))})
}

func encodeItem(it Item) []byte {
	const numbers = 40 // bytes at most, beside the three fields
	return AppendItem(make([]byte, 0, len(it.Key)+len(it.ContentType)+len(it.Value)+numbers), &it)
}

// AppendItem encodes version, TTL left in ms (0: none), partition, key, content type and value.
func AppendItem(dst []byte, it *Item) []byte {
	dst = codec.AppendUvarints(dst, uint64(it.Version), uint64(it.TTL/time.Millisecond), uint64(it.Partition))
	dst = codec.AppendBytes(dst, it.Key)
	dst = codec.AppendBytes(dst, []byte(it.ContentType))
	return codec.AppendBytes(dst, it.Value)
}

func decodeItem(b []byte) (Item, error) {
	d := codec.NewDecoder(b)
	return Decoded(&d, NextItem(&d))
}

// NextItem decodes what AppendItem has encoded.
func NextItem(d *codec.Decoder) (it Item) {
	it.Version, it.TTL, it.Partition = command.Version(d.Uvarint()), nextMillis(d, math.MaxInt64), NextPartition(d)
	it.Key, it.ContentType, it.Value = d.Bytes(), string(d.Bytes()), d.Bytes()
	return it
}

// NextPartition decodes a partition from a uvarint.
func NextPartition(d *codec.Decoder) ring.PartitionID {
	return ring.PartitionID(d.UpTo(math.MaxUint16))
}

func nextMillis(d *codec.Decoder, limit time.Duration) time.Duration {
	return time.Duration(d.UpTo(uint64(limit/time.Millisecond))) * time.Millisecond
}

// AppendPartitions encodes their number, and each as a u16.
func AppendPartitions(dst []byte, partitions []ring.PartitionID) []byte {
	dst = binary.AppendUvarint(slices.Grow(dst, 3+2*len(partitions)), uint64(len(partitions)))
	for _, p := range partitions {
		dst = router.AppendPartition(dst, p)
	}
	return dst
}

// NextPartitions decodes what AppendPartitions has encoded.
func NextPartitions(d *codec.Decoder) []ring.PartitionID {
	b := d.Next(2 * int(d.UpTo(math.MaxUint16)))
	if len(b) == 0 {
		return nil
	}
	partitions := make([]ring.PartitionID, len(b)/2)
	for i := range partitions {
		partitions[i] = ring.PartitionID(binary.BigEndian.Uint16(b[2*i:]))
	}
	return partitions
}

func encodePartitions(p ring.PartitionID, partitions []ring.PartitionID) []byte {
	return AppendPartitions(router.AppendPartition(nil, p), partitions)
}

func decodePartitions(b []byte) ([]ring.PartitionID, error) {
	d := codec.NewDecoder(b)
	return Decoded(&d, NextPartitions(&d))
}

// encodeIndexes encodes indexes to the end.
func encodeIndexes(indexes []uint64) []byte { return codec.AppendUvarints(nil, indexes...) }

func decodeIndexes(b []byte) (indexes []uint64, err error) {
	d := codec.NewDecoder(b)
	for len(d.Rest) > 0 {
		indexes = append(indexes, d.Uvarint())
	}
	return Decoded(&d, indexes)
}

type readKeysRequest struct{ keys, locks [][]byte }

// encodeReadKeys encodes the number of keys, the keys, and the names of locks to the end.
func encodeReadKeys(p ring.PartitionID, r readKeysRequest) []byte {
	b := binary.AppendUvarint(router.AppendPartition(nil, p), uint64(len(r.keys)))
	for _, k := range slices.Concat(r.keys, r.locks) {
		b = codec.AppendBytes(b, k)
	}
	return b
}

func decodeReadKeys(b []byte) (req readKeysRequest, err error) {
	d := codec.NewDecoder(b)
	for range d.Count(1) {
		req.keys = append(req.keys, d.Bytes())
	}
	for len(d.Rest) > 0 {
		req.locks = append(req.locks, d.Bytes())
	}
	return Decoded(&d, req)
}

func decodeName(b []byte) ([]byte, error) {
	if len(b) == 0 {
		return nil, router.ErrMalformed
	}
	return b, nil
}

// encodeLease encodes fencing token, TTL, the number of waiters, and the owner to the end.
func encodeLease(l lease.Lease) []byte {
	return append(codec.AppendUvarints(nil, uint64(l.FencingToken), uint64(l.TTL), uint64(l.Waiters)), l.Owner...)
}

func decodeLease(b []byte) (lease.Lease, error) {
	d := codec.NewDecoder(b)
	l := lease.Lease{FencingToken: command.Version(d.UpTo(1 << 53)), TTL: command.Millis(d.UpTo(1 << 53)), Waiters: int(d.UpTo(1 << 31))}
	if l.Owner = string(d.Next(len(d.Rest))); l.FencingToken == 0 {
		d.Fail(codec.ErrEmpty)
	}
	return Decoded(&d, l)
}

// encodeHistoryQuery encodes the wait in ms, the bytes, the number of wants, and of each the partition and the index. A prefix may
// follow.
func encodeHistoryQuery(p ring.PartitionID, q watch.Query) []byte {
	dst := codec.AppendUvarints(router.AppendPartition(nil, p), uint64(q.Wait/time.Millisecond), uint64(q.MaxBytes), uint64(len(q.Wants)))
	for _, w := range q.Wants {
		dst = codec.AppendUvarints(dst, uint64(w.Partition), w.After)
	}
	if len(q.Prefix) > 0 {
		dst = codec.AppendBytes(dst, q.Prefix)
	}
	return dst
}

func decodeHistoryQuery(b []byte) (watch.Query, error) {
	d := codec.NewDecoder(b)
	q := watch.Query{Wait: nextMillis(&d, maxHistoryWait), MaxBytes: int(d.UpTo(maxHistoryBytes))}
	for n := d.UpTo(maxHistoryWants); n > 0 && d.Err == nil; n-- {
		q.Wants = append(q.Wants, watch.Want{Partition: NextPartition(&d), After: d.Uvarint()})
	}
	if len(d.Rest) > 0 {
		q.Prefix = d.Bytes()
	}
	return Decoded(&d, q)
}

// encodeHistoryAnswers encodes of each answer the partition, the status and, if it has one, the history.
func encodeHistoryAnswers(answers []watch.Answer) (dst []byte) {
	for i := range answers {
		a := &answers[i]
		dst = codec.AppendUvarints(dst, uint64(a.Partition), uint64(a.Status))
		if a.Status == watch.Found {
			dst = codec.AppendBytes(dst, change.AppendHistory(nil, &a.History))
		}
	}
	return dst
}

func decodeHistoryAnswers(b []byte) (answers []watch.Answer, err error) {
	d := codec.NewDecoder(b)
	for len(d.Rest) > 0 {
		a := watch.Answer{Partition: NextPartition(&d), Status: watch.ReadStatus(d.UpTo(uint64(watch.NoReplica)))}
		if a.Status == watch.Found && d.Err == nil {
			if a.History, err = change.DecodeHistory(d.Bytes()); err != nil {
				return nil, err
			}
		}
		answers = append(answers, a)
	}
	return Decoded(&d, answers)
}
