package writeback_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/test/enginetest"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// stepped is an engine that sometimes runs a step of its flush before it returns a view or batch.
type stepped struct {
	*writeback.Engine
	rng *rand.Rand
}

func (s stepped) View() engine.View   { s.step(); return s.Engine.View() }
func (s stepped) Batch() engine.Batch { s.step(); return s.Engine.Batch() }

func (s stepped) step() {
	if s.rng.IntN(3) == 0 {
		s.Step()
	}
}

type steppedFixture struct {
	fixture
	memTable int
}

func (f steppedFixture) Open() (engine.Engine, error) {
	e, err := f.disk.Open(memdb.Options{MaxBatchBytes: f.max})
	if err != nil {
		return nil, err
	}
	return stepped{writeback.NewStepped(e, f.memTable, func() {}), f.rng}, nil
}

func TestSteppedConformance(t *testing.T) {
	tier.Long(t)
	for _, memTable := range []int{1, 2 << 10, math.MaxInt} {
		t.Run(fmt.Sprint(memTable), func(t *testing.T) {
			enginetest.Run(t, func(*testing.T) enginetest.Fixture {
				return steppedFixture{fixture{memdb.NewDisk(), rand.New(rand.NewPCG(1, 2)), 0}, memTable}
			})
		})
	}
}

// worst is a random source with which a power loss loses as much as possible.
type worst struct{}

func (worst) Uint64() uint64 { return 0 }

// TestStepsAndCrashes checks what kill -9 and a power loss leave after each step of a sync.
func TestStepsAndCrashes(t *testing.T) {
	for _, c := range []struct {
		steps int
		power bool
		want  string // value of keys that were committed before the sync
		done  bool   // result of the function that StartSync returned
	}{
		{0, false, "old", false},
		{0, true, "old", false},
		{1, false, "new", false},
		{1, true, "old", false},
		{2, false, "new", true},
		{2, true, "new", true},
	} {
		t.Run(fmt.Sprintf("%d steps, power %t", c.steps, c.power), func(t *testing.T) {
			disk := memdb.NewDisk()
			flushes := 0
			e := openStepped(t, disk, &flushes)
			commit(t, e, "ka", "old")
			commit(t, e, "kb", "old")
			if err := e.Sync(); err != nil {
				t.Fatal(err)
			}
			commit(t, e, "ka", "new")
			commit(t, e, "kb", "new")
			flushes = 0
			done := e.StartSync()
			if _, err := done(); err != nil || flushes != 1 {
				t.Fatalf("%d flushes were started, %v", flushes, err)
			}
			commit(t, e, "kc", "later")
			for i := range c.steps {
				if more, want := e.Step(), i == 0; more != want {
					t.Fatalf("after step %d another is left: %t", i+1, more)
				}
			}
			if got, err := done(); got != c.done || err != nil {
				t.Errorf("done: %t, %v", got, err)
			}
			wantContents(t, e, "ka", "new", "kb", "new", "kc", "later")
			if c.power {
				disk.Crash(rand.New(worst{}))
			} else {
				disk.Kill()
			}
			wantContents(t, openStepped(t, disk, &flushes), "ka", c.want, "kb", c.want)
		})
	}
}

// Each commit waits for the last flush and starts the next, so the function of StartSync never finds the engine idle.
func TestSyncEndsUnderHeavyWrites(t *testing.T) {
	disk := memdb.NewDisk()
	inner, err := disk.Open(memdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.NewStepped(inner, 1, func() {})
	commit(t, e, "ka", "before")
	done := e.StartSync()
	for commits := 0; ; commits++ {
		if ok, err := done(); err != nil || !ok && commits == 2 {
			t.Fatalf("not done after %d commits: %v", commits, err)
		} else if ok {
			break
		}
		commit(t, e, "k0", "later") // wantContents ignores it
	}
	disk.Crash(rand.New(worst{}))
	wantContents(t, openStepped(t, disk, new(int)), "ka", "before")
}

func openStepped(t *testing.T, disk *memdb.Disk, flushes *int) *writeback.Engine {
	t.Helper()
	inner, err := disk.Open(memdb.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return writeback.NewStepped(inner, math.MaxInt, func() { *flushes++ })
}

// wantContents compares the contents with alternating keys and values.
func wantContents(t *testing.T, e engine.Engine, want ...string) {
	t.Helper()
	v := e.View()
	defer v.Close()
	var got []string
	err := v.Scan([]byte("ka"), nil, false, func(key, value []byte) (bool, error) {
		got = append(got, string(key), string(value))
		return true, nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("contents %q, %v, want %q", got, err, want)
	}
}

// TestSyncRunsSteps: Sync runs the remaining steps of a flush and returns their error.
func TestSyncRunsSteps(t *testing.T) {
	for _, steps := range []int{0, 1} {
		t.Run(fmt.Sprint(steps), func(t *testing.T) {
			syncs := 0
			inner, err := memdb.NewDisk().Open(memdb.Options{OnSync: func() memdb.Fault { syncs++; return memdb.FaultLost }})
			if err != nil {
				t.Fatal(err)
			}
			e := writeback.NewStepped(inner, math.MaxInt, func() {})
			commit(t, e, "ka", "1")
			if _, err := e.StartSync()(); err != nil {
				t.Fatal(err)
			}
			for range steps {
				e.Step()
			}
			if err := e.Sync(); !errors.Is(err, engine.ErrFailed) || syncs != 1 {
				t.Errorf("sync: %v after %d syncs of the inner engine, want ErrFailed after one", err, syncs)
			}
			if e.Step() {
				t.Error("a failed flush continues")
			}
		})
	}
}

// TestNoFlushAfterFailure: after a failed sync the inner engine is not used any more, and waiting callers get the error at once.
func TestNoFlushAfterFailure(t *testing.T) {
	inner, err := memdb.NewDisk().Open(memdb.Options{OnSync: func() memdb.Fault { return memdb.FaultLost }})
	if err != nil {
		t.Fatal(err)
	}
	flushes := 0
	e := writeback.NewStepped(inner, 1, func() { flushes++ })
	commit(t, e, "ka", "1") // starts a flush, since memtables are limited to one byte
	e.Step()
	done := e.StartSync()
	if _, err := done(); err != nil || flushes != 2 {
		t.Fatalf("%d flushes were started, %v", flushes, err)
	}
	for e.Step() {
	}
	if ok, err := done(); ok || !errors.Is(err, engine.ErrFailed) || flushes != 2 {
		t.Errorf("done %t, %v after %d flushes, want ErrFailed after 2", ok, err, flushes)
	}
}

// TestFlushOrder: the same commits always reach the inner engine in the same order, as simulations require.
func TestFlushOrder(t *testing.T) {
	var first []string
	for run := range 3 {
		inner := &recorder{Engine: memdb.New()}
		e := writeback.NewStepped(inner, math.MaxInt, func() {})
		for i := range 50 {
			commit(t, e, fmt.Sprintf("%d-%d", i%7, i), "1")
		}
		if err := e.Sync(); err != nil {
			t.Fatal(err)
		}
		if run == 0 {
			first = inner.keys
		}
		if len(first) != 50 || !slices.Equal(inner.keys, first) {
			t.Fatalf("run %d: %q, first run: %q", run, inner.keys, first)
		}
	}
}

// recorder records the keys that are set.
type recorder struct {
	engine.Engine
	keys []string
}

func (r *recorder) Batch() engine.Batch { return recordedBatch{r.Engine.Batch(), r} }

type recordedBatch struct {
	engine.Batch
	r *recorder
}

func (b recordedBatch) Set(key, value []byte) error {
	b.r.keys = append(b.r.keys, string(key))
	return b.Batch.Set(key, value)
}
