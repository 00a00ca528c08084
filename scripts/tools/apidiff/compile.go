package main

import (
	"encoding/json"
	"errors"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"slices"
	"strings"
)

// compiled imports packages that the go command has compiled, and all that they depend on.
type compiled struct {
	types.Importer
	public   []string        // the import paths of the named packages that other modules can import
	standard map[string]bool // the import paths in the standard library
}

// compile compiles the packages that the patterns name in root.
func compile(root string, patterns []string) (*compiled, error) {
	// With -trimpath, this shares the build cache with the tests.
	args := []string{"list", "-trimpath", "-export", "-deps", "-json=ImportPath,Name,Export,DepOnly,Standard"}
	out, err := output(root, "go", append(args, patterns...)...)
	if err != nil {
		return nil, err
	}
	exports := make(map[string]string)
	c := &compiled{standard: make(map[string]bool)}
	c.Importer = importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	for list := json.NewDecoder(strings.NewReader(out)); ; {
		var p struct {
			ImportPath, Name, Export string
			DepOnly, Standard        bool
		}
		if err := list.Decode(&p); errors.Is(err, io.EOF) {
			return c, nil
		} else if err != nil {
			return nil, err
		}
		exports[p.ImportPath] = p.Export
		c.standard[p.ImportPath] = p.Standard
		if !p.DepOnly && p.Name != "main" && p.Export != "" && !isInternal(p.ImportPath) {
			c.public = append(c.public, p.ImportPath)
		}
	}
}

// importable returns the named packages that other modules can import, by import path.
func (c *compiled) importable() (map[string]*types.Package, error) {
	packages := make(map[string]*types.Package)
	for _, path := range c.public {
		pkg, err := c.Import(path)
		if err != nil {
			return nil, err
		}
		packages[path] = pkg
	}
	return packages, nil
}

// load returns all packages in root that other modules can import, by import path.
func load(root string) (map[string]*types.Package, error) {
	c, err := compile(root, []string{"./..."})
	if err != nil {
		return nil, err
	}
	return c.importable()
}

func isInternal(path string) bool { return slices.Contains(strings.Split(path, "/"), "internal") }
