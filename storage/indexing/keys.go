// Package indexing keeps the entries of a node's field indexes equal to what its items imply. storage/DESIGN.md has the invariants.
//
// The entries are derived data of one node. The package writes only to layout.IndexPartition, after the state machine has written, and
// damage in its records fails no batch. So it cannot change the result of a log entry. Its errors contain no engine key, since those have
// the values of fields. It has no clock and no goroutine, and the engine has all of its progress.
package indexing

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// The last bytes of the keys of the catalog. They are on disk.
const (
	metaRoot       = 'f' // in BucketMeta
	kindState      = 's' // after an ID in BucketFieldCatalog
	kindDefinition = 'd'
)

const idBytes = 8

func rootKey() []byte { return layout.MetaKey(layout.IndexPartition, metaRoot) }

func catalogKey(id fieldindex.ID, kind byte) []byte {
	return append(appendID(layout.AppendPrefix(nil, layout.IndexPartition, layout.BucketFieldCatalog), id), kind)
}

func appendID(dst []byte, id fieldindex.ID) []byte {
	return binary.BigEndian.AppendUint64(dst, uint64(id))
}

func appendPartition(dst []byte, p ring.PartitionID) []byte {
	return binary.BigEndian.AppendUint16(dst, uint16(p))
}

// A stem is the part of an entry's key before the key of its record: the ID of the index, and the encoded fields.
type stem []byte

func (s stem) id() fieldindex.ID { return fieldindex.ID(binary.BigEndian.Uint64(s)) }

func appendEntryKey(dst []byte, s stem, key []byte) []byte {
	return append(append(layout.AppendPrefix(dst, layout.IndexPartition, layout.BucketFieldEntry), s...), key...)
}

// decodeEntry returns the position and the partition of a stored entry. The position aliases k.
func decodeEntry(k, value []byte) (position []byte, p ring.PartitionID, err error) {
	if len(value) != 2 {
		return nil, 0, damaged("an entry does not decode")
	}
	return k[layout.PrefixBytes+idBytes:], ring.PartitionID(binary.BigEndian.Uint16(value)), nil
}

func appendReverseKey(dst []byte, p ring.PartitionID, key []byte) []byte {
	return append(appendPartition(layout.AppendPrefix(dst, layout.IndexPartition, layout.BucketFieldReverse), p), key...)
}

func appendTallyKey(dst []byte, p ring.PartitionID) []byte {
	return appendPartition(layout.AppendPrefix(dst, layout.IndexPartition, layout.BucketFieldTally), p)
}

// below returns the range of the engine keys that begin with prefix.
func below(prefix []byte) engine.KeyRange {
	return engine.KeyRange{Start: prefix, End: codec.PrefixEnd(prefix)}
}

// damaged returns a fieldindex.ErrDamaged that says what is wrong.
func damaged(what string) error { return fmt.Errorf("%w: %s", fieldindex.ErrDamaged, what) }

// asDamaged converts the error of reading one of this package's records. It drops the engine's text, which may contain a key.
func asDamaged(err error, what string) error {
	if errors.Is(err, engine.ErrCorrupt) {
		return damaged(what + " cannot be read")
	}
	return err
}

// get returns one of this package's records, or nil if it is absent. what names it in errors.
func get(r engine.Reader, key []byte, what string) ([]byte, error) {
	value, err := r.Get(key)
	if errors.Is(err, engine.ErrNotFound) {
		return nil, nil
	}
	return value, asDamaged(err, what)
}

// setOrDelete stores a record, or deletes it if the value is empty.
func setOrDelete(b engine.Batch, key, value []byte) error {
	if len(value) == 0 {
		return b.Delete(key)
	}
	return b.Set(key, value)
}
