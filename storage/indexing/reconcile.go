package indexing

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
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
// With pruning it only deletes the entries of the indexes that are dropped. Otherwise it makes a backfill for the live ones, which deletes
// those too. The work is 0 if there is nothing to do, or if that backfill meets a marker: the items may then lack their chunks. An
// engine.ErrCorrupt concerns an item, and has changed nothing. The next steps then take the other prefixes of p first.
func (k *Keeper) Reconcile(p ring.PartitionID, pruning bool) (work int, err error) {
	err = k.update(func(b engine.Batch) (err error) {
		prefix, ok := k.nextPrefix(p, pruning)
		if !ok {
			return nil
		}
		if !pruning {
			if marker, err := layout.ReadMarker(b, p); err != nil || marker.Kind != layout.NoMarker {
				return err
			}
		}
		work, err = k.advance(b, p, prefix, pruning)
		if errors.Is(err, engine.ErrCorrupt) {
			k.unreadable[p] = append(k.unreadable[p], prefix)
		}
		return err
	})
	return work, err
}

// nextPrefix returns the prefix of the next backfill in p. It returns to an unreadable one only when no other is pending, so one lost
// record stops only the indexes that cover it.
func (k *Keeper) nextPrefix(p ring.PartitionID, pruning bool) (prefix []byte, ok bool) {
	if !pruning { // pruning reads no item
		if prefix, ok = k.catalog.shortestPending(p, false, k.unreadable[p]); ok {
			return prefix, true
		}
		delete(k.unreadable, p)
	}
	return k.catalog.shortestPending(p, pruning, nil)
}

// shortestPending returns the shortest prefix of the live or the dropped indexes that are pending in p, except for some. One backfill
// completes all below it.
func (c *catalog) shortestPending(p ring.PartitionID, dropped bool, except [][]byte) (prefix []byte, ok bool) {
	for i := range c.indexes {
		x := &c.indexes[i]
		excepted := slices.ContainsFunc(except, func(other []byte) bool { return bytes.Equal(other, x.Prefix) })
		if x.dropped == dropped && x.pending.has(p) && !excepted && (!ok || len(x.Prefix) < len(prefix)) {
			prefix, ok = x.Prefix, true
		}
	}
	return prefix, ok
}

// advance takes the next step of the backfill over a prefix in p, or begins that backfill.
func (k *Keeper) advance(b engine.Batch, p ring.PartitionID, prefix []byte, pruning bool) (work int, err error) {
	c := k.catalog
	s := step{writer: &k.writer, pruning: pruning, items: k.items[:0]}
	visited, from := c.backfill.visited, c.next
	if c.backfill.partition != p || !bytes.Equal(c.backfill.prefix, prefix) || c.backfill.pruning != pruning || len(from) == 0 {
		visited, from = 0, prefix
	}
	s.begin(b, p)
	next, err := s.run(prefix, from)
	k.items = s.items
	if err != nil {
		return 0, err
	}
	c.backfill, c.next = backfill{p, prefix, visited + s.visited, pruning}, next
	if next == nil {
		c.completeBackfill()
	}
	return max(s.work(), seekBytes), s.end()
}

// completeBackfill notes that the indexes below the prefix of the backfill are complete in its partition: all, or after pruning the dropped
// ones.
func (c *catalog) completeBackfill() {
	for i := range c.indexes {
		if x := &c.indexes[i]; bytes.HasPrefix(x.Prefix, c.backfill.prefix) && (x.dropped || !c.backfill.pruning) {
			x.pending = x.pending.without(c.backfill.partition)
		}
	}
	c.endBackfill()
}

// step reads the items and the reverse records of one range side by side, and reconciles each key that has either.
type step struct {
	*writer
	pruning bool // see backfill; the step then reads no item

	items     []byte          // that are read: each key and item with their lengths
	reverses  []storedReverse // that are read and not handled yet, in ascending order
	next      []byte          // once the step is full, the key at which the next one begins
	readBytes int
	visited   uint64 // items
}

type storedReverse struct{ key, value []byte }

func (s *step) work() int { return s.readBytes + s.batch.Size() }

// run reconciles some keys below a prefix, from a key on. It returns the key at which the next step begins, or nil after the last.
func (s *step) run(prefix, from []byte) (next []byte, err error) {
	var until []byte
	if !s.pruning {
		if until, err = s.readItems(prefix, from); err != nil {
			return nil, err
		}
	}
	if until, err = s.readReverses(prefix, from, until); err != nil {
		return nil, err
	}
	for d := codec.NewDecoder(s.items); len(d.Rest) > 0 && err == nil && s.next == nil; {
		key, item := d.Bytes(), d.Bytes()
		if until != nil && bytes.Compare(key, until) >= 0 {
			break
		}
		err = s.takeItem(key, item)
	}
	if err == nil {
		err = s.takeOrphans(nil)
	}
	if s.next == nil {
		return until, err
	}
	return s.next, err
}

// itemBytes limits the bytes of the items that one step reads. The other half of stepBytes is for the entries that it writes.
const itemBytes = stepBytes / 2

// readItems reads the first items below a prefix, from a key on. It returns the key after them, or nil if there is none.
//
// That key bounds the search for reverse records. After a drop those are all deleted, and the engine steps over each until merges have
// removed it. Without the bound, each step of the next build would step over the whole rest of the partition.
func (s *step) readItems(prefix, from []byte) (until []byte, err error) {
	start, end := layout.AppendItemKey(nil, s.partition, from), codec.PrefixEnd(layout.AppendItemKey(nil, s.partition, prefix))
	size := 0
	err = s.batch.Scan(start, end, false, func(k, item []byte) (bool, error) {
		key := k[layout.PrefixBytes:]
		if size >= itemBytes {
			until = slices.Clone(key)
			return false, nil
		}
		size += len(k) + len(item) + engine.WriteOverhead
		s.items = codec.AppendBytes(codec.AppendBytes(s.items, key), item)
		return true, nil
	})
	return until, err
}

// reverseBytes is about as many reverse records as one step can use.
const reverseBytes = stepBytes / 4

// readReverses reads the first reverse records below a prefix, from a key on, and before limit unless that is nil. It returns the key after
// them, or limit if there is none.
func (s *step) readReverses(prefix, from, limit []byte) (until []byte, err error) {
	start, end := appendReverseKey(nil, s.partition, from), codec.PrefixEnd(appendReverseKey(nil, s.partition, prefix))
	if until = limit; limit != nil {
		end = appendReverseKey(nil, s.partition, limit)
	}
	size := 0
	err = s.batch.Scan(start, end, false, func(k, value []byte) (bool, error) {
		key := slices.Clone(k[len(start)-len(from):])
		if size >= reverseBytes {
			until = key
			return false, nil
		}
		size += len(key) + len(value)
		s.reverses = append(s.reverses, storedReverse{key, slices.Clone(value)})
		return true, nil
	})
	return until, asDamaged(err, "a reverse record")
}

// takeItem takes the key of an item, after the reverse records before it.
func (s *step) takeItem(key, item []byte) error {
	if err := s.takeOrphans(key); err != nil || s.next != nil {
		return err
	}
	var stored []byte
	if len(s.reverses) > 0 && bytes.Equal(s.reverses[0].key, key) {
		stored = s.reverses[0].value
		s.reverses = s.reverses[1:]
	}
	return s.take(key, item, stored)
}

// takeOrphans takes the reverse records before a key, or all if that is nil. The scan has found no item for them.
func (s *step) takeOrphans(before []byte) (err error) {
	for err == nil && s.next == nil && len(s.reverses) > 0 && (before == nil || bytes.Compare(s.reverses[0].key, before) < 0) {
		err = s.take(s.reverses[0].key, nil, s.reverses[0].value)
		s.reverses = s.reverses[1:]
	}
	return err
}

// take reconciles one key. If the step is full, it makes the next step begin there instead.
func (s *step) take(key, item, stored []byte) error {
	if s.work() >= stepBytes {
		s.next = slices.Clone(key)
		return nil
	}
	s.readBytes += len(key) + len(item) + len(stored) + engine.WriteOverhead
	if s.pruning {
		return s.prune(key, stored)
	}
	chunkBytes, err := s.reconcile(key, item, stored)
	s.readBytes += chunkBytes
	if item != nil {
		s.visited++
	}
	return err
}
