package writeback

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

func jobKey(n int) []byte { return fmt.Appendf(nil, "job%06d", n) }

var jobs = engine.KeyRange{Start: []byte("job"), End: []byte("joc")}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// change sets or deletes the jobs [from, to), in b and in model, which may be nil.
func change(t *testing.T, b engine.Batch, model map[string]bool, from, to int, set bool) {
	t.Helper()
	for n := from; n < to; n++ {
		if set {
			must(t, b.Set(jobKey(n), jobKey(n)))
		} else {
			must(t, b.Delete(jobKey(n)))
		}
		if model != nil {
			model[string(jobKey(n))] = set
		}
	}
}

func commitChange(t *testing.T, e engine.Engine, from, to int, set bool) {
	t.Helper()
	b := e.Batch()
	change(t, b, nil, from, to, set)
	must(t, b.Commit())
}

// firstJobs returns the first keys of a range, and checks their values.
func firstJobs(r engine.Reader, in engine.KeyRange, reverse bool, limit int) (keys []string, err error) {
	visit := func(key, value []byte) (bool, error) {
		if keys = append(keys, string(key)); !bytes.Equal(key, value) {
			return false, fmt.Errorf("%s has the value %s", key, value)
		}
		return len(keys) < limit, nil
	}
	if reverse {
		err = r.(engine.View).ScanReverse(in.Start, in.End, visit)
	} else {
		err = r.Scan(in.Start, in.End, false, visit)
	}
	return keys, err
}

func compareScan(t *testing.T, rng *rand.Rand, r engine.Reader, model map[string]bool, keys int) {
	t.Helper()
	in, limit := jobs, 1+rng.IntN(1<<rng.IntN(10))
	if rng.IntN(2) == 0 {
		in = engine.KeyRange{Start: jobKey(rng.IntN(keys / 2)), End: jobKey(rng.IntN(2 * keys))}
	}
	_, isView := r.(engine.View)
	reverse := isView && rng.IntN(2) == 0
	var want []string
	for n := range keys {
		if key := jobKey(n); model[string(key)] && in.Contains(key) {
			want = append(want, string(key))
		}
	}
	if reverse {
		slices.Reverse(want)
	}
	got, err := firstJobs(r, in, reverse, limit)
	if want = want[:min(limit, len(want))]; err != nil || !slices.Equal(got, want) {
		t.Fatalf("scan of %s, reverse %t: %v, %v; want %v", in, reverse, got, err, want)
	}
}

// Runs of deleted keys come and go in both memtables and the tables, while old views and batches scan them.
func TestScansAmongDeletions(t *testing.T) {
	const keys = 600
	type oldView struct {
		engine.View
		model map[string]bool
	}
	inner, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	must(t, err)
	e := NewStepped(inner, 1<<20, func() {})
	defer func() { must(t, e.Close()) }()
	rng, model, withGaps := rand.New(rand.NewPCG(seed.Base(t)+1, 2)), map[string]bool{}, 0
	var views [4]oldView
	const steps = 1500
	for step := range steps {
		if v := &views[step%len(views)]; v.View == nil || rng.IntN(2) == 0 {
			if v.View != nil {
				v.Close()
			}
			*v = oldView{e.View(), maps.Clone(model)}
		}
		b, next, from, set := e.Batch(), maps.Clone(model), rng.IntN(keys), rng.IntN(3) > 0
		length := 1 + rng.IntN(300)
		if set && rng.IntN(6) > 0 {
			length = 1
		}
		change(t, b, next, from, min(from+length, keys), set)
		compareScan(t, rng, b, next, keys)
		if rng.IntN(4) > 0 {
			must(t, b.Commit())
			model = next
		}
		b.Discard()
		v := views[rng.IntN(min(step+1, len(views)))]
		compareScan(t, rng, v.View, v.model, keys)
		if rng.IntN(40) == 0 {
			e.Step()
			_, err := e.StartSync()()
			must(t, err)
		}
		withGaps += min(1, len(e.current.gaps))
	}
	for _, v := range views {
		v.Close()
	}
	if withGaps < steps/2 {
		t.Fatalf("only %d steps had gaps", withGaps)
	}
}

// steppingEngine counts the keys that scans step over in the inner engine.
type steppingEngine struct {
	engine.Engine
	steps int
}

func (e *steppingEngine) View() engine.View {
	return steppingView{e.Engine.View().(engine.DeletionScanner), e}
}

type steppingView struct {
	engine.DeletionScanner
	e *steppingEngine
}

func (v steppingView) ScanWithDeletions(r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) error {
	return v.DeletionScanner.ScanWithDeletions(r, reverse, keysOnly, func(key, value []byte, deleted bool) (bool, error) {
		v.e.steps++
		return fn(key, value, deleted)
	})
}

func TestPopDoesNotStepOverAllEarlierJobs(t *testing.T) {
	const count = 3000
	for _, reverse := range []bool{false, true} {
		tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
		must(t, err)
		inner := &steppingEngine{Engine: tables}
		e := NewStepped(inner, 1<<20, func() {})
		commitChange(t, e, 0, count, true)
		for i := range count {
			if i%500 == 0 {
				must(t, e.Sync())
			}
			n := i
			if reverse {
				n = count - 1 - i
			}
			v := e.View()
			inner.steps = 0
			got, err := firstJobs(v, jobs, reverse, 1)
			if v.Close(); err != nil || len(got) != 1 || got[0] != string(jobKey(n)) || inner.steps > minGap+1 {
				t.Fatalf("pop %d, reverse %t: %v, %v after %d steps", i, reverse, got, err, inner.steps)
			}
			commitChange(t, e, n, n+1, false)
		}
		must(t, e.Close())
	}
}

func TestKeyThatReturnsIntoAGapIsFound(t *testing.T) {
	inner := memdb.New()
	e := New(inner)
	defer func() { must(t, e.Close()) }()
	commitChange(t, e, 0, 2*minGap, false)
	before := e.View()
	defer before.Close()
	scan := func(v engine.View) []string {
		got, err := firstJobs(v, jobs, false, 1)
		must(t, err)
		return got
	}
	if scan(before); len(e.current.gaps) != 1 {
		t.Fatalf("%d gaps", len(e.current.gaps))
	}
	must(t, e.Exclusive(func() error {
		commitChange(t, inner, 7, 8, true)
		return nil
	}))
	scan(before)
	after := e.View()
	defer after.Close()
	if got := scan(after); len(got) != 1 {
		t.Fatal("the key is hidden")
	}
}

func TestGapsAreLimited(t *testing.T) {
	var gs gaps
	for n := range maxGaps + 10 {
		gs = gs.with(gap{KeyRange: engine.KeyRange{Start: jobKey(n), End: jobKey(n + 1)}, deleted: minGap, generation: uint64(n)})
	}
	if len(gs) != maxGaps || gs[0].generation != 10 {
		t.Fatalf("%d gaps from generation %d on", len(gs), gs[0].generation)
	}
	if gs = gs.recent(maxGaps + 9 + gapFlushes); len(gs) != 1 {
		t.Fatalf("%d recent gaps", len(gs))
	}
}

// One key moves back and forth among deleted ones, so every scan must find exactly one.
func TestConcurrentScansAmongDeletions(t *testing.T) {
	const keys = 8 * minGap
	e := New(memdb.New())
	defer func() { must(t, e.Close()) }()
	commitChange(t, e, 0, 1, true)
	var readers sync.WaitGroup
	scanned := make(chan struct{}, 1)
	for i := range 2 {
		readers.Go(func() {
			for range 300 {
				v := e.View()
				if got, err := firstJobs(v, jobs, i == 1, keys); err != nil || len(got) != 1 {
					t.Errorf("found %v, %v", got, err)
				}
				v.Close()
			}
		})
	}
	go func() {
		readers.Wait()
		close(scanned)
	}()
	for n := 1; ; n++ {
		select {
		case <-scanned:
			return
		default:
		}
		b := e.Batch()
		change(t, b, nil, 0, keys, false)
		change(t, b, nil, n*97%keys, n*97%keys+1, true)
		must(t, b.Commit())
		if n%16 == 0 {
			must(t, e.Sync())
		}
	}
}

func TestScanOnlyKeysStayOutOfCacheAndFilter(t *testing.T) {
	inner := memdb.New()
	commitChange(t, inner, 0, 10, true)
	put(t, inner, "last", "v")
	e := New(inner)
	defer func() { must(t, e.Close()) }()
	e.ScanOnly(jobs)
	for n := 10; n < 13; n++ {
		commitChange(t, e, n, n+1, true)
		must(t, e.Sync())
	}
	v := e.View()
	defer v.Close()
	for n := range 13 {
		_, err := v.Get(jobKey(n))
		must(t, err)
	}
	if e.filter.complete == 0 || e.filter.keys != 1 || e.cache.index.used != 0 {
		t.Fatalf("the filter is complete since %d and has %d keys, the cache %d", e.filter.complete, e.filter.keys, e.cache.index.used)
	}
}

// The keys are short and have bytes at the edges, so that many of them lie at the borders of prefixes.
func TestScansOverSeveralPrefixes(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 4))
	draw := func(least, most int) []byte {
		key := make([]byte, least+rng.IntN(most-least+1))
		for i := range key {
			key[i] = []byte{0, 0, 0, 1, 0xff}[rng.IntN(5)]
		}
		return key
	}
	e, want := NewStepped(memdb.New(), 1<<20, func() {}), memdb.New()
	defer func() { must(t, e.Close()) }()
	for step := range 600 {
		got, model := e.Batch(), want.Batch()
		for range 10 {
			if key := draw(engine.MinKeyBytes, 9); rng.IntN(3) == 0 {
				must(t, errors.Join(got.Delete(key), model.Delete(key)))
			} else {
				must(t, errors.Join(got.Set(key, key), model.Set(key, key)))
			}
		}
		must(t, errors.Join(got.Commit(), model.Commit()))
		if step%150 == 149 {
			must(t, e.waitFlush())
			e.startFlush()
		}
		in, reverse, limit := engine.KeyRange{Start: draw(0, 4), End: draw(0, 4)}, rng.IntN(2) == 0, 1+rng.IntN(1000)
		if rng.IntN(3) == 0 {
			in.End = nil
		}
		v := e.View()
		keys, err := firstJobs(v, in, reverse, limit)
		v.Close()
		if wanted, _ := firstJobs(want.View(), in, reverse, limit); err != nil || !slices.Equal(keys, wanted) {
			t.Fatalf("scan of %x, reverse %t: %d keys, %v; want %d", in, reverse, len(keys), err, len(wanted))
		}
	}
}

// The build of the key index scans from a key to the end of all partitions, beside any number of writes.
func TestShortScanOfAWideRangeTakesFewEntries(t *testing.T) {
	e := New(memdb.New())
	defer func() { must(t, e.Close()) }()
	commitChange(t, e, 0, 1000, true)
	put(t, e, "other", "v")
	v := e.view(false)
	defer v.Close()
	if entries, _, more := v.window(engine.KeyRange{}, false, minWindow); len(entries) > minWindow || !more {
		t.Fatalf("the first window has %d entries", len(entries))
	}
}
