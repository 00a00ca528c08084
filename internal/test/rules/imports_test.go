package rules

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	module     = "github.com/ringkv/ringkv"
	layersFile = "internal/test/rules/layers_test.go"
)

func TestImportTable(t *testing.T) {
	for file, imports := range repositoryImports(t) {
		for _, imp := range imports {
			if err := checkImport(file, imp); err != nil {
				t.Errorf("%s imports %s: %v (to change the rule on purpose, edit %s)", file, imp, err, layersFile)
			}
		}
	}
}

// TestImportTableHoldsNothingUnused fails for packages that do not exist, and for exact imports that no file uses. Otherwise
// an import that was removed on purpose could come back unnoticed.
func TestImportTableHoldsNothingUnused(t *testing.T) {
	made := make(map[string][]string) // by package, without the imports of its test files
	for file, imports := range repositoryImports(t) {
		if strings.HasSuffix(file, "_test.go") {
			imports = nil
		}
		made[path.Dir(file)] = append(made[path.Dir(file)], imports...)
	}
	named := slices.AppendSeq(layers(), maps.Keys(exactImports))
	for _, v := range slices.Concat(vendors, testVendors) {
		named = append(named, v.importers...)
	}
	for _, pkg := range named {
		if _, ok := made[pkg]; !ok {
			t.Errorf("%s: there is no package %q: delete it there", layersFile, pkg)
		}
	}
	for pkg, deps := range exactImports {
		for _, dep := range deps {
			if !slices.Contains(made[pkg], module+"/"+dep) {
				t.Errorf("%s: %q may import %q, and does not: delete it there", layersFile, pkg, dep)
			}
		}
	}
}

// TestFloorsHaveTheirOwnPackages refuses a package that is listed under a folder above its own, as "network/wire" under "cluster".
func TestFloorsHaveTheirOwnPackages(t *testing.T) {
	for _, f := range floors {
		for _, name := range f.packages {
			pkg := path.Join(f.folder, name)
			belongsElsewhere := slices.ContainsFunc(floors, func(other floor) bool {
				return len(other.folder) > len(f.folder) && within(pkg, other.folder)
			})
			if belongsElsewhere || !within(pkg, f.folder) || withinAny(pkg, testSupport) {
				t.Errorf("%s: %s does not belong to the floor %s", layersFile, pkg, f.folder)
			}
		}
	}
}

// layers returns the packages of all floors, the lowest first.
var layers = sync.OnceValue(func() (all []string) {
	for _, f := range floors {
		for _, name := range f.packages {
			all = append(all, path.Join(f.folder, name))
		}
	}
	return slices.Clip(all)
})

// TestPackageMainIsSmall keeps commands out of package main, which only assembles them.
func TestPackageMainIsSmall(t *testing.T) {
	const limit = 300
	lines := 0
	for _, file := range repositoryFiles(t) {
		if path.Dir(file) == "cmd/ringkv" && !strings.HasSuffix(file, "_test.go") {
			lines += strings.Count(readPage(t, file), "\n")
		}
	}
	if lines == 0 || lines > limit {
		t.Errorf("package main has %d lines, want at most %d: put commands into a package below cmd/ringkv", lines, limit)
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
		{"test library in test support", "internal/test/enginetest/suite.go", "pgregory.net/rapid", nil},

		{"upward", "storage/memdb/db.go", module + "/cluster", errNotBelow},
		{"transactions using the node", "txn/service/service.go", module + "/cluster/requests/keys", errNotBelow},
		{"upward inside the node", "cluster/requests/keys/store.go", module + "/cluster/status/health", errNotBelow},
		{"a library using the product", "internal/units/units.go", module + "/ring", errNotBelow},
		{"test support in the product", "cmd/ringkv/main.go", module + "/internal/test/memnet", errNotBelow},
		{"a core with goroutines", "txn/txn.go", module + "/internal/routine", errNotListed},
		{"the client pulling in the cluster", "api/client/client.go", module + "/cluster", errNotListed},
		{"an example with more than the SDK", "recipes/queue/main.go", module + "/internal/routine", errNotListed},
		{"one group of commands in another", "cmd/ringkv/datacmd/import.go", module + "/cmd/ringkv/keycmd", errOtherCommands},
		{"the node in the commands for keys", "cmd/ringkv/keycmd/get.go", module + "/cmd/ringkv/serve", errOtherCommands},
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
	errUnknownPackage = errors.New("package is not in floors")
	errNotBelow       = errors.New("it does not stand before the importer in floors")
	errNotListed      = errors.New("not among the exact imports of the package")
	errOtherCommands  = errors.New("commandImports does not allow it: move what both need to cmd/ringkv/cli")
	errNotImporter    = errors.New("vendors gives this module to other packages only")
	errTestOnly       = errors.New("testVendors allows this module in _test.go files only")
	errUnknownVendor  = errors.New("module is in neither vendors nor testVendors")
)

// checkImport returns an error if file must not import imp. file is a slash-separated path from the module's root.
func checkImport(file, imp string) error {
	pkg, isTest := path.Dir(file), strings.HasSuffix(file, "_test.go")
	if !slices.Contains(layers(), pkg) && !withinAny(pkg, testSupport) && !withinAny(pkg, examples) {
		return fmt.Errorf("%w: %s", errUnknownPackage, pkg)
	}
	switch {
	case isStandard(imp), within(imp, "golang.org/x/sync"), within(imp, module) && isTest:
		return nil
	case within(imp, module):
		return checkOurs(pkg, strings.TrimPrefix(imp, module+"/"))
	default:
		return checkVendor(pkg, imp, isTest)
	}
}

func checkOurs(pkg, dep string) error {
	exact, isExact := exactImports[pkg]
	if withinAny(pkg, examples) {
		exact, isExact = []string{"api", "api/client"}, !within(dep, pkg) // an example may have packages of its own
	}
	if isExact && !slices.Contains(exact, dep) {
		return errNotListed
	}
	if slices.Contains(commandLine, dep) && !slices.Contains(commandImports[pkg], dep) {
		return errOtherCommands
	}
	if place := slices.Index(layers(), pkg); place >= 0 && !slices.Contains(layers()[:place], dep) {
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

func withinAny(pkg string, roots []string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return within(pkg, root) })
}

// isStandard reports whether a path belongs to the standard library: only other paths begin with an element that contains a
// dot.
func isStandard(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return !strings.Contains(first, ".")
}

// repositoryImports returns the imports of each Go file of this module.
func repositoryImports(t *testing.T) map[string][]string {
	t.Helper()
	all := make(map[string][]string)
	for _, file := range repositoryFiles(t) {
		imports, err := parseImports(filepath.Join("..", "..", "..", file))
		if err != nil {
			t.Fatal(err)
		}
		all[file] = imports
	}
	return all
}

// repositoryFiles returns the Go files of this module.
func repositoryFiles(t *testing.T) []string {
	t.Helper()
	files, err := goFiles(filepath.Join("..", "..", ".."))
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
