package filesearch_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/filesearch"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

const items = 300

var marks = regexp.MustCompile(`mark-(key|value)-\d{4}`)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeTable has an engine write one table with marked keys and values, and returns its path and contents.
func writeTable(t *testing.T, compressed bool) (string, []byte) {
	var low badgerdb.Thresholds
	if compressed {
		low.CompressBytes = 1
	}
	dir := t.TempDir()
	e, err := badgerdb.Open(badgerdb.Config{Dir: dir, Thresholds: low})
	must(t, err)
	must(t, e.Raise(feature.LargeEngines))
	for range 2 { // the second table makes the compaction rewrite the first
		var writes []engine.Write
		for i := range items {
			value := fmt.Appendf(nil, "mark-value-%04d%s", i, strings.Repeat("x", i%90))
			writes = append(writes, engine.Write{Key: fmt.Appendf(nil, "mark-key-%04d", i), Value: value})
		}
		must(t, e.WriteAll(writes))
		must(t, e.Sync())
	}
	must(t, e.Compact())
	must(t, e.Close())
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) != 1 {
		t.Fatalf("the tables are %v, want one: %v", tables, err)
	}
	content, err := os.ReadFile(tables[0])
	must(t, err)
	return tables[0], content
}

func eachFormat(t *testing.T, test func(t *testing.T, compressed bool, path string, table []byte)) {
	for name, compressed := range map[string]bool{"plain": false, "compressed": true} {
		t.Run(name, func(t *testing.T) {
			path, table := writeTable(t, compressed)
			test(t, compressed, path, table)
		})
	}
}

func TestFindsWhatARawSearchMisses(t *testing.T) {
	eachFormat(t, func(t *testing.T, compressed bool, path string, table []byte) {
		found, err := filesearch.Find(filepath.Dir(path), marks)
		must(t, err)
		for kind, hidden := range map[string]bool{"key": true, "value": compressed} {
			raw := regexp.MustCompile(`mark-`+kind+`-\d{4}`).FindAll(table, -1)
			if hidden != (len(raw) < items/2) {
				t.Errorf("a raw search finds %d of %d %ss", len(raw), items, kind)
			}
			for i := range items {
				if mark := fmt.Sprintf("mark-%s-%04d", kind, i); !slices.Contains(found[mark], filepath.Base(path)) {
					t.Fatalf("%s is found in %v, want %s among them", mark, found[mark], filepath.Base(path))
				}
			}
		}
	})
}

func TestHalfWrittenTableIsSearched(t *testing.T) {
	eachFormat(t, func(t *testing.T, _ bool, path string, table []byte) {
		last := regexp.MustCompile(fmt.Sprintf(`mark-key-%04d`, items-1))
		for size := 0; size < len(table); size += 1 + size/500 {
			if _, err := filesearch.FindIn(path, table[:size], last); err != nil {
				t.Fatalf("the first %d of %d bytes: %v", size, len(table), err)
			}
		}
		if found, err := filesearch.FindIn(path, table[:len(table)-1], marks); err != nil || len(found) != 2*items {
			t.Errorf("without the last byte %d marks are found, want %d: %v", len(found), 2*items, err)
		}
	})
}

func TestDamagedTableIsReported(t *testing.T) {
	eachFormat(t, func(t *testing.T, _ bool, path string, table []byte) {
		const trailerBytes = 10 // damage there looks like an incomplete write, and hides no block
		for at := 0; at < len(table)-trailerBytes; at += 97 {
			damaged := slices.Clone(table)
			damaged[at] ^= 0x40
			if found, err := filesearch.FindIn(path, damaged, marks); !errors.Is(err, filesearch.ErrDamaged) && len(found) != 2*items {
				t.Fatalf("with a flipped bit in byte %d, %d of %d marks are found, and the error is %v", at, len(found), 2*items, err)
			}
		}
	})
}

func TestFindNamesFilesBelowTheDirectory(t *testing.T) {
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "a"), 0o700))
	for _, name := range []string{"a/b", "c"} {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte("mark-key-0001 mark-key-0001"), 0o600))
	}
	found, err := filesearch.Find(dir, marks)
	if err != nil || len(found) != 1 || !slices.Equal(found["mark-key-0001"], []string{"a/b", "c"}) {
		t.Errorf("found %v, %v", found, err)
	}
	if _, err := filesearch.Find(filepath.Join(dir, "absent"), marks); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a search of an absent directory returns %v", err)
	}
}
