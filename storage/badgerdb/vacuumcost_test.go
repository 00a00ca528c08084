package badgerdb

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

// slowFS takes a millisecond for each read of a table, and counts those.
type slowFS struct {
	fileSystem
	reads *atomic.Int64
}

type slowReader struct {
	reader
	reads *atomic.Int64
}

func (fs slowFS) OpenReader(path string, direct bool) (reader, error) {
	r, err := fs.fileSystem.OpenReader(path, direct)
	return slowReader{r, fs.reads}, err
}

func (r slowReader) ReadAt(b []byte, at int64) (int, error) {
	r.reads.Add(1)
	<-time.After(time.Millisecond)
	return r.reader.ReadAt(b, at)
}

// In virtual time only reads and rests take time.
func TestVacuumRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		v := newVacuumTest(t)
		v.fs = slowFS{v.fs, &reads}
		v.restart()
		v.stopMerges()
		v.compactor.policy = defaultPolicy()
		write := func() {
			var writes []engine.Write
			for n := range 200 {
				writes = append(writes, engine.Write{Key: []byte(modelKey(n)), Value: make([]byte, 10<<10)})
			}
			must(t, v.WriteAll(writes))
		}
		rests := func(run func() error) time.Duration {
			reads.Store(0)
			began := time.Now()
			must(t, run())
			return time.Since(began) - time.Duration(reads.Load())*time.Millisecond
		}
		vacuum := func() error { return v.Vacuum(t.Context(), ignoreProgress) }
		write()
		if got := rests(v.Compact); got != 0 {
			t.Errorf("Compact rests for %v", got)
		}
		write()
		if rests(vacuum) == 0 {
			t.Error("Vacuum does not rest while it merges")
		}
		v.restart()
		v.stopMerges()
		if rests(vacuum) == 0 {
			t.Error("Vacuum does not rest while it examines tables")
		}
	})
}

// Every table has a deleted key, so Vacuum replaces all of them. Its progress only grows.
func TestVacuumNeedsNoSecondCopy(t *testing.T) {
	v := newVacuumTest(t)
	v.fill()
	onDisk := func() (sum int64) {
		files, err := os.ReadDir(v.dir)
		must(t, err)
		for _, f := range files {
			info, err := f.Info()
			must(t, err)
			if filepath.Ext(f.Name()) == tableSuffix {
				sum += info.Size()
			}
		}
		return sum
	}
	before, most, id := onDisk(), int64(0), v.tree.lastID.Load()
	v.onSpaceCheck(func() { most = max(most, onDisk()) })
	var percents []int
	must(t, v.Vacuum(t.Context(), func(p VacuumProgress) { percents = append(percents, p.Percent) }))
	v.expectErased()
	if slices.ContainsFunc(v.tables(), func(t *tableFile) bool { return t.id <= id }) {
		t.Error("a table was not replaced")
	}
	if limit := 2 * stepTables * smallPolicy().tableBytes; most-before > limit || before < 4*limit { // such small tables have much overhead
		t.Errorf("%d bytes of tables took %d more, want at most %d", before, most-before, limit)
	}
	if !slices.IsSorted(percents) || percents[0] != 0 || percents[len(percents)-1] != 100 {
		t.Errorf("progress: %v", percents)
	}
}

// A writer adds keys as fast as throttle lets it: one byte for debtPerByte times the backlog that merges handle. Vacuum must end all the
// same. It would not if the base level grew without a limit, because each step would pass a smaller share of the keys than the one before.
func TestVacuumBesideAHeavyWriter(t *testing.T) {
	tier.Long(t)
	v := newVacuumTest(t)
	v.fill()
	p := &v.compactor.policy
	p.baseLevelBytes = 2 * p.levelZeroBytes // as by default
	before := v.DiskBytes()
	commitBytes := p.levelZeroBytes / int64(p.levelZeroTables)
	var merged, written int64
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	v.onSpaceCheck(func() {
		merged += p.tableBytes
		debt := int64(debtPerByte * v.compactor.backlog() * float64(commitBytes))
		if merged < debt {
			return
		}
		merged -= debt
		must(t, v.commit(v.newKeys(commitBytes)))
		written += commitBytes
		if written > 10*before {
			cancel()
		}
	})
	err := v.Vacuum(ctx, ignoreProgress)
	t.Logf("the writer has added %d bytes to %d", written, before)
	must(t, err)
	v.expectErased()
}

// newKeys returns puts of about size bytes, for new keys among all others.
func (v *vacuumTest) newKeys(size int64) (writes []engine.Write) {
	const keys, overheadBytes = 16, 50
	for range keys {
		v.values++
		key := fmt.Sprintf("%s/%d", modelKey(v.rng.IntN(markedKeys)), v.values)
		v.want[key] = strings.Repeat("w", int(size)/keys-overheadBytes)
		writes = append(writes, engine.Write{Key: []byte(key), Value: []byte(v.want[key])})
	}
	return writes
}
