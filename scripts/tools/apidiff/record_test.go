package main

import (
	"bytes"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// releasedStore has each kind of declaration. It reaches the standard library, an internal package and another module.
const releasedStore = `package store

import (
	clock "time"

	"m/internal/inner"
	"other"
)

const (
	Third           = 1.0 / 3
	Whole           = 2.0
	Letter          = 'a'
	Large           = 1 << 70
	Text            = "a\n-- b --\n"
	Tenth   float32 = 0.1
	Timeout         = 5 * clock.Second
)

var Default = &Item{}

type Item struct {
	Key  string
	Wait clock.Duration
	size int
	base
	other.Header
}

type base struct{ Promoted int }

func (base) Inherited() {}

type time struct{ Seconds int }

func Now() time { return time{} }

type Record = inner.Record

type Sealed interface{ seal() }

func (Item) seal() {}

type Number interface{ ~int | ~int64 }

type Box[T Number] struct{ value T }

func (b *Box[T]) Get() T { return b.value }

func Sum[T Number](values ...T) Box[T] { return Box[T]{} }

func Watch() <-chan map[string][2]Item { return nil }

func First(all func(func(int) bool)) int {
	for n := range all {
		return n
	}
	return 0
}
`

// writeRelease writes a module with releasedStore, and returns its directory.
func writeRelease(t *testing.T) string {
	t.Helper()
	root := t.TempDir()
	write(t, root, "go.mod", "module m\ngo 1.26\nrequire other v0.0.0\nreplace other => ./other\n")
	write(t, root, "other/go.mod", "module other\n")
	write(t, root, "other/other.go", "package other\ntype Header struct{ Name string }\n")
	write(t, root, "internal/inner/inner.go", "package inner\ntype Record struct{ ID int }\n")
	write(t, root, "store/store.go", releasedStore)
	return root
}

// record returns a new directory with the record of the module in root.
func record(t *testing.T, root string) string {
	t.Helper()
	dir := t.TempDir()
	write(t, dir, "packages.txt", "./...\n")
	if err := writeRecord(root, dir); err != nil {
		t.Fatal(err)
	}
	return dir
}

func mustLoad(t *testing.T, root string) map[string]*types.Package {
	t.Helper()
	packages, err := load(root)
	if err != nil {
		t.Fatal(err)
	}
	return packages
}

func TestRecordFindsTheBreaksThatTheCompiledReleaseFinds(t *testing.T) {
	const store, inner, other = "store/store.go", "internal/inner/inner.go", "other/other.go"
	root := writeRelease(t)
	compiled := mustLoad(t, root)
	recorded, err := readRecord(root, record(t, root))
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, file, old, today, want string }{
		{"another private field", store, "size int", "length int64", ""},
		{"a fraction", store, "1.0 / 3", "0.3333333333333333", "Third: value changed"},
		{"the kind of a number", store, "2.0", "2", "Whole: changed from untyped float to untyped int"},
		{"the kind of a rune", store, "'a'", "97", "Letter: changed from untyped rune to untyped int"},
		{"a variable", store, "&Item{}", "Item{}", "Default: changed from *Item to Item"},
		{"a standard type", store, "Wait clock.Duration", "Wait clock.Month", "Item.Wait: changed from time.Duration to time.Month"},
		{"a private field that cannot be compared", store, "size int", "size []int", "Item: old is comparable, new is not"},
		{"a promoted field", store, "Promoted int", "", "Item.Promoted: removed"},
		{"a promoted method", store, "func (base) Inherited() {}", "", "Inherited"},
		{"an unexported result", store, "Seconds int", "", "time.Seconds: removed"},
		{"a private method of an interface", store, "func (Item) seal() {}", "", "Item: no longer implements Sealed"},
		{"a method of a generic type", store, "Get() T", "Value() T", "Get: removed"},
		{"a variadic parameter", store, "...T", "[]T", "Sum: changed"},
		{"the direction of a channel", store, "<-chan", "chan<-", "Watch: changed"},
		{"a type of another module", other, "Name string", "", "Item.Name: removed"},
		{"an internal type behind an alias", inner, "type Record struct{ ID int }", "type Record = int", "Record: changed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			source, err := os.ReadFile(filepath.Join(root, c.file))
			if err != nil {
				t.Fatal(err)
			}
			defer write(t, root, c.file, string(source))
			write(t, root, c.file, strings.Replace(string(source), c.old, c.today, 1))
			today := mustLoad(t, root)
			got := breaks(recorded, today, nil)
			if want := breaks(compiled, today, nil); !slices.Equal(got, want) {
				t.Errorf("the record finds %q, and the compiled release %q", got, want)
			}
			if !strings.Contains(strings.Join(got, "\n"), c.want) || (len(got) == 0) != (c.want == "") {
				t.Errorf("the record finds %q, want %q", got, c.want)
			}
		})
	}
}

func TestRecordDependsOnlyOnTheSource(t *testing.T) {
	var records [2][]byte
	for i := range records {
		var err error
		if records[i], err = os.ReadFile(filepath.Join(record(t, writeRelease(t)), recordName)); err != nil {
			t.Fatal(err)
		}
	}
	if !bytes.Equal(records[0], records[1]) {
		t.Error("the same source in two directories has different records")
	}
}

func TestRecordNeedsNoModuleOfTheRelease(t *testing.T) {
	dir, today := record(t, writeRelease(t)), t.TempDir()
	write(t, today, "go.mod", "module m\n")
	recorded, err := readRecord(today, dir)
	if err != nil {
		t.Fatal(err)
	}
	if lookup(recorded["m/store"].Scope().Lookup("Item"), "Name") == nil {
		t.Error("the recorded Item lacks the field that it takes from another module")
	}
}

func TestReleaseWithoutARecordIsRefused(t *testing.T) {
	if _, err := readRecord(".", t.TempDir()); err == nil || !strings.Contains(err.Error(), "snapshot-release.sh") {
		t.Errorf("got %v, want an error that names the script", err)
	}
}
