package indexing

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// root is the record from which the catalog is read. An engine without it has the zero value, so deleting it discards all indexes.
type root struct {
	// maintained is false while the records of this package mean nothing. Writes then ignore them, and Clear deletes them.
	maintained bool
	// upgraded says that writes follow the rules of feature.Totals. It is set only while maintained is, and the release before that level
	// cannot decode it.
	upgraded bool
	// next is where the work in progress continues: an engine key for Clear, or the key of a record for the backfill. It is empty at a
	// start.
	next     []byte
	backfill backfill
	// overflowed has the partitions whose last batch had no room for all changes of entries. The batches that follow it write the rest,
	// and then empty the set. If a crash comes first, the partitions become pending.
	overflowed partitionSet
	ids        []fieldindex.ID
}

// backfill is the reconciliation of the keys below one prefix in one partition. At most one is in progress.
type backfill struct {
	partition ring.PartitionID
	prefix    []byte
	visited   uint64 // items so far
	// pruning says that the backfill only deletes the entries of dropped indexes. It adds none, so it may run on a nearly full disk.
	pruning bool
}

// The first byte of the root. It is on disk.
const (
	phaseClearing = 0
	phaseLegacy   = 1
	phaseUpgraded = 2 // since feature.Totals
)

func (r *root) phase() byte {
	switch {
	case r.upgraded:
		return phaseUpgraded
	case r.maintained:
		return phaseLegacy
	}
	return phaseClearing
}

func readRoot(r engine.Reader) (root, error) {
	value, err := get(r, rootKey(), "the catalog")
	if value == nil {
		return root{}, err
	}
	d := codec.NewDecoder(slices.Clone(value))
	phase := d.Enum(phaseUpgraded)
	out := root{maintained: phase != phaseClearing, upgraded: phase == phaseUpgraded, next: d.Bytes()}
	out.backfill = backfill{
		partition: ring.PartitionID(d.UpTo(ring.MaxPartitions)), prefix: d.Bytes(), visited: d.Uvarint(), pruning: d.Bool(),
	}
	out.overflowed = d.Bytes()
	for len(d.Rest) > 0 {
		out.ids = append(out.ids, fieldindex.ID(d.Uint64()))
	}
	if d.Finish() != nil {
		return root{}, damaged("the catalog does not decode")
	}
	return out, nil
}

func (r *root) encode() []byte {
	value := codec.AppendBytes([]byte{r.phase()}, r.next)
	value = codec.AppendBytes(codec.AppendUvarints(value, uint64(r.backfill.partition)), r.backfill.prefix)
	value = append(codec.AppendUvarints(value, r.backfill.visited), codec.BoolByte(r.backfill.pruning))
	value = codec.AppendBytes(value, r.overflowed)
	for _, id := range r.ids {
		value = appendID(value, id)
	}
	return value
}

// endBackfill forgets the backfill in progress. If that was unfinished, it begins again later.
func (r *root) endBackfill() { r.backfill, r.next = backfill{}, nil }

// state is what changes of an index.
type state struct {
	// dropped says that the cluster no longer has the index. It stays in the catalog until no partition is pending.
	dropped bool
	// pending has the partitions in which a record may lack its entry, or an entry may be outdated.
	pending partitionSet
	// unconverted is the position in the list of misfits from which on these may have legacy entries. It is empty unless the index is
	// live and Converting.
	unconverted []byte
}

func (s *state) converting() bool { return len(s.unconverted) > 0 }

// The first byte of a state. It is on disk.
const (
	stateLive       = 0
	stateDropped    = 1
	stateConverting = 2 // since feature.Totals; the position follows
)

func readState(r engine.Reader, id fieldindex.ID) (state, error) {
	value, err := get(r, catalogKey(id, kindState), "the state of an index")
	if err != nil {
		return state{}, err
	}
	d := codec.NewDecoder(slices.Clone(value))
	kind := d.Enum(stateConverting)
	s := state{dropped: kind == stateDropped}
	if kind == stateConverting {
		s.unconverted = d.NonEmpty()
	}
	s.pending = d.Next(len(d.Rest))
	if d.Finish() != nil {
		return state{}, damaged("the state of an index does not decode")
	}
	return s, nil
}

func (s *state) encode() []byte {
	switch {
	case s.dropped:
		return append([]byte{stateDropped}, s.pending...)
	case s.converting():
		return append(codec.AppendBytes([]byte{stateConverting}, s.unconverted), s.pending...)
	}
	return append([]byte{stateLive}, s.pending...)
}

// catalog is the indexes that an engine has, and how complete they are.
type catalog struct {
	root
	indexes    []catalogIndex
	storedRoot []byte // the encoding in the engine
}

type catalogIndex struct {
	*fieldindex.Index
	state
	storedState []byte // the encoding in the engine; nil if the index is new
}

// readCatalog reads a catalog. It takes the definitions that known has from there, since they never change. known may be nil.
func readCatalog(r engine.Reader, known *catalog) (*catalog, error) {
	root, err := readRoot(r)
	if err != nil {
		return nil, err
	}
	c := &catalog{root: root, storedRoot: root.encode()}
	for _, id := range root.ids {
		var x catalogIndex
		if x.state, err = readState(r, id); err != nil {
			return nil, err
		}
		if old := known.find(id); old != nil {
			x.Index = old.Index
		} else if x.Index, err = readDefinition(r, id); err != nil {
			return nil, err
		}
		x.storedState = x.encode()
		c.indexes = append(c.indexes, x)
	}
	return c, nil
}

func readDefinition(r engine.Reader, id fieldindex.ID) (*fieldindex.Index, error) {
	value, err := get(r, catalogKey(id, kindDefinition), "the definition of an index")
	if err != nil {
		return nil, err
	}
	var d fieldindex.Definition
	if json.Unmarshal(value, &d) == nil {
		if x, err := fieldindex.New(id, d); err == nil {
			return x, nil
		}
	}
	return nil, damaged("the definition of an index does not decode")
}

// find returns the index with an ID, or nil. c may be nil.
func (c *catalog) find(id fieldindex.ID) *catalogIndex {
	for i := 0; c != nil && i < len(c.indexes); i++ {
		if c.indexes[i].ID == id {
			return &c.indexes[i]
		}
	}
	return nil
}

// save writes what has changed. It removes the dropped indexes that have no entry left.
func (c *catalog) save(b engine.Batch) error {
	c.ids = nil
	var kept []catalogIndex
	for _, x := range c.indexes {
		if x.dropped && len(x.pending) == 0 {
			if err := errors.Join(b.Delete(catalogKey(x.ID, kindState)), b.Delete(catalogKey(x.ID, kindDefinition))); err != nil {
				return err
			}
			continue
		}
		if err := x.save(b); err != nil {
			return err
		}
		c.ids = append(c.ids, x.ID)
		kept = append(kept, x)
	}
	c.indexes = kept
	return setIfChanged(b, rootKey(), &c.storedRoot, c.encode())
}

func (x *catalogIndex) save(b engine.Batch) error {
	if x.storedState == nil {
		definition, err := json.Marshal(x.Definition)
		if err != nil {
			return err
		}
		if err := b.Set(catalogKey(x.ID, kindDefinition), definition); err != nil {
			return err
		}
	}
	return setIfChanged(b, catalogKey(x.ID, kindState), &x.storedState, x.encode())
}

func setIfChanged(b engine.Batch, key []byte, stored *[]byte, value []byte) error {
	if bytes.Equal(*stored, value) {
		return nil
	}
	*stored = value
	return b.Set(key, value)
}

// live returns the indexes that are not dropped.
func (c *catalog) live() (indexes []*fieldindex.Index) {
	for i := range c.indexes {
		if !c.indexes[i].dropped {
			indexes = append(indexes, c.indexes[i].Index)
		}
	}
	return indexes
}

// maxCatalogIndexes bounds the catalog if indexes are created and dropped faster than their entries are deleted. Further ones wait.
const maxCatalogIndexes = 4 * fieldindex.MaxIndexes

// adopt makes the wanted indexes the live ones. Each index that comes or goes becomes pending in the partitions that stored returns.
func (c *catalog) adopt(wanted []*fieldindex.Index, stored func() []ring.PartitionID) {
	for _, x := range wanted {
		if c.find(x.ID) == nil && len(c.indexes) < maxCatalogIndexes {
			c.indexes = append(c.indexes, catalogIndex{Index: x, state: state{dropped: true}}) // the next loop makes it live
		}
	}
	for i := range c.indexes {
		x := &c.indexes[i]
		if dropped := !slices.ContainsFunc(wanted, func(w *fieldindex.Index) bool { return w.ID == x.ID }); dropped != x.dropped {
			x.state = state{dropped: dropped, pending: x.pending.with(stored()...)}
			c.endBackfill() // it has treated the keys before its position by other definitions
		}
	}
}

// invalidate makes a partition pending in all indexes.
func (c *catalog) invalidate(p ring.PartitionID) {
	for i := range c.indexes {
		c.indexes[i].pending = c.indexes[i].pending.with(p)
	}
	if c.maintained && c.backfill.partition == p {
		c.endBackfill()
	}
}

// Invalidate makes a partition pending in all indexes. A batch calls it if it, or later batches, change items without a Keeper. It
// may overwrite the capacity of room, which saves an allocation in an engine without indexes.
func Invalidate(b engine.Batch, p ring.PartitionID, room []byte) error {
	_, err := b.Get(layout.AppendMetaKey(room[:0], layout.IndexPartition, metaRoot))
	if p == ring.MetaPartition || errors.Is(err, engine.ErrNotFound) {
		return nil
	}
	c, err := readCatalog(b, nil)
	if err == nil {
		c.invalidate(p)
		err = c.save(b)
	}
	if mustDiscard(err) {
		return b.Delete(rootKey())
	}
	return err
}

// mustDiscard reports whether an error leaves the indexes wrong, although the engine works.
func mustDiscard(err error) bool {
	return errors.Is(err, fieldindex.ErrDamaged) || errors.Is(err, engine.ErrTooLarge)
}
