package command_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
)

// declaredTests returns the names of the package's constants that are kinds of conditions.
func declaredTests(t *testing.T) (names []string) {
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.ValueSpec); ok && strings.HasPrefix(spec.Names[0].Name, "Test") {
				names = append(names, spec.Names[0].Name)
			}
		}
	}
	return names
}

// The kinds are numbered from 1 without gaps.
func TestEveryConditionHasTraits(t *testing.T) {
	declared := declaredTests(t)
	for n := range 256 {
		if want := n >= 1 && n <= len(declared); command.Test(n).Traits().Known() != want {
			t.Errorf("kind %d has a row in testTraits: %t; the package declares %d kinds: %v", n, !want, len(declared), declared)
		}
	}
}
