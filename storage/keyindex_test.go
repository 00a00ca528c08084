package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/snapshot"
	"github.com/ringkv/ringkv/storage/writeback"
)

func check(t tb, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// indexed returns the entries of the key index and the items of all partitions, each as partitions by key.
func indexed(t tb, e engine.Engine) (entries, items map[string]ring.PartitionID) {
	entries, items = map[string]ring.PartitionID{}, map[string]ring.PartitionID{}
	v := e.View()
	defer v.Close()
	check(t, v.Scan(nil, nil, false, func(k, value []byte) (bool, error) {
		switch id := ring.PartitionID(k[0])<<8 | ring.PartitionID(k[1]); {
		case layout.Bucket(k[2]) != layout.BucketItem, id == ring.MetaPartition:
		case id == layout.IndexPartition:
			entries[string(k[3:])] = ring.PartitionID(value[0])<<8 | ring.PartitionID(value[1])
		default:
			items[string(k[3:])] = id
		}
		return true, nil
	}))
	return entries, items
}

func verifyIndex(e engine.Engine) error {
	v := e.View()
	defer v.Close()
	for from := []byte(nil); ; {
		var err error
		if from, err = storage.VerifyIndex(v, from); from == nil {
			return err
		}
	}
}

func indexComplete(e engine.Engine) bool {
	v := e.View()
	defer v.Close()
	return storage.IndexComplete(v)
}

func buildIndex(t tb, e engine.Engine) (steps int) {
	for done := false; !done; steps++ {
		var err error
		done, err = storage.BuildIndex(e, feature.Newest)
		check(t, err)
	}
	return steps
}

// indexNode is a node whose key index is built while its partitions change. Partition 0 gets all kinds of commands, the others get
// long keys, so that each phase takes several steps.
type indexNode struct {
	disk     *memdb.Disk
	options  memdb.Options
	failing  *failingEngine
	e        *writeback.Engine
	batch    *storage.Batch
	parts    map[ring.PartitionID]*storage.Partition // without those that are being replaced
	replaced map[ring.PartitionID]stepper
	saved    map[ring.PartitionID][]byte // snapshots
	drawer   *drawer
	waiter   uint64
}

var indexNodePartitions = []ring.PartitionID{0, 1, 300, ring.MetaPartition}

func (n *indexNode) open(t *rapid.T) {
	inner, err := n.disk.Open(n.options)
	check(t, err)
	n.e = writeback.NewStepped(inner, 256<<10, func() {})
	n.e.ScanOnly(layout.AllEntries())
	n.failing = &failingEngine{Engine: n.e, err: engine.ErrTooLarge}
	n.batch = storage.NewBatch(n.failing)
	n.parts, n.replaced = map[ring.PartitionID]*storage.Partition{}, map[ring.PartitionID]stepper{}
	for _, id := range indexNodePartitions {
		n.openPartition(t, id)
	}
}

func (n *indexNode) openPartition(t *rapid.T, id ring.PartitionID) {
	v := n.e.View()
	defer v.Close()
	p, err := storage.OpenPartition(v, id)
	if errors.Is(err, storage.ErrPending) {
		n.replaced[id] = snapshot.NewDropper(n.e, id)
		return
	}
	check(t, err)
	n.parts[id] = p
}

// apply applies commands, and lets some overflow the batch, which then takes them back.
func (n *indexNode) apply(t *rapid.T, id ring.PartitionID, commands ...*command.Command) {
	p := n.parts[id]
	if p == nil {
		return
	}
	overflow := rapid.IntRange(0, 3*len(commands)).Draw(t, "overflowing command")
	for i, c := range commands {
		if i == overflow && !n.batch.Empty() {
			n.failing.left = 1 + i%2
		}
		index, data := p.Meta().Applied+1, command.Append(nil, c)
		_, err := n.batch.Apply(p, index, 1, data)
		if n.failing.left = 0; errors.Is(err, storage.ErrBatchFull) {
			check(t, n.batch.Commit())
			_, err = n.batch.Apply(p, index, 1, data)
		}
		check(t, err)
	}
	check(t, n.batch.Commit())
	p.Committed()
}

func indexedKey(id ring.PartitionID, i int) []byte {
	key := fmt.Appendf(nil, "%d/%d/%d-%d%s", i%3, i%7, i, id, strings.Repeat("x", 900*(i%2)))
	if i%5 < 2 {
		return append(key, "/"+keyformat.GroupJournals...)
	}
	return key
}

func drawLongPartition(t *rapid.T) ring.PartitionID {
	return rapid.SampledFrom(indexNodePartitions[1:]).Draw(t, "partition")
}

func (n *indexNode) Commands(t *rapid.T) {
	var commands []*command.Command
	for range 10 {
		n.waiter++
		commands = append(commands, drawAny(t, n.drawer, n.waiter))
	}
	n.apply(t, 0, commands...)
}

func (n *indexNode) Write(t *rapid.T) {
	id, rng := drawLongPartition(t), rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
	var commands []*command.Command
	for range 80 {
		n.drawer.clock++
		c := &command.Command{Kind: command.KindPut, Clock: n.drawer.clock, Key: indexedKey(id, rng.IntN(300)), Value: []byte("v")}
		switch rng.IntN(20) {
		case 0, 1, 2, 3:
			c.Kind, c.Value = command.KindDelete, nil
		case 4, 5, 6, 7:
			c.TTL = 5
		case 8, 9:
			c = &command.Command{Kind: command.KindExpire, Clock: c.Clock, Limit: 5}
		case 10:
			c = &command.Command{Kind: command.KindPurge, Clock: c.Clock, Limit: 2}
		}
		commands = append(commands, c)
	}
	n.apply(t, id, commands...)
}

// Restore takes effect in an empty partition.
func (n *indexNode) Restore(t *rapid.T) {
	id := drawLongPartition(t)
	if n.parts[id] == nil {
		return
	}
	n.waiter++
	var records []byte
	for i := range 70 {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: indexedKey(id, i), Value: []byte("r"), Version: 1})
	}
	step := func(s command.RestoreStep, records []byte) *command.Command {
		r := &command.Restore{Step: s, ID: n.waiter, Records: records}
		return &command.Command{Kind: command.KindRestore, Restore: r}
	}
	end := rapid.SampledFrom([]command.RestoreStep{command.RestoreFinish, command.RestoreUndo}).Draw(t, "end")
	n.apply(t, id, step(command.RestoreBegin, nil), step(command.RestoreLoad, records), step(end, nil), step(end, nil), step(end, nil))
}

// Replace saves a snapshot of a partition, and begins to drop it or to install the previous one.
func (n *indexNode) Replace(t *rapid.T) {
	id := rapid.SampledFrom(indexNodePartitions).Draw(t, "partition")
	if n.parts[id] == nil {
		return
	}
	previous := n.saved[id]
	n.saved[id] = (&replica{t: t, id: id, e: n.e}).snapshot()
	delete(n.parts, id)
	if n.replaced[id] = snapshot.NewDropper(n.e, id); previous != nil {
		in, err := snapshot.NewInstaller(n.e, id, bytes.NewReader(previous), "file")
		check(t, err)
		n.replaced[id] = in
	}
	n.StepReplacements(t)
}

func (n *indexNode) StepReplacements(t *rapid.T) {
	for _, id := range indexNodePartitions {
		for steps := rapid.IntRange(0, 3).Draw(t, "steps"); steps > 0 && n.replaced[id] != nil; steps-- {
			done, err := n.replaced[id].Step()
			if check(t, err); done {
				delete(n.replaced, id)
				n.openPartition(t, id)
			}
		}
	}
}

func (n *indexNode) Build(t *rapid.T) {
	if rapid.IntRange(0, 5).Draw(t, "discard?") == 5 {
		check(t, storage.DiscardIndex(n.e))
	}
	for range rapid.IntRange(1, 12).Draw(t, "steps") {
		_, err := storage.BuildIndex(n.e, feature.Newest)
		check(t, err)
	}
}

func (n *indexNode) Flush(t *rapid.T) {
	_, err := n.e.StartSync()()
	check(t, err)
	for range rapid.IntRange(0, 2).Draw(t, "steps") {
		n.e.Step()
	}
}

func (n *indexNode) Crash(t *rapid.T) {
	n.Flush(t)
	n.disk.Crash(rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0)))
	n.open(t)
}

// List compares pages of ScanIndex with scans of the partitions.
func (n *indexNode) List(t *rapid.T) {
	v := n.e.View()
	defer v.Close()
	bound := rapid.SampledFrom([][]byte{nil, nil, []byte("0/3"), []byte("1/"), []byte("1/4/4"), []byte("b")})
	o := storage.IndexScanOptions{ScanOptions: storage.ScanOptions{
		Start: bound.Draw(t, "start"), End: bound.Draw(t, "end"),
		Reverse: rapid.Bool().Draw(t, "reverse"), KeysOnly: rapid.Bool().Draw(t, "keys only"), OmitLarge: rapid.Bool().Draw(t, "omit"),
	}}
	left := rapid.SampledFrom(indexNodePartitions).Draw(t, "partition that is left out")
	o.Partitions = func(id ring.PartitionID) bool { return id != left && n.parts[id] != nil }
	if !storage.IndexComplete(v) {
		if _, _, err := storage.ScanIndex(v, o); !errors.Is(err, storage.ErrNoIndex) {
			t.Fatalf("a scan of an incomplete index: %v", err)
		}
		return
	}
	var want []storage.IndexedItem
	for _, id := range slices.DeleteFunc(slices.Clone(indexNodePartitions[:3]), func(id ring.PartitionID) bool { return !o.Partitions(id) }) {
		items, _, err := storage.Scan(v, id, o.ScanOptions)
		check(t, err)
		for _, it := range items {
			want = append(want, storage.IndexedItem{Item: it, Partition: id})
		}
	}
	slices.SortFunc(want, func(a, b storage.IndexedItem) int { return bytes.Compare(a.Key, b.Key) })
	if !o.Reverse && rapid.Bool().Draw(t, "definitions") {
		o.Definitions = true
		want = append([]storage.IndexedItem(nil), slices.DeleteFunc(want, func(it storage.IndexedItem) bool { return !isDefinition(string(it.Key)) })...)
	} else if rapid.Bool().Draw(t, "folders") {
		o.Folders = storage.Folders{Delimiter: "/", PrefixBytes: 2}
		want = firstOfFolders(want, o.ScanOptions)
	}
	o.Limit, o.MaxEntries = rapid.IntRange(0, 40).Draw(t, "limit"), rapid.IntRange(0, 40).Draw(t, "entries")
	if got := allPages(t, v, o); !reflect.DeepEqual(got, want) {
		t.Fatalf("the index gives %d items, the partitions %d, or others", len(got), len(want))
	}
}

func isDefinition(key string) bool { return strings.HasSuffix(key, "/group/journals") }

// firstOfFolders keeps of each folder the item that a scan finds first, without its value.
func firstOfFolders(items []storage.IndexedItem, o storage.ScanOptions) (kept []storage.IndexedItem) {
	for i, it := range items {
		before, folder := i-1, o.Folders.Of(it.Key)
		if o.Reverse {
			before = i + 1
		}
		if folder != nil && before >= 0 && before < len(items) && bytes.Equal(o.Folders.Of(items[before].Key), folder) {
			continue
		}
		if folder != nil && !o.KeysOnly {
			it.Size, it.Value, it.Omitted = len(it.Value)+it.Omitted, nil, 0
		}
		kept = append(kept, it)
	}
	return kept
}

func allPages(t tb, v engine.View, o storage.IndexScanOptions) (all []storage.IndexedItem) {
	for {
		page, next, err := storage.ScanIndex(v, o)
		check(t, err)
		if o.Limit > 0 && len(page) > o.Limit || o.MaxEntries > 0 && len(page) > o.MaxEntries {
			t.Fatalf("a page of %d items", len(page))
		}
		if o.Reverse {
			all, o.End = append(page, all...), next
		} else {
			all, o.Start = append(all, page...), next
		}
		if next == nil {
			return all
		}
	}
}

func (n *indexNode) Check(t *rapid.T) {
	v := n.e.View()
	state, err := layout.ReadIndexState(v)
	v.Close()
	if check(t, err); state.Phase == layout.IndexClearing {
		return
	}
	entries, items := indexed(t, n.e)
	for key, id := range entries {
		if at, ok := items[key]; !ok || at != id {
			t.Fatalf("%v index: the entry %.20q has no item in partition %d", state.Phase, key, id)
		}
	}
	if state.Phase >= layout.IndexComplete && len(entries) != len(items) {
		t.Fatalf("a complete index has %d entries for %d items", len(entries), len(items))
	}
	definitions := definitionEntries(t, n.e)
	for _, key := range definitions {
		if _, ok := items[key]; !ok || !isDefinition(key) || state.Phase < layout.IndexAddingGroups {
			t.Fatalf("%v index: the definitions have %.20q", state.Phase, key)
		}
	}
	for key := range items {
		if state.Phase == layout.IndexWithGroups && isDefinition(key) && !slices.Contains(definitions, key) {
			t.Fatalf("the definitions lack %.20q", key)
		}
	}
}

// definitionEntries returns the keys in layout.BucketDefinition.
func definitionEntries(t tb, e engine.Engine) (keys []string) {
	v, r := e.View(), layout.DefinitionEntries(nil, nil)
	defer v.Close()
	check(t, v.Scan(r.Start, r.End, true, func(k, _ []byte) (bool, error) {
		keys = append(keys, string(k[layout.PrefixBytes:]))
		return true, nil
	}))
	return keys
}

func TestIndexFollowsItems(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		n := &indexNode{disk: memdb.NewDisk(), saved: map[ring.PartitionID][]byte{}, drawer: newDrawer()}
		if n.open(t); rapid.Bool().Draw(t, "new cluster") {
			check(t, storage.CreateIndex(n.e))
		}
		n.Restore(t)
		n.Write(t)
		t.Repeat(rapid.StateMachineActions(n))
		buildIndex(t, n.e)
		n.Check(t)
		n.List(t)
		check(t, verifyIndex(n.e))
	})
}

// withKeys puts long keys into partitions 0 and 1.
func withKeys(t tb, e engine.Engine, keys int) *batcher {
	b := newBatcher(t, e)
	for i := range keys {
		id := ring.PartitionID(i % 2)
		b.apply(id, putOf(fmt.Sprintf("%05d%s", i, strings.Repeat("x", 1000)), 1))
	}
	b.commit()
	return b
}

func TestIndexIsOutsideTheReplicatedState(t *testing.T) {
	without, with := memdb.New(), memdb.New()
	check(t, storage.CreateIndex(with))
	var states [2][]byte
	for i, e := range []engine.Engine{without, with} {
		b := newBatcher(t, e)
		for k := range storage.MaxPurge {
			c := putOf(fmt.Sprintf("%05d%s", k, strings.Repeat("x", 100)), 1)
			c.TTL = 1
			b.apply(0, c)
		}
		b.apply(0, &command.Command{Kind: command.KindExpire, Clock: 9, Limit: storage.MaxExpire})
		b.apply(0, &command.Command{Kind: command.KindPurge, Clock: 9, Limit: storage.MaxPurge - 1})
		b.commit()
		states[i] = b.replicas[0].snapshot()
		v := e.View()
		ids, err := layout.Partitions(v)
		if v.Close(); err != nil || !slices.Equal(ids, []ring.PartitionID{0}) {
			t.Fatalf("the engine has the partitions %v, %v", ids, err)
		}
	}
	if !bytes.Equal(states[0], states[1]) {
		t.Fatal("the snapshots differ")
	}
	if entries, _ := indexed(t, without); len(entries) > 0 {
		t.Fatalf("an engine without an index has %d entries", len(entries))
	}
}

// The largest entry of short values doubles in size with its index entries.
func TestLargestEntryFitsWithItsIndexEntries(t *testing.T) {
	disk, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	check(t, err)
	defer func() { check(t, disk.Close()) }()
	const keys = 7000
	var records []byte
	for i := range keys {
		records = command.AppendRestoredItem(records, &command.RestoredItem{Key: fmt.Appendf(nil, "%01000d", i), Version: 1})
	}
	for e, hasRoom := range map[engine.Engine]bool{disk: true, memdb.New(): false} {
		check(t, storage.CreateIndex(e))
		b := newBatcher(t, e)
		b.apply(0, &command.Command{Kind: command.KindRestore, Restore: &command.Restore{Step: command.RestoreBegin, ID: 1}})
		res := b.apply(0, &command.Command{Kind: command.KindRestore, Restore: &command.Restore{Step: command.RestoreLoad, ID: 1, Records: records}})
		b.commit()
		if _, items := indexed(t, e); res.Status != command.StatusRestored || len(items) != keys || indexComplete(e) != hasRoom {
			t.Fatalf("room %t: status %v, %d items, complete %t", hasRoom, res.Status, len(items), indexComplete(e))
		}
		check(t, verifyIndex(e))
	}
}

func TestVerifyIndexFindsWrongEntries(t *testing.T) {
	const keys = 4100 // more than one part
	e := memdb.New()
	b := withKeys(t, e, keys)
	b.apply(1, putOf("0/group/journals", 1))
	b.apply(1, putOf("z/group/journals", 1))
	b.commit()
	definition := func(folder string) []byte { return layout.AppendDefinitionKey(nil, []byte(folder+"/group/journals")) }
	if steps := buildIndex(t, e); steps < keys/40 {
		t.Fatalf("the build took only %d steps", steps)
	}
	entry := func(i int) []byte {
		return layout.AppendItemKey(nil, layout.IndexPartition, fmt.Appendf(nil, "%05d%s", i, strings.Repeat("x", 1000)))
	}
	for name, damage := range map[string]func(b engine.Batch) error{
		"first is missing": func(b engine.Batch) error { return b.Delete(entry(0)) },
		"last is missing":  func(b engine.Batch) error { return b.Delete(entry(keys - 1)) },
		"no item":          func(b engine.Batch) error { return b.Set(entry(keys), []byte{0, 1}) },
		"other partition":  func(b engine.Batch) error { return b.Set(entry(2), []byte{0, 1}) },
		"no partition":     func(b engine.Batch) error { return b.Set(entry(2), nil) },

		"the first definition is missing": func(b engine.Batch) error { return b.Delete(definition("0")) },
		"the last definition is missing":  func(b engine.Batch) error { return b.Delete(definition("z")) },
		"a definition without an item":    func(b engine.Batch) error { return b.Set(definition("y"), []byte{0, 1}) },
		"a definition in another place":   func(b engine.Batch) error { return b.Set(definition("z"), []byte{0, 0}) },
	} {
		check(t, verifyIndex(e))
		b := e.Batch()
		check(t, errors.Join(damage(b), b.Commit()))
		if err := verifyIndex(e); !errors.Is(err, storage.ErrBadIndex) || errors.Is(err, engine.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		check(t, storage.DiscardIndex(e))
		buildIndex(t, e)
	}
}

func TestLostIndexHidesNoKeyAndStopsNoReplica(t *testing.T) {
	for name, lost := range map[string]engine.KeyRange{
		"entries":           {Start: layout.AppendItemKey(nil, layout.IndexPartition, []byte("00003")), End: layout.IndexEntries().End},
		"state and entries": layout.PartitionRange(layout.IndexPartition),
	} {
		t.Run(name, func(t *testing.T) {
			e, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
			check(t, err)
			defer func() { check(t, e.Close()) }()
			check(t, storage.CreateIndex(e))
			b := withKeys(t, e, 10)
			check(t, e.RecordLost(lost))
			if err := verifyIndex(e); !errors.Is(err, storage.ErrBadIndex) {
				t.Errorf("VerifyIndex: %v", err)
			}
			b.apply(0, putOf("new", 1))
			b.commit()
			v := e.View()
			defer v.Close()
			_, _, err = storage.ScanIndex(v, storage.IndexScanOptions{Partitions: func(ring.PartitionID) bool { return true }})
			if !errors.Is(err, storage.ErrNoIndex) || errors.Is(err, engine.ErrCorrupt) {
				t.Errorf("ScanIndex: %v", err)
			}
			if ids, err := layout.Partitions(v); err != nil || len(ids) != 2 {
				t.Errorf("the partitions are %v, %v", ids, err)
			}
		})
	}
}

// A node may return to 0.9.0 while the level is 17. That release would not maintain the definitions, and takes a later phase for damage.
func TestDefinitionsAreIndexedFromLevel18(t *testing.T) {
	e := memdb.New()
	check(t, storage.CreateIndex(e))
	b := withKeys(t, e, 300)
	b.apply(1, putOf("z/group/journals", 1))
	b.commit()
	// firstPage returns the keys that a scan finds within ten entries.
	firstPage := func() (phase layout.IndexPhase, keys int, more bool) {
		v := e.View()
		defer v.Close()
		state, err := layout.ReadIndexState(v)
		check(t, err)
		items, next, err := storage.ScanIndex(v, storage.IndexScanOptions{
			ScanOptions: storage.ScanOptions{Definitions: true}, Partitions: func(ring.PartitionID) bool { return true }, MaxEntries: 10,
		})
		check(t, err)
		return state.Phase, len(items), next != nil
	}
	complete, err := storage.BuildIndex(e, feature.ProtectedKeys-1)
	check(t, err)
	if phase, keys, more := firstPage(); !complete || phase != layout.IndexComplete || keys > 0 || !more || definitionEntries(t, e) != nil {
		t.Fatalf("at level 17: complete %t, %v, %d keys, more %t, entries %q", complete, phase, keys, more, definitionEntries(t, e))
	}
	if steps := buildIndex(t, e); steps < 3 {
		t.Errorf("the build took only %d steps", steps)
	}
	if phase, keys, more := firstPage(); phase != layout.IndexWithGroups || keys != 1 || more {
		t.Errorf("at level 18: %v, %d keys, more %t", phase, keys, more)
	}
}

func TestScanForDefinitionsEndsAtItsBytes(t *testing.T) {
	e := memdb.New()
	b := withKeys(t, e, 100)
	b.apply(1, putOf("z/group/journals", 1))
	b.commit()
	v := e.View()
	defer v.Close()
	o := storage.ScanOptions{Definitions: true, MaxBytes: 10_000}
	var found []storage.Item
	pages := 0
	for more := true; more; more = o.Start != nil {
		items, next, err := storage.Scan(v, 1, o)
		check(t, err)
		found, o.Start = append(found, items...), next
		pages++
	}
	if len(found) != 1 || string(found[0].Key) != "z/group/journals" || pages != 6 {
		t.Errorf("%d items in %d pages", len(found), pages)
	}
}
