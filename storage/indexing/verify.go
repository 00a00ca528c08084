package indexing

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Checks returns functions that together compare the entries with the values of the records. Each may read another, later state of the
// engine, so that no view stays open for all of them. They return fieldindex.ErrDamaged, or engine.ErrCorrupt if an item cannot be read.
//
// One check for each index compares its entries with the tallies. One for each partition compares its tally with its reverse records, and
// with what its values imply. So each scans in the engine's order, and none gets a record for each entry.
func (r Reader) Checks() (checks []func(engine.Reader) error, err error) {
	c, err := readCatalog(r.r, nil)
	if err != nil || !c.maintained {
		return nil, err
	}
	for _, id := range c.ids {
		checks = append(checks, func(r engine.Reader) error { return checkEntries(r, id) })
	}
	tallies, err := readTallies(r.r)
	if err != nil {
		return nil, err
	}
	partitions, err := layout.Partitions(r.r)
	partitions = slices.AppendSeq(partitions, maps.Keys(tallies)) // a deleted replica may still have entries
	for _, p := range partitionSet(nil).with(partitions...).list() {
		checks = append(checks, func(r engine.Reader) error { return checkPartition(r, p, c) })
	}
	return checks, err
}

func readTallies(r engine.Reader) (map[ring.PartitionID]tally, error) {
	tallies := make(map[ring.PartitionID]tally)
	start, end := layout.BucketRange(layout.IndexPartition, layout.BucketFieldTally)
	err := r.Scan(start, end, false, func(k, value []byte) (bool, error) {
		var t tally
		if len(k) != layout.PrefixBytes+2 {
			return false, damaged("the key of a tally does not decode")
		}
		err := t.decode(value)
		tallies[ring.PartitionID(binary.BigEndian.Uint16(k[layout.PrefixBytes:]))] = t
		return true, err
	})
	return tallies, asDamaged(err, "a tally")
}

func checkEntries(r engine.Reader, id fieldindex.ID) error {
	if root, err := readRoot(r); err != nil || !root.maintained {
		return err
	}
	tallies, err := readTallies(r)
	if err != nil {
		return err
	}
	entries := below(appendEntryKey(nil, appendID(nil, id), nil))
	err = r.Scan(entries.Start, entries.End, false, func(k, value []byte) (bool, error) {
		_, p, err := decodeEntry(k, value)
		if err != nil {
			return false, err
		}
		t := tallies[p]
		t.add(id, k, -1)
		tallies[p] = t
		return true, nil
	})
	if err != nil {
		return asDamaged(err, "an entry")
	}
	for _, p := range slices.Sorted(maps.Keys(tallies)) {
		if tallies[p].of(id) != (indexTally{id: id}) {
			return damaged(fmt.Sprintf("the entries of partition %d differ from their tally", p))
		}
	}
	return nil
}

// checkPartition takes the definitions that known has from there.
func checkPartition(r engine.Reader, p ring.PartitionID, known *catalog) error {
	c, err := readCatalog(r, known)
	if err != nil || !c.maintained {
		return err
	}
	var stored tally
	if err := stored.read(r, p); err != nil {
		return err
	}
	listed, err := sumReverses(r, p)
	if err != nil {
		return err
	}
	for _, x := range slices.Concat(stored, listed) {
		if stored.of(x.id) != listed.of(x.id) {
			return damaged(fmt.Sprintf("the reverse records of partition %d differ from their tally", p))
		}
		if index := c.find(x.id); index == nil || index.dropped && !index.pending.has(p) {
			return damaged(fmt.Sprintf("partition %d has entries of an index that is gone", p))
		}
	}
	complete := slices.DeleteFunc(c.live(), func(x *fieldindex.Index) bool {
		s := c.find(x.ID).state
		return c.overflowed.has(p) || s.pending.has(p) || s.converting() // the values do not say which misfits are converted
	})
	implied, err := sumItems(r, p, deriver{indexes: complete, encoder: fieldindex.Encoder{Legacy: !c.upgraded}})
	for _, x := range complete {
		if err == nil && stored.of(x.ID) != implied.of(x.ID) {
			return damaged(fmt.Sprintf("the entries of the index %s in partition %d differ from the values of its records", x.Name, p))
		}
	}
	return err
}

// addAll counts the entries that a reverse record lists.
func (t *tally) addAll(r reverse, key []byte) {
	var entryKey []byte
	for s := range r.stems() {
		entryKey = appendEntryKey(entryKey[:0], s, key)
		t.add(s.id(), entryKey, 1)
	}
}

// sumReverses returns the tally of the entries that the reverse records of a partition list.
func sumReverses(r engine.Reader, p ring.PartitionID) (t tally, err error) {
	reverses := below(appendReverseKey(nil, p, nil))
	err = r.Scan(reverses.Start, reverses.End, false, func(k, value []byte) (bool, error) {
		listed, err := decodeReverse(value)
		t.addAll(listed, k[len(reverses.Start):])
		return true, err
	})
	return t, asDamaged(err, "a reverse record")
}

// sumItems returns the tally of the entries that the values of a partition imply in the indexes of d.
func sumItems(r engine.Reader, p ring.PartitionID, d deriver) (t tally, err error) {
	for _, prefix := range outermostPrefixes(d.indexes) {
		items := below(layout.AppendItemKey(nil, p, prefix))
		err := r.Scan(items.Start, items.End, false, func(k, item []byte) (bool, error) {
			key := k[layout.PrefixBytes:]
			implied, _, err := d.derive(r, p, key, item)
			t.addAll(implied, key)
			return true, err
		})
		if err != nil {
			return nil, err
		}
	}
	return t, nil
}

// outermostPrefixes returns the prefixes of the indexes that lie below no other one. So each record is below exactly one of them.
func outermostPrefixes(indexes []*fieldindex.Index) (outermost [][]byte) {
	var all [][]byte
	for _, x := range indexes {
		all = append(all, x.Prefix)
	}
	slices.SortFunc(all, bytes.Compare)
	for _, prefix := range all {
		if len(outermost) == 0 || !bytes.HasPrefix(prefix, outermost[len(outermost)-1]) {
			outermost = append(outermost, prefix)
		}
	}
	return outermost
}
