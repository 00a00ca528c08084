package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// unseeded are the files and directories whose tests may draw without a seed, and what for.
var unseeded = map[string]string{
	"internal/test/seed":                    "it provides the seeds",
	"internal/test/measure":                 "measurements",
	"storage/badgerdb/bench_test.go":        "helpers of benchmarks",
	"storage/badgerdb/bench_txn_test.go":    "helpers of benchmarks",
	"cmd/ringkv/main_test.go":               "free ports",
	"scripts/openapi/node_test.go":          "free ports",
	"scripts/kubernetes/pods_linux_test.go": "a free network",
}

// TestRandomTestsHaveSeeds shows that tests draw their cases from seeds, so that each run of the same commit draws the same ones.
// Benchmarks are exempt.
func TestRandomTestsHaveSeeds(t *testing.T) {
	used := make(map[string]bool)
	eachTestSource(t, func(file string, src *ast.File) {
		for _, name := range unseededDraws(src) {
			switch {
			case unseeded[file] != "":
				used[file] = true
			case unseeded[path.Dir(file)] != "":
				used[path.Dir(file)] = true
			default:
				t.Errorf("%s uses %s, which draws other cases in each run: use internal/test/seed", file, name)
			}
		}
	})
	for name := range unseeded {
		if !used[name] {
			t.Errorf("%s no longer draws without a seed: remove it from the list", name)
		}
	}
}

// unseededDraws returns the uses of rapid's checks and of the global generator of math/rand, outside benchmarks.
func unseededDraws(src *ast.File) (uses []string) {
	imports := make(map[string]string) // paths by name
	for _, spec := range src.Imports {
		imported := strings.TrimSuffix(strings.Trim(spec.Path.Value, `"`), "/v2")
		name := path.Base(imported)
		if spec.Name != nil {
			name = spec.Name.Name
		}
		imports[name] = imported
	}
	ast.Inspect(src, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			return !strings.HasPrefix(n.Name.Name, "Benchmark")
		case *ast.SelectorExpr:
			if pkg, ok := n.X.(*ast.Ident); ok && drawsWithoutSeed(imports[pkg.Name], n.Sel.Name) {
				uses = append(uses, pkg.Name+"."+n.Sel.Name)
			}
		}
		return true
	})
	return uses
}

// drawsWithoutSeed reports whether a name that a package exports has other results in each run.
func drawsWithoutSeed(pkg, name string) bool {
	switch pkg {
	case "pgregory.net/rapid":
		return name == "Check" || name == "MakeCheck"
	case "math/rand":
		types := []string{"Rand", "Source", "PCG", "ChaCha8", "Zipf"}
		return !strings.HasPrefix(name, "New") && !slices.Contains(types, name)
	}
	return false
}

// eachTestSource calls visit for all test files, and for all files of the packages that serve only tests.
func eachTestSource(t *testing.T, visit func(file string, src *ast.File)) {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(name, ".go") {
			return err
		}
		file := strings.TrimPrefix(filepath.ToSlash(name), "../../../")
		supports := slices.ContainsFunc(testSupport, func(tree string) bool { return strings.HasPrefix(file, tree+"/") })
		if !supports && !strings.HasSuffix(file, "_test.go") {
			return nil
		}
		src, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err == nil {
			visit(file, src)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
