package systemtest

import (
	"fmt"
	"go/ast"
	"go/doc/comment"
	"go/parser"
	"go/token"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// promisedPackages has the directories of the packages whose "go doc" users may rely on.
var promisedPackages = []string{"api", "api/client", "api/client/clienttest", "api/client/otelringkv"}

// programs returns the lessons that need no cluster: the recipes, and the examples of the promised packages.
func (m manual) programs(t *testing.T) []lesson {
	var sources, examples []string
	for _, dir := range promisedPackages {
		sources = append(sources, m.sources(t, dir+"/*.go")...)
		examples = append(examples, m.glob(t, dir+"/example*_test.go")...)
	}
	lessons := []lesson{
		{name: "Go recipes", files: append(m.sources(t, "recipes/*/*.go"), m.sources(t, "docs/*/*.go")...), run: compileRecipes},
		{name: "Python recipes", files: m.glob(t, "recipes/*/*.py"), run: checkPythonRecipes},
		{name: "Go doc comments", files: sources, run: compileDocComments},
	}
	for _, file := range examples {
		lessons = append(lessons, lesson{name: strings.ReplaceAll(file, "/", "-"), files: []string{file}, run: runGoExamples})
	}
	return lessons
}

// sources returns the files that match a pattern, except tests.
func (m manual) sources(t *testing.T, pattern string) []string {
	return slices.DeleteFunc(m.glob(t, pattern), func(name string) bool { return strings.HasSuffix(name, "_test.go") })
}

// runTool runs a command in the directory of the manual.
func (m manual) runTool(t *testing.T, judge judge, name string, args ...string) {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = string(m)
	out, err := cmd.CombinedOutput()
	judge(t, func(t testing.TB) {
		if err != nil {
			t.Errorf("%s ended with %v:\n%s", cmd, err, out)
		}
	})
}

func compileRecipes(t *testing.T, m manual, _ []string, judge judge) {
	m.runTool(t, judge, "go", "build", tier.TrimPathFlag(), "./recipes/...", "./docs/...")
}

// runGoExamples runs the functions Example of a package. They bring their own cluster.
func runGoExamples(t *testing.T, m manual, files []string, judge judge) {
	m.runTool(t, judge, "go", "test", tier.TrimPathFlag(), "-count=1", "-vet=off", "-ldflags=-w", "./"+files[0])
}

// checkPythonRecipes checks the names and the arguments that the recipes use against the checkout's client.
func checkPythonRecipes(t *testing.T, m manual, files []string, judge judge) {
	tier.Search(t) // mypy takes several seconds for the standard library alone
	if _, err := exec.LookPath("mypy"); err != nil {
		t.Skipf("NOT TESTED: the Python recipes, which need mypy: %v", err)
	}
	python, err := filepath.Abs(checkout + "/api/python")
	if err != nil {
		t.Fatal(err)
	}
	mypy := []string{"MYPYPATH=" + python, "mypy", "--check-untyped-defs", "--follow-imports=silent", "--cache-dir=" + os.DevNull}
	m.runTool(t, judge, "env", append(mypy, files...)...)
}

// docComments is a Go file for the examples in doc comments. Its variables are those that the examples use without declaring them.
const docComments = `package doccomments

import (
	"context"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/otelringkv"
)

var (
	ctx   context.Context
	cfg   client.Config
	c     *client.Client
	m     *client.Mirror
	key   string
	value []byte
	use   func(any)
	must  func(error)
)

`

// compileDocComments compiles the code that "go doc" prints for some files.
func compileDocComments(t *testing.T, m manual, files []string, judge judge) {
	program := ""
	for _, file := range files {
		for _, code := range codeInGoDoc(t, m.read(t, file)) {
			function := fmt.Sprintf("func _() {\n{\n%s}\n}\n", code)
			// Doc comments indent their tables like code.
			if _, err := parser.ParseFile(token.NewFileSet(), "", "package p\n"+function, 0); err == nil {
				program += checked(t, function)
			}
		}
	}
	m.write(t, "doccomments.go", docComments+program) // without any example, an import is unused and the build fails
	m.runTool(t, judge, "go", "build", tier.TrimPathFlag(), "doccomments.go")
}

// codeInGoDoc returns the indented blocks in the comments of a file's package and of its exported declarations.
func codeInGoDoc(t *testing.T, source string) (code []string) {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.ParseComments)
	if err != nil {
		t.Fatal(err)
	}
	ast.FileExports(file)
	ast.Inspect(file, func(node ast.Node) bool {
		if group, ok := node.(*ast.CommentGroup); ok {
			for _, block := range new(comment.Parser).Parse(group.Text()).Content {
				if block, ok := block.(*comment.Code); ok {
					code = append(code, block.Text)
				}
			}
		}
		return true
	})
	return code
}
