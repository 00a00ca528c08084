package rules

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var updateMetrics = flag.Bool("update-metrics", false, "rewrite docs/metrics.md from the source")

const (
	metricsPage     = "docs/metrics.md"
	metricsPageHead = `# Metrics

Every node serves these metrics at ` + "`/metrics`" + `, in the format of Prometheus. Some appear only while they apply.
[Before production](production.md#set-up-alerts) says which ones to alert on. This page is generated from the source.

| metric | type | labels | meaning |
|---|---|---|---|
`
)

// TestMetricsPage reads the source instead of scraping a node, because a healthy node does not export the metrics of faults.
func TestMetricsPage(t *testing.T) {
	rows := declaredMetrics(t)
	for _, name := range submatches(`(?m)^# TYPE (\w+)`, readPage(t, "api/server/testdata/metrics.txt")) {
		if rows[name] == "" {
			t.Errorf("a node exports %s, but this test does not recognize its declaration", name)
		}
	}
	want := metricsPageHead
	for _, name := range slices.Sorted(maps.Keys(rows)) {
		want += rows[name]
	}
	if *updateMetrics {
		if err := os.WriteFile("../../../"+metricsPage, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if readPage(t, metricsPage) != want {
		t.Errorf("%s is out of date: run go test ./internal/test/rules -run TestMetricsPage -update-metrics", metricsPage)
	}
}

// declaredMetrics returns the table row of each metric that the product declares, by name.
func declaredMetrics(t *testing.T) map[string]string {
	t.Helper()
	rows := map[string]string{}
	err := fs.WalkDir(repository(), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || name == "internal/test"):
			return fs.SkipDir
		case path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		source := readPage(t, name)
		if !strings.Contains(source, `"ringkv_`) {
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, source, 0)
		if err != nil {
			return err
		}
		for node := range ast.Preorder(file) {
			if m := metricOf(file, node); strings.HasPrefix(m.name, "ringkv_") && m.help != "" {
				rows[m.name] = fmt.Sprintf("| `%s` | %s | %s | %s |\n", m.name, m.kind, strings.Join(m.labels, ", "), m.help)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return rows
}

type declaredMetric struct {
	name, kind, help string
	labels           []string
}

var metricConstructor = regexp.MustCompile(`^(?:New)?(Counter|Gauge|Flag|Histogram)(?:Vec)?$`)

// metricOf recognizes the constructors of internal/metric and of Prometheus. For any other node it returns the zero value.
func metricOf(file *ast.File, node ast.Node) (m declaredMetric) {
	call, ok := node.(*ast.CallExpr)
	if !ok || len(call.Args) == 0 {
		return m
	}
	function, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || !metricConstructor.MatchString(function.Sel.Name) {
		return m
	}
	m.kind = strings.ToLower(metricConstructor.ReplaceAllString(function.Sel.Name, "$1"))
	if m.kind == "flag" {
		m.kind = "gauge"
	}
	if options, ok := call.Args[0].(*ast.CompositeLit); ok { // NewCounterVec(CounterOpts{Name, Help}, labels)
		m.name, m.help = stringField(options, "Name"), stringField(options, "Help")
		for _, labels := range call.Args[1:] {
			m.labels = stringsIn(valueOf(file, labels))
		}
	} else if len(call.Args) >= 3 { // Counter(name, value, help, label, value, …)
		m.name, m.help = strings.Join(stringsIn(call.Args[0]), ""), strings.Join(stringsIn(call.Args[2]), "")
		for pair := range slices.Chunk(call.Args[3:], 2) {
			m.labels = append(m.labels, stringsIn(pair[0])...)
		}
	}
	return m
}

// valueOf returns what the file last assigns to a variable before this use of it. It returns any other expression unchanged.
func valueOf(file *ast.File, use ast.Expr) ast.Expr {
	variable, ok := use.(*ast.Ident)
	if !ok {
		return use
	}
	value := use
	for node := range ast.Preorder(file) {
		if a, ok := node.(*ast.AssignStmt); ok && a.End() < use.Pos() && fmt.Sprint(a.Lhs[0]) == variable.Name {
			value = a.Rhs[0]
		}
	}
	return value
}

func stringField(literal *ast.CompositeLit, name string) string {
	for _, element := range literal.Elts {
		if field, ok := element.(*ast.KeyValueExpr); ok && fmt.Sprint(field.Key) == name {
			return strings.Join(stringsIn(field.Value), "")
		}
	}
	return ""
}

// stringsIn returns the string literals of an expression, from left to right.
func stringsIn(expression ast.Expr) (texts []string) {
	for node := range ast.Preorder(expression) {
		if literal, ok := node.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has accepted it
			texts = append(texts, text)
		}
	}
	return texts
}
