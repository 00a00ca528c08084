package indexing

import (
	"bytes"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// The work of a step is the bytes that it reads and writes. A step ends after about stepBytes, which is about 150 records of 250 bytes and
// takes under a millisecond. It counts as at least seekBytes, for its scans.
const (
	stepBytes = 128 << 10
	seekBytes = 4 << 10
)

// Reconcile takes one step towards making a pending partition complete, and returns its work. It is the one procedure for first builds,
// drops, installed snapshots, deleted replicas and crashes after an overflow. Any writes may come between two steps.
//
// With dropped it only deletes the entries of the indexes that are dropped. Otherwise it makes a pass for the live ones, which deletes
// those too. The work is 0 if there is nothing to do, or if that pass meets a marker: the items may then lack their chunks. An
// engine.ErrCorrupt concerns an item, and has changed nothing.
func (k *Keeper) Reconcile(p ring.PartitionID, dropped bool) (work int, err error) {
	err = k.update(func(b engine.Batch) (err error) {
		prefix, ok := k.catalog.nextPrefix(p, dropped)
		if !ok {
			return nil
		}
		if !dropped {
			if marker, err := layout.ReadMarker(b, p); err != nil || marker.Kind != layout.NoMarker {
				return err
			}
		}
		work, err = k.advance(b, p, prefix, dropped)
		return err
	})
	return work, err
}

// nextPrefix returns the shortest prefix of the live or the dropped indexes that are pending in p. One pass completes all below it.
func (c *catalog) nextPrefix(p ring.PartitionID, dropped bool) (prefix []byte, ok bool) {
	for i := range c.indexes {
		if x := &c.indexes[i]; x.dropped == dropped && x.pending.has(p) && (!ok || len(x.Prefix) < len(prefix)) {
			prefix, ok = x.Prefix, true
		}
	}
	return prefix, ok
}

// advance takes the next step of the pass over a prefix in p, or begins that pass.
func (k *Keeper) advance(b engine.Batch, p ring.PartitionID, prefix []byte, pruning bool) (work int, err error) {
	c := k.catalog
	s := step{writer: &k.writer, pruning: pruning}
	visited, from := c.pass.visited, c.next
	if c.pass.partition != p || !bytes.Equal(c.pass.prefix, prefix) || c.pass.pruning != pruning || len(from) == 0 {
		visited, from = 0, prefix
	}
	s.begin(b, p)
	next, err := s.run(prefix, from)
	if err != nil {
		return 0, err
	}
	c.pass, c.next = pass{p, prefix, visited + s.visited, pruning}, next
	if next == nil {
		c.completePass()
	}
	return max(s.work(), seekBytes), s.end()
}

// completePass notes that the indexes below the prefix of the pass are complete in its partition: all, or after pruning the dropped ones.
func (c *catalog) completePass() {
	for i := range c.indexes {
		if x := &c.indexes[i]; bytes.HasPrefix(x.Prefix, c.pass.prefix) && (x.dropped || !c.pass.pruning) {
			x.pending = x.pending.without(c.pass.partition)
		}
	}
	c.endPass()
}

// step reads the items and the reverse records of one range side by side, and reconciles each key that has either.
type step struct {
	*writer
	pruning   bool // see pass; the step then reads no item
	readBytes int
	visited   uint64 // items
}

// record is a key without its partition and bucket, and its value in that bucket.
type record struct{ key, value []byte }

func (s *step) work() int { return s.readBytes + s.batch.Size() }

// run reconciles some keys below a prefix, from a key on. It returns the key at which the next step begins, or nil after the last.
func (s *step) run(prefix, from []byte) (next []byte, err error) {
	reverses, until, err := readPage(s.batch, appendReverseKey(nil, s.partition, nil), prefix, from)
	if err != nil {
		return nil, asDamaged(err, "a reverse record")
	}
	// take reconciles the keys before key that have no item, and then key, unless that is nil. It sets next when the step is full.
	take := func(key, item []byte) (more bool, err error) {
		for ; len(reverses) > 0 && (key == nil || bytes.Compare(reverses[0].key, key) < 0); reverses = reverses[1:] {
			if next, err = s.take(reverses[0].key, nil, reverses[0].value); next != nil || err != nil {
				return false, err
			}
		}
		var stored []byte
		if len(reverses) > 0 && bytes.Equal(reverses[0].key, key) {
			stored, reverses = reverses[0].value, reverses[1:]
		}
		if key != nil {
			next, err = s.take(key, item, stored)
		}
		return next == nil, err
	}
	end := below(layout.AppendItemKey(nil, s.partition, prefix)).End
	if until != nil {
		end = layout.AppendItemKey(nil, s.partition, until)
	}
	if !s.pruning {
		err = s.batch.Scan(layout.AppendItemKey(nil, s.partition, from), end, false, func(k, item []byte) (bool, error) {
			return take(k[layout.PrefixBytes:], item)
		})
	}
	if err == nil && next == nil {
		_, err = take(nil, nil)
	}
	if next == nil {
		next = until
	}
	return next, err
}

// take reconciles one key. If the step is full, it returns the key instead, as the one at which the next step begins.
func (s *step) take(key, item, stored []byte) (next []byte, err error) {
	if s.work() >= stepBytes {
		return slices.Clone(key), nil
	}
	s.readBytes += len(key) + len(item) + len(stored) + engine.WriteOverhead
	if s.pruning {
		return nil, s.prune(key, stored)
	}
	chunkBytes, err := s.reconcile(key, item, stored)
	s.readBytes += chunkBytes
	if item != nil {
		s.visited++
	}
	return nil, err
}

// pageBytes is about as many reverse records as one step can use.
const pageBytes = stepBytes / 4

// readPage returns the first records of a bucket whose keys begin with prefix, from a key on. next is the key after them, or nil if there
// is none. bucket is the part of the engine keys before the keys.
func readPage(r engine.Reader, bucket, prefix, from []byte) (records []record, next []byte, err error) {
	size := 0
	err = r.Scan(slices.Concat(bucket, from), below(slices.Concat(bucket, prefix)).End, false, func(k, value []byte) (bool, error) {
		key := slices.Clone(k[len(bucket):])
		if size >= pageBytes {
			next = key
			return false, nil
		}
		size += len(key) + len(value)
		records = append(records, record{key, slices.Clone(value)})
		return true, nil
	})
	return records, next, err
}
