package sim_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestScheduledCodeUsesItsScheduler looks for what would keep a seed from repeating a run.
func TestScheduledCodeUsesItsScheduler(t *testing.T) {
	for _, dir := range []string{"../../../txn/service", "../../../cluster/members/control"} {
		files, err := filepath.Glob(dir + "/*.go")
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has no Go files: %v", dir, err)
		}
		for _, file := range files {
			if strings.HasSuffix(file, "_test.go") {
				continue
			}
			positions := token.NewFileSet()
			src, err := parser.ParseFile(positions, file, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for n := range ast.Preorder(src) {
				if bypassesScheduler(n) {
					t.Errorf("%v: use sched.Scheduler for time, goroutines, waits and random numbers", positions.Position(n.Pos()))
				}
			}
		}
	}
}

func bypassesScheduler(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		return true
	case *ast.SelectStmt: // unless it has a default
		return !slices.ContainsFunc(n.Body.List, func(c ast.Stmt) bool { return c.(*ast.CommClause).Comm == nil })
	case *ast.SelectorExpr:
		pkg, ok := n.X.(*ast.Ident)
		return ok && (pkg.Name == "rand" || slices.Contains([]string{
			"time.Now", "time.Since", "time.Until", "time.Sleep", "time.After", "time.AfterFunc", "time.NewTimer", "time.NewTicker",
			"time.Tick", "context.WithTimeout", "context.WithDeadline",
		}, pkg.Name+"."+n.Sel.Name))
	}
	return false
}
