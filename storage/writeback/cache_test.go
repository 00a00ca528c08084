package writeback

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// countingEngine counts the reads of its views.
type countingEngine struct {
	engine.Engine
	gets    int
	scanned int // bytes of values
}

func (w *countingEngine) View() engine.View { return &countingView{w.Engine.View(), w} }

type countingView struct {
	engine.View
	engine *countingEngine
}

func (v *countingView) Get(key []byte) ([]byte, error) {
	v.engine.gets++
	return v.View.Get(key)
}

func (v *countingView) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.View.Scan(start, end, false, func(key, value []byte) (bool, error) {
		if v.engine.scanned += len(value); keysOnly { // a disk reads the values anyway
			value = nil
		}
		return fn(key, value)
	})
}

// TestCacheHits: a flushed key is served from the cache; if room is scarce, after it was read once. Long values are not cached.
func TestCacheHits(t *testing.T) {
	inner := &countingEngine{Engine: memdb.New()}
	e := NewStepped(inner, 1<<20, func() {})
	defer e.Close()
	e.CacheWhole(engine.KeyRange{Start: []byte("kw"), End: []byte("kx")})
	read := func(name string, open func() engine.View, key, want string, gets int) {
		t.Helper()
		inner.gets = 0
		v := open()
		defer v.Close()
		value, err := v.Get([]byte(key))
		if errors.Is(err, engine.ErrNotFound) {
			value, err = []byte("none"), nil
		}
		if err != nil || string(value) != want || inner.gets != gets {
			t.Errorf("%s: %.20q, %v after %d reads of the inner engine, want %.20q after %d", name, value, err, inner.gets, want, gets)
		}
	}
	batch := func() engine.View { return batchView{e.Batch()} }
	long := string(make([]byte, maxCached+1))
	read("first view", e.View, "ka", "none", 1)
	read("second view", e.View, "ka", "none", 0)
	read("batch", batch, "ka", "none", 0)
	put(t, e, "ka", "1")
	medium := strings.Repeat("m", 2*engine.HeadBytes)
	put(t, e, "kb", medium)
	put(t, e, "kc", "1")
	read("from the memtable", e.View, "ka", "1", 0)
	mustSync(t, e)
	read("after a flush", e.View, "ka", "1", 0)
	read("first read of a flushed key", batch, "kb", medium, 0)
	read("second read of it", e.View, "kb", medium, 0)
	read("first read of a flushed key with a short value", e.View, "kc", "1", 0)
	read("uncached view", e.UncachedView, "kb", medium, 1)
	put(t, e, "ka", long)
	mustSync(t, e)
	read("value that is now too long", e.View, "ka", long, 1)
	read("the same again", e.View, "ka", long, 1)
	if err := e.Exclusive(func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	read("after Exclusive", e.View, "kb", medium, 1)

	e.cache.maxBlocks = 1
	for i := range 900 { // too many for values of medium length
		put(t, e, fmt.Sprint("k", i), "1")
	}
	put(t, e, "kd", medium)
	put(t, e, "kw1", medium)
	put(t, e, "kw2", long)
	mustSync(t, e)
	read("first read of a flushed key if room is scarce", e.View, "kd", medium, 1)
	read("second read of that", e.View, "kd", medium, 0)
	read("first read of a flushed key that is cached whole", e.View, "kw1", medium, 0)
	read("value that is too long for that", e.View, "kw2", long, 1)
}

// TestCacheGrowsForHeads shows that a cache grows for the heads of its keys, but neither for overwritten or deleted keys nor beyond its limit.
func TestCacheGrowsForHeads(t *testing.T) {
	const keys, headsInBlock = 20_000, blockBytes / (entryHead + 6 + engine.HeadBytes)
	for name, c := range map[string]struct {
		keys, rounds, limit  int
		deletes              bool
		maxBlocks, maxMissed int
	}{
		"new keys":         {keys: keys, rounds: 1, limit: 100, maxBlocks: 2 * keys / headsInBlock, maxMissed: keys / 10},
		"overwritten keys": {keys: keys, rounds: 5, limit: 100, maxBlocks: 2 * keys / headsInBlock, maxMissed: keys / 3},
		"few keys":         {keys: 100, rounds: 500, limit: 100, maxBlocks: 2},
		"deleted keys":     {keys: keys, rounds: 1, limit: 100, deletes: true, maxBlocks: 2, maxMissed: keys},
		"low limit":        {keys: keys, rounds: 1, limit: 5, maxBlocks: 5, maxMissed: keys},
	} {
		cache, random := newCache(), rand.New(rand.NewPCG(1, 2))
		cache.maxBlocks, cache.growTo = 2, c.limit
		key := func(i int) (tag, []byte) { return tag(uint32(i) * 2654435761), fmt.Appendf(nil, "%06d", i) }
		for range c.rounds {
			for _, i := range random.Perm(c.keys) {
				tag, key := key(i)
				if cache.update(appendEntry(nil, 0, tag, 0, key, version{value: make([]byte, 256)})); c.deletes {
					cache.update(appendEntry(nil, 0, tag, 0, key, version{deleted: true}))
				}
			}
		}
		missed, headBytes := 0, 0
		for i := range c.keys {
			tag, key := key(i)
			if r := cache.index.slot(tag, cache.find(tag, key)).entry; r == 0 {
				missed++
			} else {
				headBytes += cache.headSize(cache.at(r))
			}
		}
		if len(cache.blocks) > c.maxBlocks || missed > c.maxMissed || headBytes != cache.headBytes {
			t.Errorf("%s: %d blocks, want at most %d; %d keys are missing, want at most %d; it counts %d bytes of heads, and has %d",
				name, len(cache.blocks), c.maxBlocks, missed, c.maxMissed, cache.headBytes, headBytes)
		}
	}
}

// batchView makes a view of a batch.
type batchView struct{ engine.Batch }

func (b batchView) Close() { b.Discard() }

func (b batchView) ScanReverse([]byte, []byte, func(key, value []byte) (bool, error)) error {
	panic("not used")
}

func put(t *testing.T, e engine.Engine, key, value string) {
	t.Helper()
	b := e.Batch()
	if err := errors.Join(b.Set([]byte(key), []byte(value)), b.Commit()); err != nil {
		t.Fatal(err)
	}
}

func mustSync(t *testing.T, e *Engine) {
	t.Helper()
	if err := e.Sync(); err != nil {
		t.Fatal(err)
	}
}

// cacheMachine compares an engine, whose cache is too small for all values, with maps: one of the last commit, one for each view.
type cacheMachine struct {
	inner  engine.Engine
	engine *Engine
	now    map[string]string
	views  []*expectedView
	count  int
}

// expectedView is a view and its expected contents.
type expectedView struct {
	engine.View
	want map[string]string
	read [][2][]byte // slices that it returned, with copies
}

func cacheKey(t *rapid.T) string { return fmt.Sprintf("k%02d", rapid.IntRange(0, 40).Draw(t, "key")) }

// value returns a unique value. Some are too long for the cache.
func (m *cacheMachine) value(t *rapid.T) string {
	m.count++
	length := rapid.SampledFrom([]int{10, 10, 3000, maxCached, maxCached + 1}).Draw(t, "length")
	return fmt.Sprintf("%0*d", length, m.count)
}

func (m *cacheMachine) compare(t *rapid.T, r engine.Reader, key string, want map[string]string) []byte {
	expected, ok := want[key]
	if b, hasHeads := r.(engine.HeadReader); hasHeads && rapid.Bool().Draw(t, "head") {
		head, omitted, err := b.GetHead([]byte(key))
		if errors.Is(err, engine.ErrNotFound) != !ok || err != nil && ok || len(head)+omitted != len(expected) ||
			omitted > 0 && len(head) < engine.HeadBytes || string(head) != expected[:len(head)] {
			t.Fatalf("the head of %s is %.20q and %d bytes, %v, want %.20q, %t", key, head, omitted, err, expected, ok)
		}
		return head
	}
	value, err := r.Get([]byte(key))
	if errors.Is(err, engine.ErrNotFound) != !ok || err != nil && ok || string(value) != expected {
		t.Fatalf("%s is %.20q, %v, want %.20q, %t", key, value, err, expected, ok)
	}
	return value
}

func (m *cacheMachine) Commit(t *rapid.T) {
	b := m.engine.Batch()
	next := maps.Clone(m.now)
	for range rapid.IntRange(1, 6).Draw(t, "cells") {
		key := cacheKey(t)
		if rapid.Bool().Draw(t, "reads") {
			m.compare(t, b, key, next)
		}
		if _, ok := next[key]; ok && rapid.Bool().Draw(t, "deletes") {
			m.must(t, b.Delete([]byte(key)))
			delete(next, key)
			continue
		}
		value, set := m.value(t), b.Set
		if _, ok := next[key]; !ok {
			set = b.Create
		}
		m.must(t, set([]byte(key), []byte(value)))
		next[key] = value
	}
	m.must(t, b.Commit())
	m.now = next
}

func (m *cacheMachine) must(t *rapid.T, err error) {
	if err != nil {
		t.Fatal(err)
	}
}

func (m *cacheMachine) Step(*rapid.T)   { m.engine.Step() }
func (m *cacheMachine) Sync(t *rapid.T) { _, err := m.engine.StartSync()(); m.must(t, err) }
func (m *cacheMachine) Open(*rapid.T) {
	m.views = append(m.views, &expectedView{View: m.engine.View(), want: m.now})
}

// WriteInner writes to the inner engine within Exclusive.
func (m *cacheMachine) WriteInner(t *rapid.T) {
	if rapid.IntRange(0, 9).Draw(t, "rarely") > 0 {
		t.Skip()
	}
	key, value := cacheKey(t), m.value(t)
	m.now = maps.Clone(m.now)
	m.now[key] = value
	m.must(t, m.engine.Exclusive(func() error {
		b := m.inner.Batch()
		return errors.Join(b.Set([]byte(key), []byte(value)), b.Commit())
	}))
}

func (m *cacheMachine) Read(t *rapid.T) {
	if len(m.views) == 0 {
		t.Skip()
	}
	v := rapid.SampledFrom(m.views).Draw(t, "view")
	for range 10 {
		value := m.compare(t, v.View, cacheKey(t), v.want)
		v.read = append(v.read, [2][]byte{value, bytes.Clone(value)})
	}
}

func (m *cacheMachine) Close(t *rapid.T) {
	if len(m.views) == 0 {
		t.Skip()
	}
	at := rapid.IntRange(0, len(m.views)-1).Draw(t, "view")
	m.end(t, m.views[at])
	m.views = append(m.views[:at:at], m.views[at+1:]...)
}

func (m *cacheMachine) end(t *rapid.T, v *expectedView) {
	for _, g := range v.read {
		if !bytes.Equal(g[0], g[1]) {
			t.Fatalf("%.20q has become %.20q while the view was open", g[1], g[0])
		}
	}
	v.Close()
}

// Check compares the contents after the last commit.
func (m *cacheMachine) Check(t *rapid.T) {
	v := &expectedView{View: m.engine.View()}
	defer m.end(t, v)
	got := make(map[string]string)
	m.must(t, v.Scan([]byte("k\x00"), nil, false, func(key, value []byte) (bool, error) {
		got[string(key)] = string(value)
		return true, nil
	}))
	if !maps.Equal(got, m.now) {
		t.Fatalf("%d keys differ from the expected %d", len(got), len(m.now))
	}
}

// TestCacheProperty: a view always sees the state of its commit, and the slices that it returned never change, whatever is
// evicted or flushed meanwhile.
func TestCacheProperty(t *testing.T) {
	for _, c := range []struct {
		name            string
		blocks, entries int
		memTable        int
		filter          filter // its limits
	}{
		{"large cache", 1 << 10, 1 << 10, 1 << 20, filter{maxKeys: 100, step: 100}},
		{"one block", 1, 1 << 10, 16 << 10, filter{maxKeys: 30, step: 3}},
		{"five entries", 1 << 10, 5, 1, filter{maxKeys: 12, step: 5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			seed.Check(t, func(t *rapid.T) {
				m := &cacheMachine{inner: memdb.New(), now: make(map[string]string)}
				m.engine = NewStepped(m.inner, c.memTable, func() {})
				m.engine.cache.maxBlocks, m.engine.cache.maxEntries = c.blocks, c.entries
				m.engine.cache.growTo = rapid.SampledFrom([]int{0, 3}).Draw(t, "grows to")
				m.engine.CacheWhole(engine.KeyRange{Start: []byte("k30"), End: []byte("k99")})
				m.engine.filter.maxKeys, m.engine.filter.step = c.filter.maxKeys, c.filter.step
				t.Repeat(map[string]func(*rapid.T){
					"commit": m.Commit, "commit again": m.Commit, "step": m.Step, "sync": m.Sync, "open": m.Open, "read": m.Read,
					"read again": m.Read, "close": m.Close, "write inner": m.WriteInner, "": m.Check,
				})
				for _, v := range m.views {
					m.end(t, v)
				}
				m.must(t, m.engine.Close())
			})
		})
	}
}

// TestCacheConcurrently reads views in several goroutines during commits and flushes, with a cache that is far too small. Commit n
// writes n inner key n modulo the number of keys, so the contents of each view are known.
func TestCacheConcurrently(t *testing.T) {
	const keys, commits = 50, 4000
	inner, err := memdb.NewDisk().Open(memdb.Options{MaxBatchBytes: 8 << 10})
	if err != nil {
		t.Fatal(err)
	}
	e := New(inner)
	e.cache.maxBlocks, e.cache.maxEntries = 2, 40
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for seed := range uint64(3) {
		rng := rand.New(rand.NewPCG(seed, 0))
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					readKeys(t, e, rng, keys)
				}
			}
		})
	}
	for n := 1; n <= commits; n++ {
		b := e.Batch()
		_, err := b.Get(numberedKey(n % keys))
		if n <= keys == (err == nil) {
			t.Errorf("commit %d finds %v", n, err)
		}
		value := fmt.Appendf(nil, "%0*d", 8+n%1500, n)
		if err := errors.Join(b.Set(numberedKey(n%keys), value), b.Set([]byte("last"), fmt.Append(nil, n)), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	readers.Wait()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

func numberedKey(n int) []byte { return fmt.Appendf(nil, "key%03d", n) }

func readKeys(t *testing.T, e *Engine, rng *rand.Rand, keys int) {
	v := e.View()
	defer v.Close()
	last := 0
	if b, err := v.Get([]byte("last")); err == nil {
		fmt.Sscan(string(b), &last)
	}
	for range 20 {
		key := rng.IntN(keys)
		want := last - (last-key+keys)%keys // the last commit that wrote it
		got := 0
		b, err := v.Get(numberedKey(key))
		if err == nil {
			fmt.Sscan(string(bytes.TrimLeft(b, "0")), &got)
		}
		if want < 0 {
			want = 0
		}
		if got != want {
			t.Errorf("after commit %d key %d is of commit %d, %v, want %d", last, key, got, err, want)
		}
	}
}

// TestIndex compares an index with a map.
func TestIndex(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	x, want := newIndex(), make(map[ref]tag)
	var refs []ref
	for i := range 30000 {
		if len(refs) > 0 && rng.IntN(1+len(refs)) > 1+i/20 || i > 25000 && len(refs) > 0 {
			at := rng.IntN(len(refs))
			r := refs[at]
			refs[at] = refs[len(refs)-1]
			refs = refs[:len(refs)-1]
			x.remove(want[r], x.of(want[r]).findRef(want[r], r))
			delete(want, r)
			continue
		}
		of := tag(rng.Uint32()) &^ (indexShards - 4) // four shards
		if i%3 == 0 {
			of |= 0xfff << 20 // the last slots, from where searches wrap around
		}
		r := ref(i + 1)
		addToIndex(x, of, r)
		refs, want[r] = append(refs, r), of
		if i%500 == 0 {
			compareIndex(t, x, want)
		}
	}
	compareIndex(t, x, want)
}

func addToIndex(x *index, of tag, r ref) {
	at := x.of(of).start(of)
	for x.slot(of, at).load() != 0 {
		at = x.of(of).next(at)
	}
	x.set(of, at, r)
}

// No new entry moves more than a small part of the others, and a full cache has no more slots than its memory allows.
func TestIndexGrowsInSteps(t *testing.T) {
	rng, x, moved, slots := rand.New(rand.NewPCG(1, 2)), newIndex(), 0, 0
	for i := range cacheEntries {
		of := tag(rng.Uint32())
		before := len(x.of(of).slots)
		if addToIndex(x, of, ref(i+1)); len(x.of(of).slots) != before {
			moved = max(moved, x.of(of).used)
		}
	}
	for _, s := range x.shards {
		slots += len(s.slots)
	}
	if moved > cacheEntries/200 || slots*slotBytes > 8<<20 {
		t.Errorf("%d of %d entries moved at once; the index has %d slots", moved, cacheEntries, slots)
	}
}

// BenchmarkIndexGrowth reports the longest time that a new entry takes, up to the size of the largest cache.
func BenchmarkIndexGrowth(b *testing.B) {
	var longest time.Duration
	for b.Loop() {
		c := newCache()
		c.allowGrowth(maxGrown)
		for i := range c.maxEntries {
			of := tag(rand.Uint32())
			if s := c.index.of(of); s.used < len(s.slots)*11/16 {
				addToIndex(c.index, of, ref(i+1))
				continue
			}
			start := time.Now()
			addToIndex(c.index, of, ref(i+1))
			longest = max(longest, time.Since(start))
		}
	}
	b.ReportMetric(longest.Seconds()*1e3, "longest-ms")
}

func compareIndex(t *testing.T, x *index, want map[ref]tag) {
	t.Helper()
	if x.used != len(want) {
		t.Fatalf("%d slots are used, want %d", x.used, len(want))
	}
	for r, of := range want {
		if at := x.of(of).findRef(of, r); at < 0 || x.slot(of, at).tag != of {
			t.Fatalf("entry %d with tag %x is not found", r, of)
		}
	}
}

// TestSameTag: memtable and cache distinguish keys with the same tag.
func TestSameTag(t *testing.T) {
	const shared tag = 7
	keys := [][]byte{[]byte("ka"), []byte("kb"), []byte("kc")}
	m, c := newMemTable(0), newCache()
	for _, key := range keys {
		m.put(shared, key, version{value: key}, 0, false)
		c.add(shared, key, version{value: key})
	}
	m.put(shared, keys[1], version{value: keys[0]}, 0, false)
	c.update(m.arena.at(m.find(shared, keys[1], newest)))
	c.index.remove(shared, c.find(shared, keys[0]))
	for i, want := range [][]byte{keys[0], keys[0], keys[2]} {
		if v, ok := m.get(shared, keys[i], newest); !ok || !bytes.Equal(v.value, want) {
			t.Errorf("%s in the memtable is %q, %t, want %q", keys[i], v.value, ok, want)
		}
		if v, ok := c.get(shared, keys[i], newest); ok != (i > 0) || ok && !bytes.Equal(v.value, want) {
			t.Errorf("%s in the cache is %q, %t, want %q", keys[i], v.value, ok, want)
		}
	}
}
