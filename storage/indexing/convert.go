package indexing

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Encoding says by which rules the entries of an index are encoded. See fieldindex.Encoder.Legacy for the two sets of rules.
type Encoding int

// The encodings, in the order in which an index passes them.
const (
	// Legacy entries all follow the rules below feature.Totals.
	Legacy Encoding = iota
	// Converting entries follow either set of rules. Each record that still has a legacy entry is in the list of misfits.
	Converting
	// Current entries all follow the rules of feature.Totals.
	Current
)

func (e Encoding) String() string { return [...]string{"legacy", "converting", "current"}[e] }

// Encoding returns how an index is encoded in the partitions that Check accepts. It returns fieldindex.ErrBuilding if the engine does
// not maintain the index.
func (r Reader) Encoding(id fieldindex.ID) (Encoding, error) {
	root, s, err := r.readLive(id)
	switch {
	case err != nil || !root.upgraded:
		return Legacy, err
	case s.converting():
		return Converting, nil
	}
	return Current, nil
}

// stepMisfits is about as many misfits as one step can convert.
const stepMisfits = 256

// upgrade makes all later writes follow the rules of feature.Totals, and begins the conversion of each index that has a misfit.
func (c *catalog) upgrade(r engine.Reader) error {
	c.upgraded = true
	c.endBackfill() // it has treated the keys before its position by the legacy rules
	for _, index := range c.live() {
		first, err := readMisfits(r, index.ID, fieldindex.AppendMisfitTag(nil), 1)
		if err != nil {
			return err
		}
		if len(first) > 0 {
			c.find(index.ID).unconverted = first[0].position
		}
	}
	return nil
}

// firstConverting returns an index whose misfits may have legacy entries, or nil.
func (c *catalog) firstConverting() *catalogIndex {
	for i := range c.indexes {
		if c.indexes[i].converting() {
			return &c.indexes[i]
		}
	}
	return nil
}

// Converting reports whether Convert has something to do.
func (k *Keeper) Converting() bool { return k.catalog.firstConverting() != nil }

// Convert takes one step of giving the legacy misfits their new entries, and returns its work. Any writes may come between two steps.
func (k *Keeper) Convert() (work int, err error) {
	err = k.update(func(b engine.Batch) error {
		x := k.catalog.firstConverting()
		if x == nil {
			return nil
		}
		misfits, err := readMisfits(b, x.ID, x.unconverted, stepMisfits+1)
		if err != nil {
			return err
		}
		x.unconverted = nil
		for i, m := range misfits {
			if i == stepMisfits || work+b.Size() >= stepBytes {
				x.unconverted = m.position
				break
			}
			readBytes, err := k.convert(b, x, m)
			if err != nil {
				return err
			}
			work += len(m.position) + readBytes
		}
		work = max(work+b.Size(), seekBytes)
		return nil
	})
	return work, err
}

// convert reconciles one misfit of x. It leaves that to a backfill if the partition is pending, since the item may then lack its chunks.
// An unreadable item makes its partition pending: the backfill reports the damage, and waits for the repair.
func (k *Keeper) convert(b engine.Batch, x *catalogIndex, m misfit) (readBytes int, err error) {
	if x.pending.has(m.partition) {
		return 0, nil
	}
	k.writer.begin(b, m.partition)
	readBytes, err = k.writer.reconcileKey(x.KeyAt(m.position))
	if errors.Is(err, engine.ErrCorrupt) {
		k.catalog.invalidate(m.partition)
		return readBytes, nil
	}
	if err != nil {
		return 0, err
	}
	return readBytes, k.writer.end()
}

// misfit is an entry in the list of an index's misfits.
type misfit struct {
	position  []byte
	partition ring.PartitionID
}

// readMisfits returns up to limit misfits of an index, from a position on.
func readMisfits(r engine.Reader, id fieldindex.ID, from []byte, limit int) (misfits []misfit, err error) {
	index := appendID(nil, id)
	list := below(appendEntryKey(nil, fieldindex.AppendMisfitTag(slices.Clone(index)), nil))
	err = r.Scan(appendEntryKey(nil, index, from), list.End, false, func(k, value []byte) (bool, error) {
		position, p, err := decodeEntry(k, value)
		misfits = append(misfits, misfit{slices.Clone(position), p})
		return len(misfits) < limit, err
	})
	return misfits, asDamaged(err, "an entry")
}
