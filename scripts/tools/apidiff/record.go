package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/exp/apidiff"
	"golang.org/x/tools/txtar"
)

// recordName is the file with the Go API of a release, in the directory of its commit. It is a compressed txtar archive. Its comment lists
// the promised packages, and each of its files has the declarations of one package and is named by the import path.
//
// The declarations are Go source, which every later toolchain accepts. The compiler's export data would be readable only for a few
// releases of Go. A record includes the types of other modules, so it does not depend on today's go.mod.
const recordName = "go-api.txtar.gz"

// writeRecord compiles the release in source, and records the packages that dir/packages.txt names in dir.
func writeRecord(source, dir string) error {
	patterns, err := os.ReadFile(filepath.Join(dir, "packages.txt"))
	if err != nil {
		return err
	}
	c, err := compile(source, strings.Fields(string(patterns)))
	if err != nil {
		return err
	}
	promised, err := c.importable()
	if err != nil {
		return err
	}
	record := &txtar.Archive{Comment: []byte(strings.Join(slices.Sorted(maps.Keys(promised)), "\n"))}
	sources := declare(promised, c.standard)
	for _, path := range slices.Sorted(maps.Keys(sources)) {
		record.Files = append(record.Files, txtar.File{Name: path, Data: sources[path]})
	}
	if err := verify(source, record, promised); err != nil {
		return fmt.Errorf("verify the record: %w", err)
	}
	var b bytes.Buffer
	compressed := gzip.NewWriter(&b)
	_, err = compressed.Write(txtar.Format(record))
	if err := errors.Join(err, compressed.Close()); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, recordName), b.Bytes(), 0o644)
}

// verify returns an error if package apidiff sees any difference between a record and the compiled packages, even a compatible one.
func verify(root string, record *txtar.Archive, compiled map[string]*types.Package) error {
	recorded, err := checkRecord(root, record)
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(compiled)) {
		if report := apidiff.Changes(recorded[path], compiled[path]); len(report.Changes) > 0 {
			return fmt.Errorf("%s differs from the compiled package:\n%v", path, report)
		}
	}
	return nil
}

// readRecord returns the promised packages of the release in dir, by import path. The go command runs in root.
func readRecord(root, dir string) (map[string]*types.Package, error) {
	name := filepath.Join(dir, recordName)
	file, err := os.Open(name)
	if err != nil {
		return nil, fmt.Errorf("%w\nscripts/snapshot-release.sh writes it", err)
	}
	defer file.Close()
	compressed, err := gzip.NewReader(file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	text, err := io.ReadAll(compressed)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	packages, err := checkRecord(root, txtar.Parse(text))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return packages, nil
}

// checkRecord type-checks a record against today's standard library, and returns its promised packages by import path.
func checkRecord(root string, record *txtar.Archive) (map[string]*types.Package, error) {
	r := &recordImporter{positions: token.NewFileSet(), files: make(map[string]*ast.File), checked: make(map[string]*types.Package)}
	var err error
	for _, f := range record.Files {
		if r.files[f.Name], err = parser.ParseFile(r.positions, f.Name, f.Data, parser.SkipObjectResolution); err != nil {
			return nil, err
		}
	}
	if r.standard, err = compile(root, r.standardImports()); err != nil {
		return nil, err
	}
	promised := make(map[string]*types.Package)
	for path := range strings.FieldsSeq(string(record.Comment)) {
		if promised[path], err = r.Import(path); err != nil {
			return nil, err
		}
	}
	if len(promised) == 0 {
		return nil, errors.New("the record promises no package")
	}
	return promised, nil
}

// recordImporter imports the packages of a record. Its maps are by import path.
type recordImporter struct {
	positions *token.FileSet
	files     map[string]*ast.File
	checked   map[string]*types.Package
	standard  types.Importer
}

// standardImports returns the imported packages that the record lacks.
func (r *recordImporter) standardImports() []string {
	paths := []string{"unsafe"} // without an argument, go list would take the working directory
	for _, f := range r.files {
		for _, spec := range f.Imports {
			if path, _ := strconv.Unquote(spec.Path.Value); r.files[path] == nil { // the parser has checked the literal
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// Import implements types.Importer.
func (r *recordImporter) Import(path string) (*types.Package, error) {
	if r.files[path] == nil {
		return r.standard.Import(path)
	}
	if pkg := r.checked[path]; pkg != nil {
		return pkg, nil
	}
	config := types.Config{Importer: r, IgnoreFuncBodies: true}
	pkg, err := config.Check(path, r.positions, []*ast.File{r.files[path]}, nil)
	if err != nil {
		return nil, err
	}
	r.checked[path] = pkg
	return pkg, nil
}
