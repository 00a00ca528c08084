package writeback_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/internal/test/enginetest"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

func TestMain(m *testing.M) {
	defer tier.AllowGarbage()()
	goleak.VerifyTestMain(m)
}

// fixture is an enginetest.Fixture. A small max causes many flushes.
type fixture struct {
	disk *memdb.Disk
	rng  *rand.Rand
	max  int
}

func (f fixture) LosesUnsyncedInCrash() {}
func (f fixture) Remove()               {}

func (f fixture) Open() (engine.Engine, error) {
	e, err := f.disk.Open(memdb.Options{MaxBatchBytes: f.max})
	if err != nil {
		return nil, err
	}
	return writeback.New(e), nil
}

func (f fixture) Crash(e engine.Engine) error {
	f.disk.Kill()
	_ = e.Close() // ends its goroutine; it cannot reach the disk any more
	return nil
}

func (f fixture) PowerCut(e engine.Engine) error {
	f.disk.Crash(f.rng)
	_ = e.Close()
	return nil
}

func TestConformance(t *testing.T) {
	for _, max := range []int{0, 64 << 10} {
		t.Run(fmt.Sprint(max), func(t *testing.T) {
			enginetest.Run(t, func(*testing.T) enginetest.Fixture {
				return fixture{memdb.NewDisk(), rand.New(rand.NewPCG(1, 2)), max}
			})
		})
	}
}

func commit(t *testing.T, e engine.Engine, key, value string) {
	t.Helper()
	b := e.Batch()
	defer b.Discard()
	if err := errors.Join(b.Set([]byte(key), []byte(value)), b.Commit()); err != nil {
		t.Fatal(err)
	}
}

// TestOneBatch: many commits reach the inner engine as one batch.
func TestOneBatch(t *testing.T) {
	commits := uint64(0)
	inner, err := memdb.NewDisk().Open(memdb.Options{OnCommit: func(n uint64) memdb.Fault { commits = n; return memdb.FaultNone }})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(inner)
	for i := range 1000 {
		commit(t, e, "key", fmt.Sprint(i))
	}
	if err := e.Sync(); err != nil {
		t.Fatal(err)
	}
	if commits != 1 {
		t.Errorf("1000 commits were %d commits of the inner engine, want 1", commits)
	}
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

// counted counts the writes of its batches.
type counted struct {
	engine.Engine
	writes, bytes int
}

func (c *counted) count(key, value []byte) {
	c.writes++
	c.bytes += len(key) + len(value)
}

func (c *counted) Batch() engine.Batch { return &countedBatch{c.Engine.Batch(), c} }

type countedBatch struct {
	engine.Batch
	engine *counted
}

func (b *countedBatch) Set(key, value []byte) error {
	b.engine.count(key, value)
	return b.Batch.Set(key, value)
}

func (b *countedBatch) Create(key, value []byte) error {
	b.engine.count(key, value)
	return b.Batch.Create(key, value)
}

func (b *countedBatch) Delete(key []byte) error {
	b.engine.count(key, nil)
	return b.Batch.Delete(key)
}

// TestShortLivedKeys: a key that is set and deleted within one memtable is not flushed if the engine knows that the key is new,
// from Create or from an earlier read. Otherwise the deletion is flushed.
func TestShortLivedKeys(t *testing.T) {
	for _, c := range []struct {
		name string
		make func(b engine.Batch) error
		want int
	}{
		{"created", func(b engine.Batch) error { return b.Create([]byte("key"), nil) }, 0},
		{"read before", func(b engine.Batch) error {
			_, err := b.Get([]byte("key"))
			return errors.Join(b.Set([]byte("key"), nil), map[bool]error{true: errors.New("found")}[err == nil])
		}, 0},
		{"set", func(b engine.Batch) error { return b.Set([]byte("key"), nil) }, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			inner, err := memdb.NewDisk().Open(memdb.Options{})
			if err != nil {
				t.Fatal(err)
			}
			count := &counted{Engine: inner}
			e := writeback.New(count)
			defer e.Close()
			b := e.Batch()
			if err := errors.Join(c.make(b), b.Commit()); err != nil {
				t.Fatal(err)
			}
			b = e.Batch()
			if err := errors.Join(b.Delete([]byte("key")), b.Commit(), e.Sync()); err != nil {
				t.Fatal(err)
			}
			if count.writes != c.want {
				t.Errorf("%d writes to the inner engine, want %d", count.writes, c.want)
			}
		})
	}
}

// TestReturnedSlicesStay: values that a batch returned from its own writes are not overwritten by the next batch.
func TestReturnedSlicesStay(t *testing.T) {
	e := writeback.New(memdb.New())
	defer e.Close()
	for _, read := range []func(b engine.Batch) ([]byte, error){
		func(b engine.Batch) ([]byte, error) { return b.Get([]byte("ka")) },
		func(b engine.Batch) (seen []byte, err error) {
			err = b.Scan([]byte("ka"), []byte("kb"), false, func(_, value []byte) (bool, error) {
				seen = value
				return true, nil
			})
			return seen, err
		},
	} {
		b := e.Batch()
		err := b.Set([]byte("ka"), []byte("first"))
		value, err2 := read(b)
		if err := errors.Join(err, err2, b.Commit()); err != nil {
			t.Fatal(err)
		}
		commit(t, e, "ka", "other")
		if string(value) != "first" {
			t.Errorf("the value has become %q", value)
		}
	}
}

// TestStartSync: the returned function returns true once earlier commits are durable, whatever is committed meanwhile.
func TestStartSync(t *testing.T) {
	disk := memdb.NewDisk()
	f := fixture{disk, rand.New(rand.NewPCG(1, 2)), 0}
	e, err := f.Open()
	if err != nil {
		t.Fatal(err)
	}
	commit(t, e, "ka", "1")
	done := e.(*writeback.Engine).StartSync()
	for {
		ok, err := done()
		if err != nil {
			t.Fatal(err)
		}
		if ok {
			break
		}
		commit(t, e, "kb", "1")
	}
	disk.Crash(rand.New(rand.NewPCG(0, 0)))
	_ = e.Close()
	e, err = f.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer e.Close()
	v := e.View()
	defer v.Close()
	if _, err := v.Get([]byte("ka")); err != nil {
		t.Errorf("a synced key is lost: %v", err)
	}
}

// TestFailure: after a failed flush, all calls of the writer return ErrFailed.
func TestFailure(t *testing.T) {
	for name, o := range map[string]memdb.Options{
		"commit": {OnCommit: func(uint64) memdb.Fault { return memdb.FaultLost }},
		"sync":   {OnSync: func() memdb.Fault { return memdb.FaultKept }},
	} {
		t.Run(name, func(t *testing.T) {
			inner, err := memdb.NewDisk().Open(o)
			if err != nil {
				t.Fatal(err)
			}
			e := writeback.New(inner)
			commit(t, e, "ka", "1")
			if err := e.Sync(); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("sync: %v, want ErrFailed", err)
			}
			b := e.Batch()
			if err := errors.Join(b.Set([]byte("kb"), nil), b.Commit()); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("commit after it: %v, want ErrFailed", err)
			}
			if err := e.Exclusive(func() error { return nil }); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("exclusive after it: %v, want ErrFailed", err)
			}
			if err := e.Close(); !errors.Is(err, engine.ErrFailed) {
				t.Errorf("close after it: %v, want ErrFailed", err)
			}
		})
	}
}

// TestConcurrentReaders reads views in several goroutines while the writer changes two keys together.
func TestConcurrentReaders(t *testing.T) {
	inner, err := memdb.NewDisk().Open(memdb.Options{MaxBatchBytes: 4 << 10})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(inner)
	stop := make(chan struct{})
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					compare(t, e)
				}
			}
		})
	}
	for i := range 3000 {
		b := e.Batch()
		v := []byte(fmt.Sprint(i))
		if err := errors.Join(b.Set([]byte("ka"), v), b.Delete([]byte("kb")), b.Set([]byte("kc"), v), b.Commit()); err != nil {
			t.Fatal(err)
		}
	}
	close(stop)
	readers.Wait()
	if err := e.Close(); err != nil {
		t.Fatal(err)
	}
}

func compare(t *testing.T, e engine.Engine) {
	v := e.View()
	defer v.Close()
	var other sync.WaitGroup
	other.Go(func() { _, _ = v.Get([]byte("ka")) })
	defer other.Wait()
	a, errA := v.Get([]byte("ka"))
	c, errC := v.Get([]byte("kc"))
	if string(a) != string(c) || !errors.Is(errC, errA) {
		t.Errorf("one view has %q, %v and %q, %v", a, errA, c, errC)
	}
	seen := ""
	err := v.Scan([]byte("k\x00"), nil, false, func(_, value []byte) (bool, error) {
		seen += string(value) + " "
		return true, nil
	})
	if want := string(a) + " " + string(c) + " "; err != nil || seen != want && errA == nil {
		t.Errorf("its scan has %q, %v, want %q", seen, err, want)
	}
}
