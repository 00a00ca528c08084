package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// onePackage imports itself for every path.
type onePackage struct{ *types.Package }

func (p onePackage) Import(string) (*types.Package, error) { return p.Package, nil }

func check(t *testing.T, path, source string, imported *types.Package) *types.Package {
	t.Helper()
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, "x.go", "package "+filepath.Base(path)+"\n"+source, 0)
	if err != nil {
		t.Fatal(err)
	}
	p, err := (&types.Config{Importer: onePackage{imported}}).Check(path, files, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestMovedTypesAreCompared(t *testing.T) {
	const (
		method = "\nfunc (Record) Size() int { return 0 }"
		user   = "\nfunc Get() Item { return Item{} }"
	)
	old := check(t, "store", "type Item struct{ Key string }\nfunc (Item) Size() int { return 0 }"+user, nil)
	first := check(t, "store/internal/first", "type Record struct{ Key string }"+method, nil)
	aliased := check(t, "store", "import \"store/internal/first\"\ntype Item = first.Record"+user, first)
	for moved, want := range map[string]string{
		"type Record struct{ Key string }" + method:      "",
		"type Record struct{ Key, New string }" + method: "",
		"type Record struct{ Key []byte }" + method:      "Key: changed from string to []byte",
		"type Record struct{}" + method:                  "Key: removed",
		"type Record struct{ Key string }":               "Size: removed",
	} {
		today := check(t, "store", "import \"inner\"\ntype Item = inner.Record"+user, check(t, "inner", moved, nil))
		for _, old := range []*types.Package{old, aliased} {
			if got := strings.Join(incompatible(old, today), "; "); !strings.Contains(got, want) || (got == "") != (want == "") {
				t.Errorf("%s: got %q, want %q", moved, got, want)
			}
		}
	}
}
