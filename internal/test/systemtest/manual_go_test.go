package systemtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// goExamples is a test file for the Go blocks of a page.
const goExamples = `package page

import (%s)

func TestPage(t *testing.T) {
	cfg, err := client.ConfigFromEnv()
	must(err)
	c, err := client.New(cfg)
	must(err)
	defer c.Close()
	for _, example := range []func(context.Context, *client.Client) error{%s} {
		must(example(t.Context(), c))
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

%s`

// runGo runs the Go blocks of a page. A block of statements has ctx and a client c, and must get no error. A block of declarations is part
// of a test file. A whole program is left to the commands of its page, and a block that waits for ever is only compiled.
// A block must print the comments that follow its line "// Output:".
func (m *manualCluster) runGo(t testing.TB, code []string) {
	var names, decls string
	for i, block := range code {
		switch {
		case strings.Contains(block, "\npackage main\n"):
		case strings.HasPrefix(block, "func "):
			decls += block
		default:
			decls += checked(t, fmt.Sprintf("func example%d(ctx context.Context, c *client.Client) error {\n{\n%s}\nreturn nil\n}\n", i, block))
			if !strings.Contains(block, "for {") && !strings.Contains(block, "\n<-") && !strings.Contains(block, "range c.Claim(") {
				names += fmt.Sprintf("example%d, ", i)
			}
		}
	}
	if decls == "" {
		return
	}
	imports := ""
	for _, pkg := range []string{"context", "errors", "fmt", "log", "strings", "testing", "time",
		"github.com/ringkv/ringkv/api", "github.com/ringkv/ringkv/api/client", "github.com/ringkv/ringkv/api/client/clienttest",
		"github.com/ringkv/ringkv/api/client/otelringkv"} {
		if regexp.MustCompile(`\b` + path.Base(pkg) + `\.[A-Z]`).MatchString(goExamples + decls) {
			imports += fmt.Sprintf("%q;", pkg)
		}
	}
	file, source := filepath.Join(m.dir, "page_test.go"), m.adapt(fmt.Sprintf(goExamples, imports, names, decls))
	if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	out, exitCode := m.shell(t, "go test -count=1 -vet=off -v '"+file+"'", nil)
	if exitCode != 0 {
		t.Errorf("the Go code failed:\n%s\n%s", out, source)
	}
	for _, block := range code {
		_, comments, found := strings.Cut(block, "\n// Output:")
		if want := strings.ReplaceAll(comments, "\n// ", "\n"); found && !strings.Contains(out, want) {
			t.Errorf("the Go code printed\n%s\nThe page has%s", out, want)
		}
	}
}

// checked adds to the statements of an example what a page leaves out: a use of each variable, and a check of each err.
func checked(t testing.TB, function string) string {
	const header = "package page\n"
	file, err := parser.ParseFile(token.NewFileSet(), "", header+function, 0)
	if err != nil {
		t.Fatalf("%v\n%s", err, function)
	}
	statements := file.Decls[0].(*ast.FuncDecl).Body.List[0].(*ast.BlockStmt).List
	for _, statement := range slices.Backward(statements) {
		assign, ok := statement.(*ast.AssignStmt)
		if !ok {
			continue
		}
		added := ""
		for _, left := range assign.Lhs {
			if name, ok := left.(*ast.Ident); ok && name.Name == "err" {
				added += "; must(err)"
			} else if ok && name.Name != "_" {
				added += "; _ = " + name.Name
			}
		}
		end := int(assign.End()-file.FileStart) - len(header)
		function = function[:end] + added + function[end:]
	}
	return function
}
