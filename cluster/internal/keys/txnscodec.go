package keys

import (
	"encoding/binary"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// The requests of txns on their way between nodes.

type readKeysRequest struct{ keys, locks [][]byte }

// encodeReadKeys encodes: partition u16, the number of keys, the keys, the names of locks to the end.
func encodeReadKeys(p ring.PartitionID, r readKeysRequest) []byte {
	b := binary.AppendUvarint(router.AppendPartition(nil, p), uint64(len(r.keys)))
	for _, k := range r.keys {
		b = codec.AppendBytes(b, k)
	}
	for _, k := range r.locks {
		b = codec.AppendBytes(b, k)
	}
	return b
}

// decodeReadKeys decodes what encodeReadKeys wrote behind the partition.
func decodeReadKeys(b []byte) (req readKeysRequest, err error) {
	r := codec.Decoder{Rest: b}
	for n := r.UpTo(uint64(len(b))); n > 0 && r.Err == nil; n-- {
		req.keys = append(req.keys, r.Bytes())
	}
	for len(r.Rest) > 0 {
		req.locks = append(req.locks, r.Bytes())
	}
	if r.Err != nil {
		return readKeysRequest{}, router.ErrMalformed
	}
	return req, nil
}

const txnIDBytes = 16

func encodeTxnID(p ring.PartitionID, id command.TxnID) []byte {
	b := binary.BigEndian.AppendUint32(router.AppendPartition(nil, p), uint32(id.Node))
	b = binary.BigEndian.AppendUint32(b, id.Incarnation)
	return binary.BigEndian.AppendUint64(b, id.Seq)
}

func decodeTxnID(b []byte) (command.TxnID, error) {
	if len(b) != txnIDBytes {
		return command.TxnID{}, router.ErrMalformed
	}
	return command.TxnID{
		Node: ring.NodeID(binary.BigEndian.Uint32(b)), Incarnation: binary.BigEndian.Uint32(b[4:]), Seq: binary.BigEndian.Uint64(b[8:]),
	}, nil
}

// encodeIdempotencyKey encodes: partition, key and body hash of an idempotency key.
func encodeIdempotencyKey(p ring.PartitionID, t *command.IdempotencyKey) []byte {
	return append(append(router.AppendPartition(nil, p), t.Hash[:]...), t.BodyHash[:]...)
}

func decodeIdempotencyKey(b []byte) (*command.IdempotencyKey, error) {
	t := &command.IdempotencyKey{}
	if len(b) != len(t.Hash)+len(t.BodyHash) {
		return nil, router.ErrMalformed
	}
	copy(t.BodyHash[:], b[copy(t.Hash[:], b):])
	return t, nil
}

func encodeKeyRecord(r command.KeyRecord) []byte      { return command.AppendKeyRecord(nil, &r) }
func encodeReadSet(set command.ReadSet) []byte        { return command.AppendReadSet(nil, &set) }
func encodeTxnStatus(status command.TxnStatus) []byte { return command.AppendTxnStatus(nil, &status) }
