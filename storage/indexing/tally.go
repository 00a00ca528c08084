package indexing

import (
	"encoding/binary"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// tally sums up the entries that one partition has in each index. It gives their size without a scan. It also lets the scrub compare the
// entries with the items, although these are in another order.
type tally []indexTally

type indexTally struct {
	id       fieldindex.ID
	keyBytes uint64 // the sum of the lengths of the entries' keys; never 0 in a stored tally
	sum      uint64 // of the checksums of those keys
}

// add counts the entry with an engine key once more, or with times -1 once less.
func (t *tally) add(id fieldindex.ID, entryKey []byte, times int64) {
	i := slices.IndexFunc(*t, func(x indexTally) bool { return x.id == id })
	if i < 0 {
		i = len(*t)
		*t = append(*t, indexTally{id: id})
	}
	x := &(*t)[i]
	x.keyBytes += uint64(times * int64(len(entryKey)))
	x.sum += uint64(times * int64(codec.Checksum(entryKey)))
	if x.keyBytes == 0 && x.sum == 0 { // the scrub subtracts the entries, and must see a sum that is left
		*t = slices.Delete(*t, i, i+1)
	}
}

// of returns the part of one index. Its numbers are 0 if that has no entry.
func (t tally) of(id fieldindex.ID) indexTally {
	if i := slices.IndexFunc(t, func(x indexTally) bool { return x.id == id }); i >= 0 {
		return t[i]
	}
	return indexTally{id: id}
}

// bytes is about the size of the entries and of their parts of the reverse records, which repeat them.
func (x indexTally) bytes() int64 { return 2 * int64(x.keyBytes) }

func (t tally) append(dst []byte) []byte {
	for _, x := range t {
		dst = binary.BigEndian.AppendUint64(binary.AppendUvarint(appendID(dst, x.id), x.keyBytes), x.sum)
	}
	return dst
}

// decode replaces t by what append has encoded.
func (t *tally) decode(value []byte) error {
	*t = (*t)[:0]
	d := codec.NewDecoder(value)
	for len(d.Rest) > 0 {
		*t = append(*t, indexTally{id: fieldindex.ID(d.Uint64()), keyBytes: d.Uvarint(), sum: d.Uint64()})
	}
	if d.Finish() != nil {
		return damaged("a tally does not decode")
	}
	return nil
}

// read replaces t by the stored tally of a partition.
func (t *tally) read(r engine.Reader, p ring.PartitionID) error {
	var room [8]byte
	value, err := get(r, appendTallyKey(room[:0], p), "a tally")
	if err != nil {
		return err
	}
	return t.decode(value)
}
