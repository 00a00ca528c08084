package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v4"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/engine"
)

const modelKeys = 3000

func modelKey(n int) string { return fmt.Sprintf("key-%04d", n) }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// randomWrites returns puts and deletions of distinct keys, near each other or anywhere, and applies them to want.
func randomWrites(rng *rand.Rand, want map[string]string) (writes []engine.Write) {
	span := []int{40, 300, modelKeys}[rng.IntN(3)]
	first, deletions := rng.IntN(modelKeys-span+1), []int{0, 2, 9}[rng.IntN(3)]
	for _, n := range rng.Perm(span)[:1+rng.IntN(min(span, 150))] {
		key := modelKey(first + n)
		if rng.IntN(10) < deletions {
			delete(want, key)
			writes = append(writes, engine.Write{Key: []byte(key), Deleted: true})
			continue
		}
		want[key] = fmt.Sprint(rng.Uint32()) + strings.Repeat("v", rng.IntN(100))
		writes = append(writes, engine.Write{Key: []byte(key), Value: []byte(want[key])})
	}
	return writes
}

// expectView compares gets, and scans in both directions, with the model.
func expectView(t *testing.T, rng *rand.Rand, v engine.View, want map[string]string) {
	t.Helper()
	for range 100 {
		key := modelKey(rng.IntN(modelKeys))
		got, err := v.Get([]byte(key))
		if value, ok := want[key]; string(got) != value || ok && err != nil || !ok && !errors.Is(err, engine.ErrNotFound) {
			t.Fatalf("get %s: %q, %v; want %q", key, got, err, value)
		}
	}
	start, end := []byte(modelKey(rng.IntN(modelKeys))), []byte(modelKey(rng.IntN(modelKeys)))
	if bytes.Compare(start, end) > 0 {
		start, end = nil, nil
	}
	var wanted, got []string
	for _, key := range slices.Sorted(maps.Keys(want)) {
		if key >= string(start) && (end == nil || key < string(end)) {
			wanted = append(wanted, key+want[key])
		}
	}
	collect := func(key, value []byte) (bool, error) {
		got = append(got, string(key)+string(value))
		return true, nil
	}
	must(t, v.Scan(start, end, false, collect))
	forwards := got
	got = nil
	must(t, v.ScanReverse(start, end, collect))
	if slices.Reverse(got); !slices.Equal(forwards, wanted) || !slices.Equal(got, wanted) {
		t.Fatalf("scan from %q to %q: %d keys forwards, %d in reverse, want %d, or other values", start, end, len(forwards), len(got), len(wanted))
	}
}

// expectInBadger opens a closed directory with Badger, as an older build does, has Badger merge its levels, and compares all keys.
func expectInBadger(t *testing.T, dir string, want map[string]string) {
	t.Helper()
	db, err := badger.Open(badgerOptions(dir, slog.Default()))
	must(t, err)
	defer db.Close()
	must(t, db.Flatten(1))
	got := make(map[string]string)
	must(t, db.View(func(txn *badger.Txn) error {
		it := txn.NewIterator(badger.IteratorOptions{})
		defer it.Close()
		for it.Seek([]byte("key")); it.Valid(); it.Next() {
			stored, err := it.Item().ValueCopy(nil)
			must(t, err)
			value, err := verifyChecksum(it.Item().Key(), stored)
			must(t, err)
			got[string(it.Item().Key())] = string(value)
		}
		return nil
	}))
	if !maps.Equal(got, want) {
		t.Fatalf("Badger has %d keys, want %d, or other values", len(got), len(want))
	}
}

// usedLevels returns the number of levels with tables, and checks that tables overlap only on level 0.
func usedLevels(t *testing.T, e *Engine) (used int) {
	t.Helper()
	l, err := e.tree.acquire()
	must(t, err)
	defer l.release()
	for level, tables := range l.tables {
		used += min(len(tables), 1)
		for i := 1; level > 0 && i < len(tables); i++ {
			if bytes.Compare(tables[i-1].lastKey(), tables[i].firstKey()) >= 0 {
				t.Fatalf("tables %d and %d of level %d overlap", tables[i-1].id, tables[i].id, level)
			}
		}
	}
	return used
}

// TestMergesKeepContents writes at random while merges run, and compares new and old views with a model. Close interrupts merges between
// their steps. Badger must find the same contents in the directory.
func TestMergesKeepContents(t *testing.T) {
	tier.Long(t)
	type oldView struct {
		engine.View
		want map[string]string
	}
	rng, dir, want := rand.New(rand.NewPCG(seed.Base(t)+3, 4)), t.TempDir(), make(map[string]string)
	mostLevels := 0
	for life := range 6 {
		e, err := OpenSmall(dir)
		if must(t, err); life >= 2 {
			must(t, e.upgradeAndCompress())
		}
		var views []oldView
		for range 40 {
			must(t, e.WriteAll(randomWrites(rng, want)))
			mostLevels = max(mostLevels, usedLevels(t, e))
			if views = append(views, oldView{e.View(), maps.Clone(want)}); len(views) > life%3*2+1 {
				i := rng.IntN(len(views))
				expectView(t, rng, views[i], views[i].want)
				views[i].Close()
				views = slices.Delete(views, i, i+1)
			}
		}
		if life == 2 {
			must(t, e.Compact())
		}
		if life == 1 || life == 3 {
			must(t, e.sweep())
		}
		for _, v := range views {
			expectView(t, rng, v, v.want)
			v.Close()
		}
		must(t, e.Close())
		if life%2 == 1 {
			expectInBadger(t, dir, want)
		}
	}
	if mostLevels < 3 {
		t.Errorf("at most %d levels had tables", mostLevels)
	}
}
