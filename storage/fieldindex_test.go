package storage_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// newFieldIndex returns an index with fields in the short form.
func newFieldIndex(t tb, id fieldindex.ID, prefix string, fields ...string) *fieldindex.Index {
	d := fieldindex.Definition{Name: fmt.Sprint("x", id), Prefix: []byte(prefix)}
	for _, f := range fields {
		field, err := fieldindex.ParseField(f, fieldindex.Text)
		check(t, err)
		d.Fields = append(d.Fields, field)
	}
	x, err := fieldindex.New(id, d)
	check(t, err)
	return x
}

// entryPrefix returns what begins the engine keys of an index's entries.
func entryPrefix(id fieldindex.ID) []byte {
	return binary.BigEndian.AppendUint64(layout.AppendPrefix(nil, layout.IndexPartition, layout.BucketFieldEntry), uint64(id))
}

// storedEntries returns the positions of the entries of an index in a partition, in ascending order.
func storedEntries(t tb, r engine.Reader, id fieldindex.ID, p ring.PartitionID) (positions []string) {
	start := entryPrefix(id)
	check(t, r.Scan(start, storage.PastFolder(start, false), false, func(k, value []byte) (bool, error) {
		if ring.PartitionID(binary.BigEndian.Uint16(value)) == p {
			positions = append(positions, string(k[len(start):]))
		}
		return true, nil
	}))
	return positions
}

// positionsOf returns where a value belongs in an index.
func positionsOf(x *fieldindex.Index, legacy bool, key, value []byte, contentType string) (positions []string) {
	e := fieldindex.Encoder{Legacy: legacy}
	e.Encode([]*fieldindex.Index{x}, value, contentType, func(_ *fieldindex.Index, fields []byte, misfit bool) {
		positions = append(positions, string(fields)+string(key))
		if misfit {
			positions = append(positions, string(fieldindex.AppendMisfitTag(nil))+string(key))
		}
	})
	return positions
}

// servedPositions is positionsOf by the rules that the index has. While that is converting, a record that is still in the list of misfits
// may have its legacy positions.
func servedPositions(t tb, r engine.Reader, x *fieldindex.Index, key, value []byte, contentType string) []string {
	encoding, err := indexing.NewReader(r).Encoding(x.ID)
	if !errors.Is(err, fieldindex.ErrBuilding) {
		check(t, err)
	}
	legacy := positionsOf(x, true, key, value, contentType)
	_, err = r.Get(append(entryPrefix(x.ID), legacy[0]...))
	if encoding == indexing.Legacy || encoding == indexing.Converting && err == nil {
		return legacy
	}
	return positionsOf(x, false, key, value, contentType)
}

// impliedEntries is storedEntries as computed from the stored items, including the expired ones.
func impliedEntries(t tb, r engine.Reader, x *fieldindex.Index, p ring.PartitionID) (positions []string) {
	start := layout.AppendItemKey(nil, p, x.Prefix)
	check(t, r.Scan(start, storage.PastFolder(start, false), false, func(k, record []byte) (bool, error) {
		item, err := layout.DecodeItem(record)
		check(t, err)
		value, err := item.Value(r, p, k[layout.PrefixBytes:])
		positions = append(positions, servedPositions(t, r, x, k[layout.PrefixBytes:], value, string(item.ContentType))...)
		return true, err
	}))
	slices.Sort(positions)
	return positions
}

// servesQueries reports whether a query would read an index in a partition.
func servesQueries(r engine.Reader, id fieldindex.ID, p ring.PartitionID) bool {
	overflowed, err := indexing.NewReader(r).Check(id, []ring.PartitionID{p})
	return err == nil && len(overflowed) == 0
}

// checkServedEntries fails unless the entries equal what the items imply wherever a query would read them.
func checkServedEntries(t tb, r engine.Reader, indexes []*fieldindex.Index, partitions ...ring.PartitionID) {
	for _, x := range indexes {
		for _, p := range partitions {
			if !servesQueries(r, x.ID, p) {
				continue
			}
			if got, want := storedEntries(t, r, x.ID, p), impliedEntries(t, r, x, p); !slices.Equal(got, want) {
				t.Fatalf("the index %s has %d entries in partition %d, its items imply %d, or others", x.Name, len(got), p, len(want))
			}
		}
	}
}

func scrubFieldIndexes(r engine.Reader) error {
	checks, err := indexing.NewReader(r).Checks()
	for i := 0; err == nil && i < len(checks); i++ {
		err = checks[i](r)
	}
	return err
}

// settleFieldIndexes adopts indexes, and takes steps until nothing is pending. It returns the number of steps that have reconciled.
func settleFieldIndexes(t tb, b *storage.Batch, indexes []*fieldindex.Index, partitions ...ring.PartitionID) (steps int) {
	return settleAtLevel(t, b, feature.Newest, indexes, partitions...)
}

func settleAtLevel(t tb, b *storage.Batch, level feature.Level, indexes []*fieldindex.Index, partitions ...ring.PartitionID) (steps int) {
	for k := b.FieldIndexes(); ; {
		check(t, k.Adopt(indexes, level, func() []ring.PartitionID { return partitions }))
		var err error
		switch live, dropped := k.Pending(false), k.Pending(true); {
		case k.Clearing():
			_, err = k.Clear()
		case k.Converting():
			_, err = k.Convert()
		case len(live)+len(dropped) == 0:
			return steps
		default:
			var work int
			if work, err = k.Reconcile(append(live, dropped...)[0], len(live) == 0); work == 0 && !k.Clearing() {
				t.Fatalf("a step has done nothing: %v", err)
			}
			steps++
		}
		check(t, err)
	}
}

// observedEngine calls a function after each commit. An engine loses only its newest commits, so that sees each state after a crash.
type observedEngine struct {
	engine.Engine
	committed func(engine.View)
}

func (e *observedEngine) Batch() engine.Batch { return observedBatch{e.Engine.Batch(), e} }

type observedBatch struct {
	engine.Batch
	e *observedEngine
}

func (b observedBatch) Commit() error {
	err := b.Batch.Commit()
	v := b.e.View()
	defer v.Close()
	b.e.committed(v)
	return err
}

// fieldNode is an indexNode with field indexes that come and go. Its engine takes small batches, so that entries often overflow.
type fieldNode struct {
	*indexNode
	known  []*fieldindex.Index // all that it has ever had
	wanted map[int]*fieldindex.Index
	level  feature.Level
}

var fieldPartitions = indexNodePartitions[:3]

func (n *fieldNode) observe(t *rapid.T) {
	n.failing.Engine = &observedEngine{n.e, func(v engine.View) { checkServedEntries(t, v, n.known, fieldPartitions...) }}
	n.Adopt(t)
}

func (n *fieldNode) indexes() (all []*fieldindex.Index) {
	for _, slot := range slices.Sorted(maps.Keys(n.wanted)) {
		all = append(all, n.wanted[slot])
	}
	return all
}

func (n *fieldNode) Adopt(t *rapid.T) {
	check(t, n.batch.FieldIndexes().Adopt(n.indexes(), n.level, func() []ring.PartitionID { return indexNodePartitions }))
}

// Convert may raise the level, and takes a step of the conversion.
func (n *fieldNode) Convert(t *rapid.T) {
	if rapid.IntRange(0, 2).Draw(t, "raise?") == 2 {
		n.level = feature.Totals
		n.Adopt(t)
		return
	}
	_, err := n.batch.FieldIndexes().Convert()
	check(t, err)
}

// Define creates an index, drops one, or replaces one by another definition.
func (n *fieldNode) Define(t *rapid.T) {
	slot := rapid.IntRange(0, 3).Draw(t, "slot")
	delete(n.wanted, slot)
	if rapid.IntRange(0, 3).Draw(t, "drop?") < 3 {
		prefix := rapid.SampledFrom([]string{"", "", "1/", "1/4", "2"}).Draw(t, "prefix")
		fields := rapid.SampledFrom([][]string{{"/state"}, {"/n:number"}, {"/at:time"}, {"/long", "/state"}}).Draw(t, "fields")
		n.wanted[slot] = newFieldIndex(t, fieldindex.ID(len(n.known)+1), prefix, fields...)
		n.known = append(n.known, n.wanted[slot])
	}
	n.Adopt(t)
}

func (n *fieldNode) WriteRecords(t *rapid.T) {
	id, rng := drawLongPartition(t), rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	var commands []*command.Command
	for range 50 {
		n.drawer.clock++
		value := fmt.Appendf(nil, `{"state":"s%d","n":%d,"long":"%s"}`, rng.IntN(3), rng.IntN(5), strings.Repeat(`\u0000`, 100*rng.IntN(4)))
		c := &command.Command{Kind: command.KindPut, Clock: n.drawer.clock, Key: indexedKey(id, rng.IntN(120)), Value: value}
		switch rng.IntN(40) {
		case 0, 1, 2, 3, 4, 5:
			c.Kind, c.Value = command.KindDelete, nil
		case 6, 7, 8, 9, 10, 11:
			c.TTL = 5
		case 12, 13:
			c = &command.Command{Kind: command.KindExpire, Clock: c.Clock, Limit: 5}
		case 14:
			c = &command.Command{Kind: command.KindPurge, Clock: c.Clock, Limit: 2}
		case 15:
			c.Value = append(bytes.Repeat([]byte(" "), engine.MaxValueBytes), value...) // its fields are in the second chunk
		case 16, 17:
			c.Value = []byte(`{"state":7}`)
		case 18, 19:
			c.Value = []byte(`{"n":"7","at":"2027-03-01 10:00+0100"}`)
		case 20:
			c.Value = append(bytes.Repeat([]byte(" "), engine.MaxValueBytes), '{') // it fills a step of the conversion
		}
		commands = append(commands, c)
	}
	n.apply(t, id, commands...)
}

// WriteWithoutBatch applies an entry through the methods of Partition alone, which maintain no field index.
func (n *fieldNode) WriteWithoutBatch(t *rapid.T) {
	if id := drawLongPartition(t); n.parts[id] != nil {
		p, b := n.parts[id], n.failing.Batch()
		put := command.Command{Kind: command.KindPut, Key: indexedKey(id, 4), Value: fmt.Appendf(nil, `{"n":%d}`, p.Meta().Applied)}
		_, err := p.Apply(b, p.Meta().Applied+1, 1, command.Append(nil, &put))
		check(t, errors.Join(err, p.Flush(b), b.Commit()))
	}
}

func (n *fieldNode) Reconcile(t *rapid.T) {
	k := n.batch.FieldIndexes()
	if rapid.IntRange(0, 15).Draw(t, "discard?") == 15 {
		check(t, k.Discard())
	}
	for range rapid.IntRange(1, 4).Draw(t, "rounds") {
		_, err := k.Clear()
		check(t, err)
		n.Adopt(t)
		p, dropped := rapid.SampledFrom(fieldPartitions).Draw(t, "partition"), rapid.IntRange(0, 3).Draw(t, "dropped?") == 3
		for range rapid.IntRange(1, 4).Draw(t, "steps") {
			_, err = k.Reconcile(p, dropped)
			check(t, err)
		}
	}
}

// Query compares the pages of an index with a sorted scan of the partitions.
func (n *fieldNode) Query(t *rapid.T) {
	x := n.wanted[rapid.IntRange(0, 3).Draw(t, "slot")]
	if x == nil {
		return
	}
	v := n.e.View()
	defer v.Close()
	selected := func(p ring.PartitionID) bool { return servesQueries(v, x.ID, p) }
	var want, got []string
	for _, p := range slices.DeleteFunc(slices.Clone(fieldPartitions), func(p ring.PartitionID) bool { return !selected(p) }) {
		items, _, err := storage.Scan(v, p, storage.ScanOptions{Start: x.Prefix, End: storage.PastFolder(x.Prefix, false)})
		check(t, err)
		for _, it := range items {
			want = append(want, servedPositions(t, v, x, it.Key, it.Value, it.ContentType)[0]+string(it.Value))
		}
	}
	slices.Sort(want)
	o := storage.IndexScanOptions{Partitions: selected, MaxEntries: rapid.IntRange(0, 40).Draw(t, "entries")}
	o.Start, o.End, _ = x.Bounds(fieldindex.Query{})
	o.Limit, o.Reverse = rapid.IntRange(0, 40).Draw(t, "limit"), rapid.Bool().Draw(t, "reverse")
	for o.Start != nil && o.End != nil {
		page, next, err := storage.ScanFieldIndex(v, x, o)
		check(t, err)
		if o.Reverse {
			slices.Reverse(page)
			o.End = next
		} else {
			o.Start = next
		}
		for _, it := range page {
			got = append(got, string(it.Key)+string(it.Value))
		}
	}
	if o.Reverse {
		slices.Reverse(got)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the index gives %d items, the partitions %d, or others", len(got), len(want))
	}
}

func (n *fieldNode) Check(t *rapid.T) {
	v := n.e.View()
	defer v.Close()
	checkServedEntries(t, v, n.known, fieldPartitions...)
	check(t, scrubFieldIndexes(v))
	check(t, n.batch.FieldIndexes().TakeDamage())
}

// TestEntriesFollowItems checks after every commit that the entries equal those computed from the items, wherever a query would read
// them. In the end all indexes must become complete, and dropping them must leave nothing.
func TestEntriesFollowItems(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		n := &fieldNode{wanted: map[int]*fieldindex.Index{}, level: feature.Totals - 1, indexNode: &indexNode{
			disk: memdb.NewDisk(), options: memdb.Options{MaxBatchBytes: 400 << 10}, saved: map[ring.PartitionID][]byte{}, drawer: newDrawer(),
		}}
		n.open(t)
		n.observe(t)
		n.Define(t)
		n.Define(t)
		settleAtLevel(t, n.batch, n.level, n.indexes(), indexNodePartitions...)
		t.Repeat(map[string]func(*rapid.T){
			"": n.Check, "Define": n.Define, "Reconcile": n.Reconcile, "Reconcile again": n.Reconcile, "Query": n.Query,
			"Commands": n.Commands, "WriteRecords": n.WriteRecords, "WriteRecords again": n.WriteRecords, "Restore": n.Restore,
			"WriteWithoutBatch": n.WriteWithoutBatch, "Replace": n.Replace, "StepReplacements": n.StepReplacements, "Convert": n.Convert,
			"Crash": func(t *rapid.T) {
				n.Crash(t)
				n.observe(t)
			},
		})
		n.finish(t)
	})
}

func (n *fieldNode) finish(t *rapid.T) {
	for _, steps := range n.replaced {
		for done := false; !done; {
			var err error
			done, err = steps.Step()
			check(t, err)
		}
	}
	settleFieldIndexes(t, n.batch, n.indexes(), indexNodePartitions...)
	n.Check(t)
	for _, x := range n.wanted {
		if !n.batch.FieldIndexes().Complete(x.ID) {
			t.Fatalf("the index %s is incomplete although nothing is pending", x.Name)
		}
		checkEncoding(t, n.e, x, indexing.Current)
	}
	settleFieldIndexes(t, n.batch, nil, indexNodePartitions...)
	if left := fieldRecords(t, n.e); len(left) > 0 {
		t.Fatalf("%d records are left after all indexes were dropped", len(left))
	}
}

func checkEncoding(t tb, e engine.Engine, x *fieldindex.Index, want indexing.Encoding) {
	v := e.View()
	defer v.Close()
	if got, err := indexing.NewReader(v).Encoding(x.ID); got != want || err != nil {
		t.Fatalf("the index %s is %v (%v), want %v", x.Name, got, err, want)
	}
}

// fieldRecords returns the engine keys of the entries, reverse records, tallies and definitions.
func fieldRecords(t tb, e engine.Engine) (keys [][]byte) {
	v := e.View()
	defer v.Close()
	start := layout.AppendPrefix(nil, layout.IndexPartition, layout.BucketFieldEntry)
	check(t, v.Scan(start, layout.PartitionRange(layout.IndexPartition).End, true, func(k, _ []byte) (bool, error) {
		keys = append(keys, slices.Clone(k))
		return true, nil
	}))
	return keys
}
