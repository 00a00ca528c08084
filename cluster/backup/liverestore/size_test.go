package liverestore

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// emptyCluster stores nothing. It checks the order of each journal's entries, and samples the memory in use.
type emptyCluster struct {
	mu    sync.Mutex
	calls int
	peak  uint64
}

func (c *emptyCluster) sample() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.calls++; c.calls%50_000 == 0 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		c.peak = max(c.peak, m.HeapAlloc)
	}
}

func (c *emptyCluster) Get(context.Context, string) (Item, error) {
	c.sample()
	return Item{}, nil
}

func (*emptyCluster) List(context.Context, string, string) ([]Item, string, error) {
	return nil, "", nil
}

func (c *emptyCluster) Extend(_ context.Context, _ Item, entries []Item) (bool, error) {
	_, previous := splitEntry(entries[0].Key)
	previous--
	for _, e := range entries {
		previous++
		if _, n := splitEntry(e.Key); n != previous || string(e.Value) != e.Key {
			return false, fmt.Errorf("%s is %q, and comes in place %d", e.Key, e.Value, previous)
		}
		c.sample()
	}
	return true, nil
}

func (*emptyCluster) Write(_ context.Context, items iter.Seq2[Item, error], _ func(string)) (Counts, error) {
	for it, err := range items {
		return Counts{}, errors.Join(err, fmt.Errorf("%s is written as an ordinary key", it.Key))
	}
	return Counts{}, nil
}

// manyJournals yields the entries in descending order, interleaved, and the counters last.
func (c *emptyCluster) manyJournals(journals, entries int) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		for n := entries; n >= 0; n-- {
			for j := range journals {
				it := Item{Key: fmt.Sprintf("shop/{%d}", j), Value: []byte(strconv.Itoa(entries))}
				if n > 0 {
					it.Key = entryKey(it.Key, int64(n))
					it.Value = []byte(it.Key)
				}
				if c.sample(); !yield(it, nil) {
					return
				}
			}
		}
	}
}

func TestMemoryIsBounded(t *testing.T) {
	tier.Long(t)
	testMemory(t, 200_000)
}

// A million records also need more than one pass of merges.
func TestAMillionEntriesAndJournals(t *testing.T) {
	tier.Search(t)
	testMemory(t, 1_000_000)
}

func testMemory(t *testing.T, n int) {
	for _, size := range []struct{ journals, entries int }{{1, n}, {n, 1}} {
		c, dir := &emptyCluster{}, t.TempDir()
		res, err := run(t, Config{Cluster: c, TempDir: dir}, c.manyJournals(size.journals, size.entries))
		if err != nil || res.Entries != uint64(n) || res.Keys != uint64(n+size.journals) {
			t.Errorf("%+v: %+v, %v", size, res, err)
		}
		if t.Logf("%+v: at most %d MiB", size, c.peak>>20); c.peak > 20<<20 {
			t.Errorf("%+v: %d MiB were in use", size, c.peak>>20)
		}
		if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
			t.Errorf("files are left: %v, %v", left, err)
		}
	}
}

func TestNoSpaceForSorting(t *testing.T) {
	full := errors.New("the disk is full")
	for want, cfg := range map[error]Config{
		full:        {TempDir: t.TempDir(), CheckSpace: func() error { return full }},
		ErrTempFile: {TempDir: filepath.Join(t.TempDir(), "absent")},
	} {
		c := &emptyCluster{}
		cfg.Cluster = c
		if res, err := run(t, cfg, c.manyJournals(1, 20_000)); !errors.Is(err, want) || res.Keys > 0 {
			t.Errorf("%+v, %v; want %v", res, err, want)
		}
	}
}
