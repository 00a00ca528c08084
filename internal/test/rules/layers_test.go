package rules

// floor is a folder of the product with its packages, the lowest first. Their paths are relative to the folder, so no package can stand on
// another floor than that of its folder.
type floor struct {
	folder   string
	packages []string
}

// floors lists the product, the lowest floor first. docs/architecture.md draws it. A package may import only those that stand before it.
// Its test files may import any.
var floors = []floor{
	{"internal", []string{
		"codec", "feature", "routine", "userfile", "keyformat", "secret", "sched", "metric", "load/hotkeys", "load/admission", "load/traffic",
		"load/budget", "network", "jsondoc", "fieldindex", "totals", "units", "batches",
	}},
	{"ring", []string{"."}},
	{"storage", []string{
		"engine", "jobs", "command", "layout", "locktable", "change", "indexing", "snapshot", "lease", ".", "memdb", "disk", "raftlog",
		"badgerdb", "writeback", "changelog",
	}},
	{"txn", []string{".", "line", "arbiter", "service"}},
	{"cluster/network", []string{"wire", "gossip", "transport"}},
	{"cluster/replication", []string{
		"replica", "meta", "readindex", "lockqueue", "leaders", "worker", "datadir", "diskspace", "transfer", "router", "keyread",
		"executor",
	}},
	{"cluster/requests", []string{
		"watch", "consistentcut", "rangeread", "rangecut", "pinned", "keys", "listing", "tokens", "indexes", "totaling", "reports",
	}},
	{"cluster/backup", []string{"backupfile", "liverestore", "standby", "backups"}},
	{"cluster/status", []string{"vacuumstatus", "health", "monitor"}},
	{"cluster/members", []string{"bootstrap", "formation", "control", "balancer", "local", "membership", "migration"}},
	{"cluster/repair", []string{"scrub", "offline", "selfcheck", "lostkeys", "upkeep", "vacuum"}},
	{"cluster", []string{"."}},
	{"api", []string{
		"internal/strictjson", "internal/idempotency", ".", "internal/batchwire", "client", "redis/resp", "redis/script", "redis/catalog",
		"redis/keyspace", "redis/command", "redis/session", "redis", "server/http1", "server/conns", "web", "server", "client/clienttest",
		"client/otelringkv",
	}},
	{"cmd/ringkv", []string{
		"clientrestore", "archive/target", "archive", "wholenode", "demo", "output", "cgroup", "process", "watchdog", "localcluster", "bench",
		"rollback", "importfile", "redissource", "cli", "serve", "keycmd", "datacmd", "opscmd", "trycmd", ".",
	}},
}

// commandLine are the only packages that may declare commands and flags.
var commandLine = []string{
	"cmd/ringkv/cli", "cmd/ringkv/serve", "cmd/ringkv/keycmd", "cmd/ringkv/datacmd",
	"cmd/ringkv/opscmd", "cmd/ringkv/trycmd", "cmd/ringkv",
}

// commandImports lists which packages of commandLine each of them may import. So a helper of two groups of commands must move to cli.
var commandImports = map[string][]string{
	"cmd/ringkv/cli":     {},
	"cmd/ringkv/serve":   {"cmd/ringkv/cli"},
	"cmd/ringkv/keycmd":  {"cmd/ringkv/cli"},
	"cmd/ringkv/datacmd": {"cmd/ringkv/cli"},
	"cmd/ringkv/opscmd":  {"cmd/ringkv/cli", "cmd/ringkv/serve"},
	"cmd/ringkv/trycmd":  {"cmd/ringkv/cli", "cmd/ringkv/serve"},
	"cmd/ringkv":         commandLine,
}

// testSupport are the trees whose Go code serves only tests. They may import any package, and the product imports none of them.
var testSupport = []string{"internal/test", "api/python"}

// examples are the trees with programs for users to copy. They import only the SDK.
var examples = []string{"docs", "recipes"}

// exactImports lists all of our packages that these may import. A new one changes the architecture: explain it in the commit message.
var exactImports = map[string][]string{
	// The deterministic cores, which the simulator runs under one seed.
	"ring": {},
	"storage": {
		"internal/codec", "internal/feature", "internal/jsondoc", "internal/keyformat", "internal/fieldindex", "ring", "storage/engine",
		"storage/command", "storage/layout", "storage/locktable", "storage/change", "storage/indexing", "storage/lease",
	},
	"storage/indexing":              {"internal/codec", "internal/feature", "internal/fieldindex", "ring", "storage/engine", "storage/layout"},
	"internal/fieldindex":           {"internal/codec", "internal/jsondoc", "internal/keyformat"},
	"internal/totals":               {"internal/codec", "internal/jsondoc", "internal/fieldindex"},
	"cluster/replication/replica":   {"ring", "storage/raftlog"},
	"cluster/replication/meta":      {"internal/feature", "ring", "cluster/replication/replica"},
	"cluster/replication/readindex": {"ring", "cluster/replication/replica"},
	"cluster/replication/worker": {
		"internal/feature", "internal/metric", "internal/load/hotkeys", "internal/keyformat", "internal/fieldindex", "ring",
		"storage/engine", "storage/command", "storage/layout", "storage/locktable", "storage/change", "storage/snapshot",
		"storage/lease", "storage", "storage/raftlog", "cluster/replication/replica", "cluster/replication/meta",
		"cluster/replication/readindex", "cluster/replication/lockqueue", "cluster/replication/leaders",
	},
	"cluster/requests/rangeread": {"internal/sched", "ring", "storage/change"},
	"txn":                        {"internal/codec", "internal/feature", "internal/metric", "ring", "storage/command"},

	// A program that imports the SDK pulls in no server.
	"internal/batches":        {},
	"internal/jsondoc":        {},
	"internal/keyformat":      {},
	"api/internal/strictjson": {"internal/jsondoc"},
	"api":                     {"internal/jsondoc", "internal/keyformat", "ring", "api/internal/strictjson"},
	"api/internal/batchwire":  {"internal/codec", "internal/keyformat", "api/internal/strictjson", "api"},
	"api/client/otelringkv":   {"api", "api/client"},
	"api/client": {
		"internal/routine", "internal/secret", "internal/network", "internal/jsondoc", "internal/keyformat", "internal/fieldindex",
		"internal/units", "internal/batches", "internal/feature", "ring", "api/internal/strictjson", "api/internal/idempotency", "api",
		"api/internal/batchwire",
	},
	"api/internal/idempotency": {"ring"},
}

// vendor is a third-party module, or a part of one, and the packages that may import it.
type vendor struct {
	prefix    string
	importers []string
}

// replicators are the only packages that may import raft.
var replicators = []string{
	"cluster/network/wire", "cluster/network/transport", "cluster/replication/replica", "cluster/replication/worker",
	"cluster/replication/executor", "cluster/replication/transfer", "cluster", "internal/test/sim",
}

// vendors limits each third-party module to as few packages as possible, so that it can be replaced easily.
var vendors = []vendor{
	{"github.com/dgraph-io/badger/v4", []string{"storage/badgerdb"}},
	{"github.com/dgraph-io/ristretto/v2", []string{"storage/badgerdb"}}, // Badger's memory
	{"github.com/tidwall/btree", []string{"storage/memdb", "storage/locktable", "api/client"}},
	{"go.etcd.io/raft/v3", replicators},
	{"google.golang.org/protobuf", append([]string{"storage/badgerdb"}, replicators...)}, // Badger's manifest, raft's messages
	{"github.com/hashicorp/memberlist", []string{"cluster/network/gossip"}},
	{"github.com/klauspost/compress", []string{"cluster/backup/backupfile", "storage/badgerdb"}},
	{"github.com/minio/minio-go/v7", []string{"cmd/ringkv/archive/target"}},
	{"filippo.io/age", []string{"cmd/ringkv/archive", "internal/test/archivetest"}},
	{"github.com/labstack/echo/v5", []string{"api/server"}},
	{"github.com/yuin/gopher-lua", []string{"api/redis/script"}},
	{"github.com/redis/go-redis/v9", []string{"api/redis", "cmd/ringkv/redissource", "internal/test/systemtest"}},
	{"github.com/prometheus", []string{"api/server"}},
	{"go.opentelemetry.io/otel", []string{"api/client/otelringkv"}},
	{"github.com/cespare/xxhash/v2", []string{"ring"}},
	{"github.com/spf13", commandLine},
	{"github.com/HdrHistogram/hdrhistogram-go", []string{"cmd/ringkv/bench", "cmd/ringkv/demo"}},
	{"golang.org/x/sys", []string{
		"internal/test/measure/sizetest", "storage/badgerdb", "api/server/conns", "storage/raftlog", "storage/disk", "cluster",
		"cmd/ringkv/serve", "cmd/ringkv/watchdog",
	}},
	{"golang.org/x/text", []string{"internal/userfile", "cmd/ringkv/importfile"}},
	{"golang.org/x/term", []string{"cmd/ringkv/output", "cmd/ringkv/watchdog"}},
}

// testVendors may be imported by all _test.go files, and by the named packages, which are test support themselves.
var testVendors = []vendor{
	{"pgregory.net/rapid", []string{"internal/test/enginetest", "internal/test/sim", "internal/test/seed"}},
	{"github.com/anishathalye/porcupine", []string{"internal/test/check/register"}},
	{"go.uber.org/goleak", []string{"internal/test/fleet"}},
	{"github.com/chromedp", []string{"internal/test/browser"}},
	{"github.com/cockroachdb/datadriven", nil},
	{"github.com/creack/pty", nil},
	{"github.com/evanphx/json-patch/v5", nil},
	{"github.com/rogpeppe/go-internal", nil},
	{"go.yaml.in/yaml/v4", []string{"cmd/ringkv/serve"}}, // which reads its settings; tests read the OpenAPI document
}
