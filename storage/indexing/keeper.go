package indexing

import (
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Keeper maintains the field indexes of one engine. Only the engine's writer may use it. The methods that write and take no batch commit
// one of their own, so no other may be open.
//
// If a method meets damage in the indexes, it discards them all, and returns no error for that.
type Keeper struct {
	engine engine.Engine
	// catalog is as the last method that writes has left it, and empty until the first one has read it. Invalidate can change the pending
	// partitions behind it. So each such method reads it again, except Commit, which needs only the definitions.
	catalog *catalog
	loaded  bool
	writer  writer
	changes changes
	items   []byte // the memory of step.items
	damage  error  // see TakeDamage
	// unreadable has the prefixes whose backfills have met a damaged item, by partition. They wait until the others have had their turn.
	unreadable map[ring.PartitionID][][]byte
}

// NewKeeper returns the Keeper of an engine. It reads nothing yet.
func NewKeeper(e engine.Engine) *Keeper {
	return &Keeper{engine: e, catalog: &catalog{}, unreadable: make(map[ring.PartitionID][][]byte)}
}

// Adopt makes the wanted indexes those that the engine maintains, and reads which partitions are pending. It adopts nothing while
// Clearing holds. stored returns the partitions of which the engine may have items.
//
// The node must have adopted level durably. From feature.Totals on, the entries follow the rules of that level for ever.
func (k *Keeper) Adopt(wanted []*fieldindex.Index, level feature.Level, stored func() []ring.PartitionID) error {
	return k.update(func(b engine.Batch) error {
		c := k.catalog
		if !c.maintained {
			return nil
		}
		c.adopt(wanted, stored)
		if level >= feature.Totals && !c.upgraded {
			return c.upgrade(b)
		}
		return nil
	})
}

// Discard gives up all entries. Clear then deletes them, and Adopt begins again.
func (k *Keeper) Discard() error {
	b := k.engine.Batch()
	defer b.Discard()
	if err := k.discard(b, nil); err != nil {
		return err
	}
	return b.Commit()
}

func (k *Keeper) discard(b engine.Batch, cause error) error {
	k.use(&catalog{})
	k.damage = cause
	return b.Delete(rootKey())
}

// TakeDamage returns why the Keeper has discarded the indexes since the last call, or nil if it has not.
func (k *Keeper) TakeDamage() error {
	damage := k.damage
	k.damage = nil
	return damage
}

func (k *Keeper) use(c *catalog) {
	k.catalog = c
	k.loaded = true
	k.writer.indexes = c.live()
	k.writer.encoder.Legacy = !c.upgraded
}

// load reads the catalog. No Commit is between its batches, so the partitions that have overflowed have lost the rest in a crash.
func (k *Keeper) load(r engine.Reader) error {
	c, err := readCatalog(r, k.catalog)
	if err != nil {
		return err
	}
	for _, p := range c.overflowed.list() {
		c.invalidate(p)
	}
	c.overflowed = nil
	k.use(c)
	return nil
}

// update reads the catalog, calls change, and commits what both have changed. After an error of change, it commits nothing.
func (k *Keeper) update(change func(engine.Batch) error) error {
	b := k.engine.Batch()
	defer b.Discard()
	err := k.load(b)
	if err == nil {
		err = change(b)
	}
	if err == nil {
		err = k.catalog.save(b)
	}
	switch {
	case mustDiscard(err):
		b.Discard()
		return k.discardFor(err)
	case err != nil:
		return err
	}
	k.use(k.catalog)
	if b.Size() == 0 {
		return nil
	}
	return b.Commit()
}

func (k *Keeper) discardFor(cause error) error {
	err := k.Discard()
	k.damage = cause
	return err
}

// The following methods tell what the last method that writes has left in the engine.

// Clearing reports whether the engine maintains no index until Clear has ended.
func (k *Keeper) Clearing() bool { return !k.catalog.maintained }

// Lacks returns a function that reports whether a query cannot use an index in a partition.
func (k *Keeper) Lacks(id fieldindex.ID) func(ring.PartitionID) bool {
	if x := k.catalog.find(id); x != nil && !x.dropped {
		return x.pending.has
	}
	return func(p ring.PartitionID) bool { return p != ring.MetaPartition }
}

// Complete reports whether no partition lacks an index.
func (k *Keeper) Complete(id fieldindex.ID) bool {
	x := k.catalog.find(id)
	return x != nil && !x.dropped && len(x.pending) == 0
}

// Pending returns the partitions that lack a live index, or with dropped those that have entries of a dropped one. They ascend.
func (k *Keeper) Pending(dropped bool) []ring.PartitionID {
	var all partitionSet
	for i := range k.catalog.indexes {
		if x := &k.catalog.indexes[i]; x.dropped == dropped {
			all = all.union(x.pending)
		}
	}
	return all.list()
}

// Backfill returns the partition that Reconcile has begun, and how many items it has visited there. ok is false if there is none.
func (k *Keeper) Backfill() (p ring.PartitionID, visited uint64, ok bool) {
	c := k.catalog
	return c.backfill.partition, c.backfill.visited, c.maintained && len(c.next) > 0
}
