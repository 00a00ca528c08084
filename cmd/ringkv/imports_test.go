package main_test

import (
	"errors"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const (
	module   = "github.com/ringkv/ringkv"
	thisFile = "cmd/ringkv/imports_test.go"
)

// layer is one package, with those of our packages that it may import. Its test files may also import the packages in tests.
type layer struct {
	pkg   string
	deps  []string // our packages that any of its files may import
	tests []string // more of our packages, for its _test.go files only
}

// layers lists every package, the lowest layer first. A package may only import packages that are above it in this list. A new
// import between our packages changes the architecture: add it here, and explain it in the commit message.
var layers = []layer{
	{pkg: "internal/codec"},
	{pkg: "internal/feature"},  // numbers only
	{pkg: "internal/freeport"}, // for tests and local clusters
	{pkg: "internal/testlog"},  // for tests
	{pkg: "internal/browser"},  // for tests
	{pkg: "internal/secret", tests: []string{"internal/testlog"}},
	{pkg: "internal/certfile", tests: []string{"internal/testlog"}, deps: []string{"internal/secret"}},
	{pkg: "internal/mixedtls"},
	{pkg: "internal/sched"},
	{pkg: "internal/rawsocket"},
	{pkg: "internal/network"},
	{pkg: "internal/memnet"}, // for tests
	{pkg: "ring"},

	{pkg: "storage/engine"},
	{pkg: "storage/command", deps: []string{"internal/codec", "internal/feature", "ring"}},
	{pkg: "storage/layout", deps: []string{"internal/codec", "ring", "storage/engine", "storage/command"}},
	{pkg: "storage/locktable", deps: []string{"internal/codec", "storage/command"}},
	{pkg: "storage/change", deps: []string{"internal/codec", "ring", "storage/command"}},
	{pkg: "storage/snapshot", deps: []string{"internal/codec", "ring", "storage/engine", "storage/layout"}},
	{
		pkg:  "storage/lease",
		deps: []string{"internal/codec", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable"},
	},
	{
		pkg: "storage",
		deps: []string{
			"internal/codec", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
			"storage/change", "storage/lease",
		},
		tests: []string{"storage/snapshot", "storage/memdb", "storage/badgerdb"},
	},
	{pkg: "storage/enginetest", deps: []string{"storage/engine"}},
	{pkg: "storage/memdb", deps: []string{"storage/engine"}, tests: []string{"storage/enginetest"}},
	{pkg: "storage/datasync"},
	{pkg: "storage/filelock"},
	{
		pkg:   "storage/raftlog",
		deps:  []string{"internal/codec", "internal/feature", "ring", "storage/datasync", "storage/filelock"},
		tests: []string{"storage/raftlog/memfs"},
	},
	{
		pkg:   "storage/badgerdb",
		deps:  []string{"internal/codec", "storage/engine", "storage/datasync", "storage/raftlog"},
		tests: []string{"ring", "storage/command", "storage", "storage/enginetest", "storage/writeback", "storage/raftlog/memfs"},
	},
	{
		pkg:   "storage/writeback",
		deps:  []string{"storage/engine"},
		tests: []string{"ring", "storage/command", "storage", "storage/enginetest", "storage/memdb", "storage/badgerdb"},
	},
	{
		pkg:   "storage/changelog",
		deps:  []string{"internal/codec", "ring", "storage/change", "storage/datasync"},
		tests: []string{"storage/command", "storage", "storage/memdb"},
	},
	{pkg: "storage/raftlog/memfs", deps: []string{"storage/filelock", "storage/raftlog"}},
	{pkg: "internal/machine", deps: []string{"internal/network", "storage/raftlog"}},

	{pkg: "cluster/wire", deps: []string{"internal/codec"}},
	{pkg: "cluster/gossip", deps: []string{"internal/network", "ring"}},
	{pkg: "cluster/deadline"},
	{pkg: "cluster/transport", deps: []string{"internal/feature", "internal/mixedtls", "internal/rawsocket", "ring", "cluster/wire", "cluster/deadline"}},
	{pkg: "cluster/replica", deps: []string{"ring", "storage/raftlog"}, tests: []string{"storage/raftlog/memfs"}},
	{
		pkg:   "cluster/meta",
		deps:  []string{"internal/feature", "ring", "cluster/replica"},
		tests: []string{"storage/command", "storage", "storage/memdb"},
	},
	{pkg: "cluster/bootstrap", deps: []string{"internal/feature", "cluster/meta"}},
	{pkg: "cluster/readindex", deps: []string{"ring", "cluster/replica"}},
	{pkg: "cluster/watch", deps: []string{"internal/codec", "ring", "storage/change"}, tests: []string{"storage/command"}},
	{pkg: "cluster/worker/lockqueue", deps: []string{"storage/command"}},
	{pkg: "cluster/hotkeys"},
	{
		pkg: "cluster/worker",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
			"storage/change", "storage/snapshot", "storage/lease", "storage", "storage/raftlog", "cluster/replica",
			"cluster/meta", "cluster/readindex", "cluster/worker/lockqueue", "cluster/hotkeys",
		},
		tests: []string{"storage/memdb", "storage/raftlog/memfs", "cluster/wire"},
	},
	{pkg: "cluster/backup/backupfile", deps: []string{"internal/codec"}},
	{
		pkg:   "cluster/backup",
		deps:  []string{"ring", "storage/command", "storage/engine", "storage", "cluster/worker"},
		tests: []string{"storage/memdb"},
	},

	{
		pkg:   "txn",
		deps:  []string{"internal/codec", "internal/feature", "ring", "storage/command"},
		tests: []string{"storage/engine", "storage", "storage/memdb", "txn/serial"},
	},
	{pkg: "txn/serial"}, // judges histories: test support, knows nothing of ours

	// The parts of a node. None knows another one but those in its list.
	{pkg: "cluster/datadir", deps: []string{"internal/codec", "ring", "storage/datasync"}},
	{pkg: "cluster/diskspace", deps: []string{"storage/datasync", "cluster/worker"}},
	{
		pkg:  "cluster/formation",
		deps: []string{"storage/datasync", "cluster/gossip", "cluster/meta", "cluster/bootstrap", "cluster/datadir"},
	},
	{pkg: "cluster/replicacheck", deps: []string{"ring", "storage"}},
	{
		pkg:   "cluster/scrub",
		deps:  []string{"ring", "storage/engine", "storage/layout", "storage"},
		tests: []string{"storage/memdb", "storage/writeback"},
	},
	{
		pkg: "cluster/transfer",
		deps: []string{
			"ring", "storage/engine", "storage/layout", "storage/snapshot", "storage/datasync", "cluster/replica",
			"cluster/worker", "cluster/diskspace",
		},
		tests: []string{"storage/command", "storage", "storage/badgerdb", "storage/writeback"},
	},
	{
		pkg: "cluster/router",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "cluster/wire", "cluster/transport", "cluster/replica",
			"cluster/meta", "cluster/worker", "cluster/diskspace",
		},
	},
	{
		pkg: "cluster/executor",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable", "storage/lease",
			"storage", "cluster/wire", "cluster/replica", "cluster/readindex", "cluster/hotkeys", "cluster/worker", "cluster/router",
		},
		tests: []string{
			"storage/memdb", "storage/raftlog", "storage/raftlog/memfs", "cluster/meta",
		},
	},
	{
		pkg: "cluster/offline",
		deps: []string{
			"ring", "storage/engine", "storage/command", "storage/layout", "storage/snapshot", "storage", "storage/badgerdb", "storage/raftlog",
			"cluster/replica", "cluster/meta", "cluster/backup/backupfile", "cluster/datadir", "storage/datasync", "txn",
		},
		tests: []string{"internal/feature", "storage/memdb", "storage/raftlog/memfs", "cluster/worker"},
	},
	{pkg: "cluster/history"},
	{pkg: "cluster/internal/control", deps: []string{"internal/sched", "ring", "cluster/meta", "cluster/worker"}},
	{
		pkg: "cluster/selfcheck",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage", "cluster/worker", "cluster/router", "cluster/executor",
			"cluster/replicacheck",
		},
	},
	{pkg: "cluster/health"}, // rules only: facts in, problems out
	{
		pkg: "cluster/monitor",
		deps: []string{
			"internal/feature", "ring", "cluster/transport", "cluster/replica", "cluster/meta", "cluster/worker", "cluster/diskspace",
			"cluster/router", "cluster/executor", "cluster/transfer", "cluster/history", "cluster/health", "cluster/hotkeys",
		},
	},
	{
		pkg: "cluster",
		deps: []string{
			"internal/codec", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout",
			"storage/change", "storage/lease", "storage", "storage/filelock", "storage/badgerdb", "storage/writeback",
			"storage/raftlog", "storage/changelog", "cluster/wire", "cluster/gossip", "cluster/transport", "cluster/replica",
			"cluster/meta", "cluster/bootstrap", "cluster/watch", "cluster/worker", "cluster/datadir", "cluster/diskspace",
			"cluster/backup", "cluster/backup/backupfile", "internal/machine", "internal/network",
			"cluster/formation", "cluster/scrub", "cluster/transfer", "cluster/router", "cluster/executor",
			"cluster/internal/control", "internal/sched",
			"cluster/history", "cluster/health", "cluster/monitor", "cluster/selfcheck", "storage/datasync", "storage/snapshot",
		},
		tests: []string{"internal/freeport", "cluster/replicacheck"},
	},
	{
		pkg:   "txn/service",
		deps:  []string{"internal/feature", "internal/sched", "ring", "storage/engine", "storage/command", "storage", "txn", "cluster"},
		tests: []string{"storage/memdb"},
	},
	{
		pkg: "cluster/sim",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
			"storage/snapshot", "storage/lease", "storage", "storage/memdb", "storage/writeback", "storage/raftlog",
			"storage/raftlog/memfs", "cluster/wire", "cluster/replica", "cluster/meta", "cluster/readindex", "cluster/worker",
			"cluster/backup", "cluster/replicacheck", "txn", "txn/serial", "txn/service", "internal/sched", "cluster/internal/control",
		},
	},

	{pkg: "api/internal/idempotency"},
	{pkg: "api/internal/mediatype"},
	{pkg: "api/internal/strictjson"},
	{pkg: "api", deps: []string{"ring", "api/internal/strictjson"}}, // wire types only: a client that imports it pulls in no server
	{pkg: "api/client", deps: []string{"internal/network", "internal/secret", "ring", "api/internal/idempotency", "api/internal/mediatype", "api"}, tests: []string{"api/client/clienttest"}},
	{pkg: "api/client/clienttest", deps: []string{"ring", "api/internal/mediatype", "api"}, tests: []string{"api/client"}},
	{pkg: "api/server/http1"},
	{pkg: "api/web", tests: []string{"internal/browser", "ring", "api"}}, // files only
	{pkg: "api/python", tests: []string{"internal/freeport"}},            // a Go test that runs those in Python
	{
		pkg: "api/server",
		deps: []string{
			"internal/codec", "internal/mixedtls", "internal/rawsocket", "ring", "storage/engine", "storage/command", "cluster/deadline", "cluster/watch", "cluster/history",
			"cluster/health", "cluster/monitor", "txn", "cluster", "api/internal/idempotency", "api/internal/mediatype", "api", "api/server/http1", "api/web",
		},
		tests: []string{"internal/secret", "internal/testlog", "storage/change", "txn/service"},
	},

	{pkg: "cmd/ringkv/demo", deps: []string{"api", "api/client"}, tests: []string{"api/client/clienttest"}},
	{pkg: "cmd/ringkv/output"},
	{pkg: "cmd/ringkv/process"},
	{pkg: "cmd/ringkv/internal/watchdog", deps: []string{"cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/localcluster", deps: []string{"internal/freeport", "api", "api/client", "cmd/ringkv/output", "cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/bench", deps: []string{"ring", "cluster/backup/backupfile", "api", "api/client", "cmd/ringkv/output", "cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/importfile", deps: []string{"api", "api/client"}},
	{
		pkg: "cmd/ringkv",
		deps: []string{
			"internal/secret", "internal/certfile", "cluster/backup/backupfile", "cluster/offline", "cluster", "txn/service", "api", "api/client", "api/server", "cmd/ringkv/demo", "cmd/ringkv/output",
			"cmd/ringkv/internal/watchdog", "cmd/ringkv/localcluster", "cmd/ringkv/bench", "cmd/ringkv/importfile",
		},
		tests: []string{"api/client/clienttest"},
	},
	{
		pkg: "internal/wholetest", // puts nodes together as cmd/ringkv does
		tests: []string{
			"internal/secret", "internal/network", "internal/memnet", "internal/machine", "ring", "storage/engine", "storage/datasync",
			"storage/raftlog", "storage/raftlog/memfs", "cluster/datadir", "cluster/backup/backupfile", "cluster", "txn/serial", "txn/service",
			"api", "api/client", "api/server",
		},
	},
	{pkg: "recipes/leader", deps: []string{"api/client"}},
	{pkg: "recipes/outbox", deps: []string{"api/client"}},
	{pkg: "recipes/queue", deps: []string{"api/client"}},
	{pkg: "recipes/ratelimit", deps: []string{"api/client"}},
	{pkg: "recipes/seats", deps: []string{"api/client"}},
	{pkg: "recipes/sessions", deps: []string{"api/client"}},
	{pkg: "cmd/ringkv/systemtest", tests: []string{"internal/browser", "internal/freeport", "internal/secret", "internal/testlog", "ring", "storage/command", "storage/layout", "storage/badgerdb", "cluster/datadir", "cluster/backup/backupfile", "api", "api/client", "api/client/clienttest"}}, // sees a cluster as users do; damages directories
}

// vendor is a third-party module, or a part of one, and the packages that may import it.
type vendor struct {
	prefix    string
	importers []string
}

// replicators are the only packages that may import raft.
var replicators = []string{
	"cluster/wire", "cluster/transport", "cluster/replica", "cluster/worker", "cluster/executor", "cluster/transfer", "cluster",
	"cluster/sim",
}

// vendors limits each third-party module to as few packages as possible, so that it can be replaced easily.
var vendors = []vendor{
	{"github.com/dgraph-io/badger/v4", []string{"storage/badgerdb"}},
	{"github.com/dgraph-io/ristretto/v2", []string{"storage/badgerdb"}}, // Badger's memory
	{"github.com/google/btree", []string{"storage/memdb"}},
	{"go.etcd.io/raft/v3", replicators},
	{"google.golang.org/protobuf", append([]string{"storage/badgerdb"}, replicators...)}, // Badger's manifest, raft's messages
	{"github.com/hashicorp/memberlist", []string{"cluster/gossip"}},
	{"github.com/klauspost/compress", []string{"cluster/backup/backupfile"}},
	{"github.com/labstack/echo/v4", []string{"api/server"}},
	{"github.com/prometheus", []string{"api/server"}},
	{"github.com/cespare/xxhash/v2", []string{"ring"}},
	{"github.com/spf13", []string{"cmd/ringkv"}},
	{"github.com/knadh/koanf", []string{"cmd/ringkv"}},
	{"github.com/HdrHistogram/hdrhistogram-go", []string{"cmd/ringkv/bench", "cmd/ringkv/demo"}},
	{"github.com/google/uuid", []string{"cluster", "cluster/datadir", "cluster/formation", "cluster/gossip"}},
	{"golang.org/x/sync", []string{"cluster", "cluster/monitor", "cluster/gossip", "cluster/transport", "api/client", "cmd/ringkv"}},
	{"golang.org/x/sys", []string{"internal/rawsocket", "storage/raftlog", "storage/datasync", "cluster", "cmd/ringkv", "cmd/ringkv/internal/watchdog"}},
	{"golang.org/x/text", []string{"cmd/ringkv/importfile"}},
	{"golang.org/x/term", []string{"cmd/ringkv/output", "cmd/ringkv/internal/watchdog"}},
}

// testVendors may be imported by all _test.go files, and by the named packages, which are test support themselves.
var testVendors = []vendor{
	{"pgregory.net/rapid", []string{"storage/enginetest", "cluster/sim"}},
	{"github.com/anishathalye/porcupine", []string{"cluster/sim"}},
	{"go.uber.org/goleak", nil},
	{"github.com/chromedp", []string{"internal/browser"}},
	{"github.com/cockroachdb/datadriven", nil},
	{"github.com/creack/pty", nil},
	{"github.com/rogpeppe/go-internal", nil},
	{"go.yaml.in/yaml/v3", nil}, // reads the OpenAPI document
}

func TestImportsGoDownwardOnly(t *testing.T) {
	above := map[string]bool{}
	for _, l := range layers {
		if above[l.pkg] {
			t.Errorf("%s: package %q stands twice in layers", thisFile, l.pkg)
		}
		for _, dep := range l.deps {
			if !above[dep] {
				t.Errorf("%s: %q may import %q, which does not stand above it in layers", thisFile, l.pkg, dep)
			}
		}
		above[l.pkg] = true
	}
}

func TestRulesNameKnownPackages(t *testing.T) {
	check := func(what, pkg string) {
		if findLayer(pkg) == nil {
			t.Errorf("%s: %s names %q, which is not in layers", thisFile, what, pkg)
		}
	}
	for _, l := range layers {
		for _, dep := range l.tests {
			check("tests of "+l.pkg, dep)
		}
	}
	for _, v := range slices.Concat(vendors, testVendors) {
		for _, pkg := range v.importers {
			check("the rule for "+v.prefix, pkg)
		}
	}
}

func TestEveryPackageHasARule(t *testing.T) {
	missing := map[string]bool{}
	for _, file := range repositoryFiles(t) {
		if pkg := path.Dir(file); findLayer(pkg) == nil && !missing[pkg] {
			missing[pkg] = true
			t.Errorf("package %q is not in layers: say there, in %s, what it may import", pkg, thisFile)
		}
	}
}

func TestImportTable(t *testing.T) {
	for _, file := range repositoryFiles(t) {
		if pkg := path.Dir(file); findLayer(pkg) == nil {
			continue // reported by TestEveryPackageHasARule, once
		}
		imports, err := parseImports(filepath.Join("..", "..", file))
		if err != nil {
			t.Errorf("%s: %v", file, err)
		}
		for _, imp := range imports {
			if err := checkImport(file, imp); err != nil {
				t.Errorf("%s imports %s: %v (to change the rule on purpose, edit %s)", file, imp, err, thisFile)
			}
		}
	}
}

// TestImportTableHoldsNothingUnused fails for packages that do not exist, and for allowed imports that no file uses. Otherwise
// an import that was removed on purpose could come back unnoticed.
func TestImportTableHoldsNothingUnused(t *testing.T) {
	made := make(map[string]bool) // "importer imported", with "test " in front if only test files do
	for _, file := range repositoryFiles(t) {
		imports, err := parseImports(filepath.Join("..", "..", file))
		if err != nil {
			t.Fatal(err)
		}
		pkg := path.Dir(file)
		made[pkg] = true
		for _, imp := range imports {
			edge := pkg + " " + strings.TrimPrefix(imp, module+"/")
			made["test "+edge] = true
			if !strings.HasSuffix(file, "_test.go") {
				made[edge] = true
			}
		}
	}
	for _, l := range layers {
		if !made[l.pkg] {
			t.Errorf("%s: there is no package %q: delete its line", thisFile, l.pkg)
		}
		for _, dep := range l.deps {
			if !made[l.pkg+" "+dep] {
				t.Errorf("%s: %q may import %q, and does not: delete it there, or move it to tests", thisFile, l.pkg, dep)
			}
		}
		for _, dep := range l.tests {
			if !made["test "+l.pkg+" "+dep] {
				t.Errorf("%s: tests of %q may import %q, and do not: delete it there", thisFile, l.pkg, dep)
			}
		}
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
		{"test library in test support", "storage/enginetest/suite.go", "pgregory.net/rapid", nil},

		{"upward", "ring/ring.go", module + "/storage", errNotBelow},
		{"sideways", "storage/memdb/db.go", module + "/storage/badgerdb", errNotBelow},
		{"a test upward", "ring/ring_test.go", module + "/storage", errNotBelow},
		{"test edge in product code", "storage/partition.go", module + "/storage/memdb", errNotBelow},
		{"the client pulling in the server", "api/client/client.go", module + "/api/server", errNotBelow},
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
	errUnknownPackage = errors.New("package is not in layers")
	errNotBelow       = errors.New("not among the packages of ours that layers allows it")
	errNotImporter    = errors.New("vendors gives this module to other packages only")
	errTestOnly       = errors.New("testVendors allows this module in _test.go files only")
	errUnknownVendor  = errors.New("module is in neither vendors nor testVendors")
)

// checkImport returns an error if file must not import imp. file is a slash-separated path from the module's root.
func checkImport(file, imp string) error {
	pkg, isTest := path.Dir(file), strings.HasSuffix(file, "_test.go")
	rule := findLayer(pkg)
	if rule == nil {
		return fmt.Errorf("%w: %s", errUnknownPackage, pkg)
	}
	switch {
	case within(imp, module):
		return checkOurs(rule, strings.TrimPrefix(imp, module+"/"), isTest)
	case isStandard(imp):
		return nil
	default:
		return checkVendor(pkg, imp, isTest)
	}
}

func checkOurs(rule *layer, dep string, isTest bool) error {
	ok := slices.Contains(rule.deps, dep) || isTest && (dep == rule.pkg || slices.Contains(rule.tests, dep))
	if !ok {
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

func findLayer(pkg string) *layer {
	i := slices.IndexFunc(layers, func(l layer) bool { return l.pkg == pkg })
	if i < 0 {
		return nil
	}
	return &layers[i]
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

// isStandard reports whether a path belongs to the standard library: only other paths begin with an element that contains a
// dot.
func isStandard(imp string) bool {
	first, _, _ := strings.Cut(imp, "/")
	return !strings.Contains(first, ".")
}

// repositoryFiles returns the Go files of this module.
func repositoryFiles(t *testing.T) []string {
	t.Helper()
	files, err := goFiles(filepath.Join("..", ".."))
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Contains(files, thisFile) {
		t.Fatalf("did not find %s itself among %d Go files: has it moved?", thisFile, len(files))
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
