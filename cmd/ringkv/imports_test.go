package main_test

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	module     = "github.com/ringkv/ringkv"
	layersFile = "cmd/ringkv/layers_test.go"
)

func TestImportsGoDownwardOnly(t *testing.T) {
	above := map[string]bool{}
	for _, l := range layers {
		if above[l.pkg] {
			t.Errorf("%s: package %q stands twice in layers", layersFile, l.pkg)
		}
		for _, dep := range l.deps {
			if !above[dep] {
				t.Errorf("%s: %q may import %q, which does not stand above it in layers", layersFile, l.pkg, dep)
			}
		}
		above[l.pkg] = true
	}
}

func TestRulesNameKnownPackages(t *testing.T) {
	check := func(what, pkg string) {
		if findLayer(pkg) == nil {
			t.Errorf("%s: %s names %q, which is not in layers", layersFile, what, pkg)
		}
	}
	for _, l := range layers {
		for _, dep := range l.tests {
			check("tests of "+l.pkg, dep)
		}
	}
	for _, v := range slices.Concat(vendors, testVendors) {
		for _, pkg := range v.importers {
			check("the rule for "+v.prefix, pkg)
		}
	}
}

func TestEveryPackageHasARule(t *testing.T) {
	missing := map[string]bool{}
	for _, file := range repositoryFiles(t) {
		if pkg := path.Dir(file); findLayer(pkg) == nil && !missing[pkg] {
			missing[pkg] = true
			t.Errorf("package %q is not in layers: say there, in %s, what it may import", pkg, layersFile)
		}
	}
}

func TestImportTable(t *testing.T) {
	for _, file := range repositoryFiles(t) {
		if pkg := path.Dir(file); findLayer(pkg) == nil {
			continue // reported by TestEveryPackageHasARule, once
		}
		imports, err := parseImports(filepath.Join("..", "..", file))
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, imp := range imports {
			if err := checkImport(file, imp); err != nil {
				t.Errorf("%s imports %s: %v (to change the rule on purpose, edit %s)", file, imp, err, layersFile)
			}
		}
	}
}

// TestImportTableHoldsNothingUnused fails for packages that do not exist, and for allowed imports that no file uses. Otherwise
// an import that was removed on purpose could come back unnoticed.
func TestImportTableHoldsNothingUnused(t *testing.T) {
	made := make(map[string]bool) // "importer imported", with "test " in front if only test files do
	for _, file := range repositoryFiles(t) {
		imports, err := parseImports(filepath.Join("..", "..", file))
		if err != nil {
			t.Fatal(err)
		}
		pkg := path.Dir(file)
		made[pkg] = true
		for _, imp := range imports {
			edge := pkg + " " + strings.TrimPrefix(imp, module+"/")
			made["test "+edge] = true
			if !strings.HasSuffix(file, "_test.go") {
				made[edge] = true
			}
		}
	}
	for _, l := range layers {
		if !made[l.pkg] {
			t.Errorf("%s: there is no package %q: delete its line", layersFile, l.pkg)
		}
		for _, dep := range l.deps {
			if !made[l.pkg+" "+dep] {
				t.Errorf("%s: %q may import %q, and does not: delete it there, or move it to tests", layersFile, l.pkg, dep)
			}
		}
		for _, dep := range l.tests {
			if !made["test "+l.pkg+" "+dep] {
				t.Errorf("%s: tests of %q may import %q, and do not: delete it there", layersFile, l.pkg, dep)
			}
		}
	}
}

// TestImportTableRefuses shows that each kind of rule is enforced.
func TestImportTableRefuses(t *testing.T) {
	tests := []struct {
		name, file, imp string
		want            error
	}{
		{"standard library", "ring/ring.go", "math/bits", nil},
		{"allowed", "storage/key.go", module + "/ring", nil},
		{"its own system", "storage/badgerdb/db.go", "github.com/dgraph-io/badger/v4/options", nil},
		{"own package from an external test", "ring/ring_test.go", module + "/ring", nil},
		{"test library in a test", "ring/ring_test.go", "pgregory.net/rapid", nil},
		{"test library in test support", "storage/enginetest/suite.go", "pgregory.net/rapid", nil},

		{"upward", "ring/ring.go", module + "/storage", errNotBelow},
		{"sideways", "storage/memdb/db.go", module + "/storage/badgerdb", errNotBelow},
		{"a test upward", "ring/ring_test.go", module + "/storage", errNotBelow},
		{"test edge in product code", "storage/partition.go", module + "/storage/memdb", errNotBelow},
		{"the client pulling in the server", "api/client/client.go", module + "/api/server", errNotBelow},
		{"someone else's system", "cluster/node.go", "github.com/dgraph-io/badger/v4", errNotImporter},
		{"someone else's system in a test", "cluster/node_test.go", "github.com/dgraph-io/badger/v4", errNotImporter},
		{"a name that only begins alike", "storage/badgerdb/db.go", "github.com/dgraph-io/badger/v40", errUnknownVendor},
		{"test library in product code", "ring/ring.go", "pgregory.net/rapid", errTestOnly},
		{"unknown module", "ring/ring.go", "example.com/x", errUnknownVendor},
		{"package without a rule", "util/util.go", "fmt", errUnknownPackage},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if err := checkImport(tt.file, tt.imp); !errors.Is(err, tt.want) {
				t.Errorf("checkImport(%q, %q) = %v, want %v", tt.file, tt.imp, err, tt.want)
			}
		})
	}
}

var (
	errUnknownPackage = errors.New("package is not in layers")
	errNotBelow       = errors.New("not among the packages of ours that layers allows it")
	errNotImporter    = errors.New("vendors gives this module to other packages only")
	errTestOnly       = errors.New("testVendors allows this module in _test.go files only")
	errUnknownVendor  = errors.New("module is in neither vendors nor testVendors")
)

// checkImport returns an error if file must not import imp. file is a slash-separated path from the module's root.
func checkImport(file, imp string) error {
	pkg, isTest := path.Dir(file), strings.HasSuffix(file, "_test.go")
	rule := findLayer(pkg)
	if rule == nil {
		return fmt.Errorf("%w: %s", errUnknownPackage, pkg)
	}
	switch {
	case within(imp, module):
		return checkOurs(rule, strings.TrimPrefix(imp, module+"/"), isTest)
	case isStandard(imp):
		return nil
	default:
		return checkVendor(pkg, imp, isTest)
	}
}

// forAllTests are the packages that the tests of any package may import.
var forAllTests = []string{"internal/tier", "internal/test/rot"}

func checkOurs(rule *layer, dep string, isTest bool) error {
	ok := slices.Contains(rule.deps, dep) || isTest && (dep == rule.pkg || slices.Contains(forAllTests, dep) || slices.Contains(rule.tests, dep))
	if !ok {
		return errNotBelow
	}
	return nil
}

func checkVendor(pkg, imp string, isTest bool) error {
	if v := findVendor(vendors, imp); v != nil {
		if !slices.Contains(v.importers, pkg) {
			return fmt.Errorf("%w: %s", errNotImporter, strings.Join(v.importers, ", "))
		}
		return nil
	}
	v := findVendor(testVendors, imp)
	switch {
	case v == nil:
		return errUnknownVendor
	case !isTest && !slices.Contains(v.importers, pkg):
		return errTestOnly
	default:
		return nil
	}
}

func findLayer(pkg string) *layer {
	i := slices.IndexFunc(layers, func(l layer) bool { return l.pkg == pkg })
	if i < 0 {
		return nil
	}
	return &layers[i]
}

func findVendor(list []vendor, imp string) *vendor {
	i := slices.IndexFunc(list, func(v vendor) bool { return within(imp, v.prefix) })
	if i < 0 {
		return nil
	}
	return &list[i]
}

// within reports whether the import path imp is root or below it.
func within(imp, root string) bool {
	return imp == root || strings.HasPrefix(imp, root+"/")
}

// isStandard reports whether a path belongs to the standard library: only other paths begin with an element that contains a
// dot.
func isStandard(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return !strings.Contains(first, ".")
}

// repositoryFiles returns the Go files of this module.
func repositoryFiles(t *testing.T) []string {
	t.Helper()
	files, err := goFiles(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(files, layersFile) {
		t.Fatalf("did not find %s itself among %d Go files: has it moved?", layersFile, len(files))
	}
	return files
}

// goFiles returns the Go files of the module at root as slash-separated paths, regardless of their build constraints. Like the
// go command, it ignores testdata, names that begin with a dot or an underscore, and nested modules.
func goFiles(root string) ([]string, error) {
	var files []string
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name == root:
			return nil
		case strings.HasPrefix(d.Name(), ".") || strings.HasPrefix(d.Name(), "_") || d.Name() == "testdata":
			return skip(d)
		case d.IsDir():
			return skipModule(name)
		case strings.HasSuffix(name, ".go"):
			rel, err := filepath.Rel(root, name)
			files = append(files, filepath.ToSlash(rel))
			return err
		}
		return nil
	})
	return files, err
}

func skip(d fs.DirEntry) error {
	if d.IsDir() {
		return filepath.SkipDir
	}
	return nil
}

func skipModule(dir string) error {
	_, err := os.Stat(filepath.Join(dir, "go.mod"))
	switch {
	case err == nil:
		return filepath.SkipDir
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

func parseImports(name string) ([]string, error) {
	file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.ImportsOnly)
	if err != nil {
		return nil, err
	}
	var imports []string
	for _, spec := range file.Imports {
		imp, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			return nil, err
		}
		imports = append(imports, imp)
	}
	return imports, nil
}
