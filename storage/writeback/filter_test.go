package writeback

import (
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// TestFilterSavesReads: once the flushes have read all keys of the inner engine, an absent key is not searched there.
func TestFilterSavesReads(t *testing.T) {
	const keys, step = 100, 40
	inner := &countingEngine{Engine: memdb.New()}
	for n := range keys {
		put(t, inner, fmt.Sprintf("old%03d", n), "1")
	}
	e := NewStepped(inner, 1<<20, func() {})
	defer e.Close()
	e.filter.step = step
	for flush := 1; flush <= 4; flush++ {
		put(t, e, fmt.Sprintf("new%d", flush), "1")
		mustSync(t, e)
		inner.gets = 0
		v := e.View()
		for n := range keys {
			if _, err := v.Get(fmt.Appendf(nil, "absent%d-%d", flush, n)); !errors.Is(err, engine.ErrNotFound) {
				t.Fatal(err)
			}
			if _, err := v.Get(fmt.Appendf(nil, "old%03d", n)); err != nil {
				t.Fatal(err)
			}
		}
		v.Close()
		switch complete := flush*step > keys; {
		case !complete && inner.gets < keys:
			t.Errorf("%d reads after %d flushes, though the filter does not have all keys", inner.gets, flush)
		case complete && inner.gets > keys/10:
			t.Errorf("%d reads of the inner engine after %d flushes", inner.gets, flush)
		}
	}
}

// A flush reads a bounded number of bytes for the filter. The scan ends early if most values are long, but not for a few long ones.
func TestFilterReadsFewBytes(t *testing.T) {
	const keys, longBytes, stepBytes, flushes = 200, 4000, 20_000, 12
	for long, wantComplete := range map[int]bool{10: true, keys: false} {
		inner := &countingEngine{Engine: memdb.New()}
		for n := range keys {
			value := "1"
			if n < long {
				value = string(make([]byte, longBytes))
			}
			put(t, inner, fmt.Sprintf("old%03d", n), value)
		}
		e := NewStepped(inner, 1<<20, func() {})
		e.filter.stepBytes = stepBytes
		for flush := range flushes {
			put(t, e, fmt.Sprintf("other%d", flush), "1")
			inner.scanned = 0
			mustSync(t, e)
			if inner.scanned > stepBytes+2*longBytes || flush >= filterTrialSteps && inner.scanned > 0 {
				t.Errorf("%d long values: flush %d has read %d bytes", long, flush, inner.scanned)
			}
		}
		v := e.View()
		if _, err := v.Get([]byte("old199")); err != nil || (e.filter.complete > 0) != wantComplete {
			t.Errorf("%d long values: %v; the filter is complete from generation %d", long, err, e.filter.complete)
		}
		v.Close()
		if err := e.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// TestHeads: a key that is only overwritten has the head of its value in the cache, until the whole value is read.
func TestHeads(t *testing.T) {
	inner := &countingEngine{Engine: memdb.New()}
	long := fmt.Sprintf("%0*d", 2*maxCached, 1)
	put(t, inner, "key", long)
	e := NewStepped(inner, 1<<20, func() {})
	defer e.Close()
	for n, want := range []int{1, 0, 0} {
		inner.gets = 0
		b := e.Batch()
		head, omitted, err := b.(engine.HeadReader).GetHead([]byte("key"))
		if err != nil || len(head) != engine.HeadBytes || omitted != len(long)-len(head) || inner.gets != want {
			t.Errorf("write %d: %q and %d bytes, %v after %d reads, want %d", n, head, omitted, err, inner.gets, want)
		}
		if err := errors.Join(b.Set([]byte("key"), []byte(long)), b.Commit()); err != nil {
			t.Fatal(err)
		}
		mustSync(t, e)
	}
	v := e.View()
	defer v.Close()
	if value, err := v.Get([]byte("key")); err != nil || string(value) != long {
		t.Errorf("%.20q, %v", value, err)
	}
}
