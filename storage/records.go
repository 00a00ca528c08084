package storage

import (
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// RecordFunc gets a key with its value. Both are valid until it returns. Its error ends the read.
type RecordFunc func(key, value []byte, contentType string) error

// Records reads the keys of a view that have not expired, without copying them. It is for reads of very many keys, and reuses its memory.
// It is not safe for concurrent use. An ErrCorrupt concerns the partition of the call.
type Records struct {
	view       engine.View
	partitions []*partitionRecords // by their IDs; nil until one is used

	contentType string // the last one, since most records have the same
	key, room   []byte
}

// partitionRecords is what the bookkeeping of a partition says about its keys.
type partitionRecords struct {
	liveReader
	live       int64
	hasExpired bool // some stored keys have expired
}

// NewRecords returns the Records of a view.
func NewRecords(v engine.View) *Records { return &Records{view: v} }

func (r *Records) partition(id ring.PartitionID) (*partitionRecords, error) {
	if int(id) < len(r.partitions) && r.partitions[id] != nil {
		return r.partitions[id], nil
	}
	meta, err := layout.ReadMeta(r.view, id)
	if err != nil {
		return nil, err
	}
	live, _ := meta.Live()
	r.partitions = append(r.partitions, make([]*partitionRecords, max(int(id)+1-len(r.partitions), 0))...)
	r.partitions[id] = &partitionRecords{liveReader{r.view, id, &meta.ExpiryThreshold}, int64(live), meta.Expired > 0}
	return r.partitions[id], nil
}

// Live returns the number of all keys of a partition. hasExpired says that it also stores expired ones, which still have their entries in
// the field indexes.
func (r *Records) Live(id ring.PartitionID) (keys int64, hasExpired bool, _ error) {
	p, err := r.partition(id)
	if err != nil {
		return 0, false, err
	}
	return p.live, p.hasExpired, nil
}

// Range visits the records of a partition in [start, end). A nil end means no bound.
func (r *Records) Range(id ring.PartitionID, start, end []byte, visit RecordFunc) error {
	p, err := r.partition(id)
	if err != nil {
		return err
	}
	items := itemRange(id, start, end)
	return r.view.Scan(items.Start, items.End, false, func(k, stored []byte) (bool, error) {
		return true, r.pass(p, k[layout.PrefixBytes:], stored, visit)
	})
}

// Count calls each for every key of a partition in [start, end), until it returns false or an error. It reads no value if it can.
func (r *Records) Count(id ring.PartitionID, start, end []byte, each func() (bool, error)) error {
	p, err := r.partition(id)
	if err != nil {
		return err
	}
	items := itemRange(id, start, end)
	return r.view.Scan(items.Start, items.End, !p.hasExpired, func(k, stored []byte) (bool, error) {
		if !p.hasExpired {
			return each()
		}
		item, err := layout.DecodeItem(stored)
		if err != nil {
			return false, err
		}
		if expired, err := p.expired(k[layout.PrefixBytes:], &item); expired || err != nil {
			return true, err
		}
		return each()
	})
}

// Has reports whether a partition has a key.
func (r *Records) Has(id ring.PartitionID, key []byte) (bool, error) {
	p, err := r.partition(id)
	if err != nil {
		return false, err
	}
	item, err := p.get(key)
	return item.Exists(), err
}

// Indexed visits the record of an entry in a field index, unless it has expired. It returns fieldindex.ErrDamaged if there is none.
func (r *Records) Indexed(id ring.PartitionID, key []byte, visit RecordFunc) error {
	const roomBytes = 4 << 10
	p, err := r.partition(id)
	if err != nil {
		return err
	}
	if r.room == nil {
		r.room = make([]byte, 0, roomBytes)
	}
	r.key = layout.AppendItemKey(r.key[:0], id, key)
	stored, err := engine.GetInto(r.view, r.room, r.key)
	if errors.Is(err, engine.ErrNotFound) {
		return errNoItem(id)
	}
	if err != nil {
		return err
	}
	return r.pass(p, key, stored, visit)
}

func errNoItem(id ring.PartitionID) error {
	return fmt.Errorf("%w: an entry of partition %d has no item", fieldindex.ErrDamaged, id)
}

// pass visits a stored item, unless it has expired.
func (r *Records) pass(p *partitionRecords, key, stored []byte, visit RecordFunc) error {
	item, err := layout.DecodeItem(stored)
	if err != nil {
		return err
	}
	if expired, err := p.expired(key, &item); expired || err != nil {
		return err
	}
	value, err := peekValue(&item, r.view, p.id, key)
	if err != nil {
		return err
	}
	if r.contentType != string(item.ContentType) {
		r.contentType = string(item.ContentType)
	}
	return visit(key, value, r.contentType)
}

// peekValue returns the value of an item. It aliases the stored item if that contains it.
func peekValue(item *layout.Item, from engine.Reader, id ring.PartitionID, key []byte) ([]byte, error) {
	if item.Chunked {
		return item.Value(from, id, key)
	}
	return item.Inline, nil
}
