package keys

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// The requests of store, and items, on their way between nodes.

type getRequest struct {
	key   []byte
	stale bool
}

// encodeGet encodes: partition, 1 for a stale read else 0, key.
func encodeGet(p ring.PartitionID, r getRequest) []byte {
	b := append(router.AppendPartition(make([]byte, 0, 3+len(r.key)), p), 0)
	if r.stale {
		b[2] = 1
	}
	return append(b, r.key...)
}

func decodeGet(b []byte) (getRequest, error) {
	if len(b) < 1 {
		return getRequest{}, router.ErrMalformed
	}
	return getRequest{key: b[1:], stale: b[0] == 1}, nil
}

func encodeItem(it Item) []byte {
	const numbers = 40 // bytes at most, beside the three fields
	return appendItem(make([]byte, 0, len(it.Key)+len(it.ContentType)+len(it.Value)+numbers), &it)
}

// appendItem encodes an item of an answer: version, TTL left in ms (0: none), partition, then key, content type and value, each
// with its length. Integers are uvarints.
func appendItem(dst []byte, it *Item) []byte {
	dst = binary.AppendUvarint(dst, uint64(it.Version))
	dst = binary.AppendUvarint(dst, uint64(it.TTL/time.Millisecond))
	dst = binary.AppendUvarint(dst, uint64(it.Partition))
	dst = codec.AppendBytes(dst, it.Key)
	dst = codec.AppendBytes(dst, []byte(it.ContentType))
	return codec.AppendBytes(dst, it.Value)
}

// decodeItem decodes one item. Bytes behind it are an error.
func decodeItem(b []byte) (Item, error) {
	r := codec.Decoder{Rest: b}
	it := nextItem(&r)
	if r.Finish() != nil {
		return Item{}, router.ErrMalformed
	}
	return it, nil
}

const maxTTLMillis = math.MaxInt64 / int64(time.Millisecond)

// nextItem decodes one of several items.
func nextItem(r *codec.Decoder) Item {
	it := Item{
		Item:      storage.Item{Version: command.Version(r.Uvarint())},
		TTL:       time.Duration(r.UpTo(uint64(maxTTLMillis))) * time.Millisecond,
		Partition: ring.PartitionID(r.UpTo(math.MaxUint16)),
	}
	it.Key = r.Bytes()
	it.ContentType = string(r.Bytes())
	it.Value = r.Bytes()
	return it
}
