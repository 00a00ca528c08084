package rules

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// timeless are the packages that receive the time as a duration since the start of the node. Packages storage and
// cluster/replication/worker handle the deadlines of keys and locks.
var timeless = []string{"ring", "txn",
	"storage", "storage/change", "storage/command", "storage/layout", "storage/lease", "storage/locktable", "storage/memdb", "storage/snapshot",
	"storage/indexing", "internal/fieldindex", "internal/totals",
	"cluster/members/bootstrap", "internal/load/hotkeys", "cluster/replication/leaders", "cluster/replication/meta", "cluster/replication/readindex", "cluster/replication/replica", "cluster/replication/worker", "cluster/replication/lockqueue"}

// wallClocks are the files that may convert wall-clock time to a number, and what for. Correctness must not depend on it, with
// the exceptions that docs/configuration.md states.
var wallClocks = map[string]string{
	"cluster/backup/backups/floor.go":         "the exception: the first version after a restore, so that a later restore repeats none",
	"cmd/ringkv/archive/moment.go":            "the same exception: whether the versions in an archive have begun at the clock",
	"cluster/requests/reports/reports.go":     "the lag in a report, for a warning and a metric",
	"cluster/backup/backups/standby.go":       "the time of a standby's data, for a warning and a metric",
	"storage/changelog/names.go":              "how long the names of changed keys stay; without them an archive copies more",
	"cmd/ringkv/archive/cursor.go":            "a file's name, in a cursor",
	"cmd/ringkv/archive/report.go":            "the identity of an archive, for a warning and a metric",
	"cluster/repair/vacuum/vacuums.go":        "a metric",
	"cluster/replication/transfer/partial.go": "a file's name",
	"cluster/requests/tokens/tokens.go":       "the expiry of an access token on a node without a majority",
	"txn/service/coordinate.go":               "the age of a transaction: who waits for whom",
	"txn/arbiter/message.go":                  "the same for one that has waited for its turn",
	"api/redis/command/clock.go":              "TIME, and absolute times of expiry from Redis clients, which become TTLs",
	"internal/fieldindex/time.go":             "the time in a value, for its order",
	"internal/fieldindex/decoding.go":         "the same time, for a result",
	"api/server/collector.go":                 "a metric",
	"cluster/stats.go":                        "a metric",
	"api/server/http1/client.go":              "a deadline that is over",
	"api/server/http1/secure.go":              "a deadline that is over",
	"api/client/transport_lean.go":            "a deadline that is over",
	"cmd/ringkv/bench/lock.go":                "a measurement within one process",
	"scripts/tools/compare/program.go":        "a measurement within one machine",
	"scripts/tools/compare/watchers.go":       "a measurement within one process",
}

// TestNoWallClockDecides shows that no decision of a running cluster depends on the wall clock, so that a clock that is wrong by an
// hour does no harm. time.Now also contains the monotonic clock, which Sub, Since, Until and Add use. The wall clock only
// matters when a time is converted to a number.
func TestNoWallClockDecides(t *testing.T) {
	readers := []string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}
	numbers := []string{"Unix", "UnixMilli", "UnixMicro", "UnixNano"}
	used := make(map[string]bool)
	eachSource(t, func(file string, src *ast.File) {
		core := slices.Contains(timeless, filepath.ToSlash(filepath.Dir(file)))
		ast.Inspect(src, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			pkg, _ := sel.X.(*ast.Ident)
			if core && pkg != nil && pkg.Name == "time" && slices.Contains(readers, sel.Sel.Name) {
				t.Errorf("%s uses time.%s: it is to be told the time", file, sel.Sel.Name)
			}
			if slices.Contains(numbers, sel.Sel.Name) {
				used[file] = true
				if wallClocks[file] == "" {
					t.Errorf("%s uses %s, which is of the wall clock", file, sel.Sel.Name)
				}
			}
			return true
		})
	})
	for file := range wallClocks {
		if !used[file] {
			t.Errorf("%s takes nothing from a wall clock any more", file)
		}
	}
}

// eachSource calls visit for all files except tests and the simulation, which has its own clock.
func eachSource(t *testing.T, visit func(file string, src *ast.File)) {
	t.Helper()
	root := filepath.Join("..", "..", "..")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := filepath.Rel(root, path)
		if err != nil || strings.HasPrefix(filepath.ToSlash(file), "internal/test/sim/") {
			return err
		}
		src, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err == nil {
			visit(filepath.ToSlash(file), src)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
