package rules

// layers lists the packages of the product, the lowest first. A package may import only those that stand before it. Its test files may
// import any.
var layers = []string{
	// Small libraries.
	"internal/codec", "internal/feature", "internal/freeport", "internal/bitflip", "internal/routine", "internal/textfile",
	"internal/dirsync", "internal/timetext", "internal/groupkeys",
	"internal/secret", "internal/certfile", "internal/mixedtls", "internal/sched", "internal/metric", "cluster/hotkeys",
	"internal/admission", "internal/consumers", "internal/copying", "internal/idlenodes", "internal/zones",
	"internal/traffic", "internal/budget", "internal/network", "internal/redisformat", "internal/mediatype", "internal/jsondoc", "ring",
	"internal/fieldindex",

	// What one replica holds.
	"storage/engine", "internal/keyrange", "internal/capability", "internal/jobs",
	"storage/command", "internal/backup/position", "storage/layout", "storage/locktable", "storage/change",
	"storage/internal/derived", "storage/internal/indexing",
	"storage/snapshot", "storage/lease", "storage", "storage/memdb", "storage/datasync", "storage/filelock", "storage/raftlog",
	"internal/machine", "storage/badgerdb", "storage/writeback", "storage/changelog",

	// Replication, and the commit protocol.
	"cluster/wire", "cluster/gossip", "cluster/deadline", "cluster/transport", "cluster/replica", "cluster/meta",
	"cluster/bootstrap", "cluster/readindex", "cluster/watch", "cluster/worker/lockqueue",
	"cluster/internal/leaders", "cluster/internal/inventory",
	"cluster/worker", "cluster/backup/backupfile", "internal/backup/backuplevel", "internal/backup/standby",
	"internal/vacuumstatus", "cluster/backup", "txn",
	"txn/internal/line", "txn/internal/arbiter", "internal/backup/liverestore",

	// The parts of a node, and the node.
	"cluster/datadir", "cluster/diskspace", "cluster/formation", "cluster/replicacheck", "cluster/scrub", "cluster/transfer",
	"cluster/router", "cluster/internal/keyread", "cluster/executor", "cluster/offline", "cluster/internal/rangeread",
	"cluster/internal/rangecut",
	"cluster/internal/fanout", "cluster/internal/pinned", "cluster/internal/keys", "cluster/internal/listing", "cluster/internal/tokens",
	"cluster/internal/query", "cluster/internal/indexes",
	"cluster/internal/reports", "cluster/internal/backups", "cluster/history", "cluster/internal/control", "cluster/selfcheck",
	"cluster/health", "cluster/internal/replicacount", "cluster/monitor", "cluster/internal/balancer", "cluster/internal/local",
	"cluster/internal/membership", "cluster/internal/lostkeys", "cluster/internal/upkeep", "cluster/internal/vacuum",
	"cluster", "txn/service",

	// The wire types, the SDK, and the servers.
	"api/internal/idempotency", "api/internal/jsontext", "api/internal/strictjson", "api",
	"api/internal/batchwire", "api/client", "api/internal/redis/resp", "api/internal/redis/script", "api/internal/redis/catalog",
	"api/internal/redis/keyspace", "api/internal/redis/command", "api/internal/redis/session", "api/internal/redis",
	"api/server/http1", "api/server/internal/conns", "api/web", "api/server", "api/client/clienttest", "api/client/otelringkv",
	"internal/backup/clientrestore",

	// Programs.
	"internal/backup/archive/target", "internal/backup/archive", "internal/wholenode", "cmd/ringkv/demo", "cmd/ringkv/output",
	"cmd/ringkv/internal/syslimit", "cmd/ringkv/internal/units", "cmd/ringkv/process", "cmd/ringkv/internal/watchdog",
	"cmd/ringkv/localcluster", "cmd/ringkv/bench", "cmd/ringkv/importfile", "cmd/ringkv/internal/redissource",

	// The command line.
	"cmd/ringkv/internal/cli", "cmd/ringkv/internal/serve", "cmd/ringkv/internal/keycmd", "cmd/ringkv/internal/datacmd",
	"cmd/ringkv/internal/opscmd", "cmd/ringkv/internal/trycmd", "cmd/ringkv",
}

// commandLine are the only packages that may declare commands and flags.
var commandLine = []string{
	"cmd/ringkv/internal/cli", "cmd/ringkv/internal/serve", "cmd/ringkv/internal/keycmd", "cmd/ringkv/internal/datacmd",
	"cmd/ringkv/internal/opscmd", "cmd/ringkv/internal/trycmd", "cmd/ringkv",
}

// commandImports lists which packages of commandLine each of them may import. So a helper of two groups of commands must move to cli.
var commandImports = map[string][]string{
	"cmd/ringkv/internal/cli":     {},
	"cmd/ringkv/internal/serve":   {"cmd/ringkv/internal/cli"},
	"cmd/ringkv/internal/keycmd":  {"cmd/ringkv/internal/cli"},
	"cmd/ringkv/internal/datacmd": {"cmd/ringkv/internal/cli"},
	"cmd/ringkv/internal/opscmd":  {"cmd/ringkv/internal/cli", "cmd/ringkv/internal/serve"},
	"cmd/ringkv/internal/trycmd":  {"cmd/ringkv/internal/cli", "cmd/ringkv/internal/serve"},
	"cmd/ringkv":                  commandLine,
}

// testSupport are the trees that serve only tests. They may import any package, and the product imports none of them.
var testSupport = []string{
	"internal/test", "internal/testlog", "internal/tier", "storage/enginetest", "storage/raftlog/memfs", "txn/serial", "cluster/sim",
	"cmd/ringkv/systemtest", "cmd/ringkv/internal/memorytest", "api/python",
}

// examples are the trees with programs for users to copy. They import only the SDK.
var examples = []string{"docs", "recipes"}

// exactImports lists all of our packages that these may import. A new one changes the architecture: explain it in the commit message.
var exactImports = map[string][]string{
	// The deterministic cores, which the simulator runs under one seed.
	"ring": {},
	"storage": {
		"internal/codec", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
		"storage/change", "storage/lease", "storage/internal/derived", "internal/mediatype", "internal/jsondoc",
		"internal/fieldindex", "storage/internal/indexing",
	},
	"storage/internal/indexing": {"internal/codec", "internal/fieldindex", "ring", "storage/engine", "storage/layout"},
	"internal/fieldindex":       {"internal/codec", "internal/jsondoc", "internal/mediatype", "internal/redisformat"},
	"cluster/replica":           {"ring", "storage/raftlog"},
	"cluster/meta":              {"internal/feature", "ring", "cluster/replica"},
	"cluster/readindex":         {"ring", "cluster/replica"},
	"cluster/worker": {
		"internal/metric", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
		"storage/change", "storage/snapshot", "storage/lease", "storage", "storage/raftlog", "cluster/replica", "cluster/meta",
		"cluster/readindex", "cluster/worker/lockqueue", "cluster/hotkeys", "cluster/internal/leaders", "internal/capability",
		"internal/mediatype", "internal/fieldindex", "cluster/internal/inventory",
	},
	"cluster/internal/rangeread": {"internal/sched", "internal/traffic", "ring", "storage/change"},
	"txn":                        {"internal/metric", "internal/codec", "internal/feature", "ring", "storage/command"},

	// A program that imports the SDK pulls in no server.
	"internal/jsondoc":         {},
	"api/internal/idempotency": {},
	"api/internal/jsontext":    {},
	"internal/mediatype":       {},
	"api/internal/strictjson":  {"internal/jsondoc"},
	"api":                      {"internal/jsondoc", "ring", "api/internal/jsontext", "internal/mediatype", "api/internal/strictjson"},
	"api/internal/batchwire":   {"internal/codec", "api/internal/strictjson", "internal/mediatype", "api"},
	"api/client/otelringkv":    {"api", "api/client"},
	"api/client": {
		"internal/routine", "api/internal/batchwire", "internal/network", "internal/secret", "ring", "api/internal/idempotency",
		"internal/mediatype", "internal/jsondoc", "internal/timetext", "internal/groupkeys", "internal/fieldindex", "api",
		"api/internal/strictjson",
	},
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
	{"github.com/google/btree", []string{"storage/memdb", "storage/locktable", "api/client"}},
	{"go.etcd.io/raft/v3", replicators},
	{"google.golang.org/protobuf", append([]string{"storage/badgerdb"}, replicators...)}, // Badger's manifest, raft's messages
	{"github.com/hashicorp/memberlist", []string{"cluster/gossip"}},
	{"github.com/klauspost/compress", []string{"cluster/backup/backupfile", "storage/badgerdb"}},
	{"github.com/minio/minio-go/v7", []string{"internal/backup/archive/target"}},
	{"filippo.io/age", []string{"internal/backup/archive", "internal/test/archivetest"}},
	{"github.com/labstack/echo/v4", []string{"api/server"}},
	{"github.com/yuin/gopher-lua", []string{"api/internal/redis/script"}},
	{"github.com/redis/go-redis/v9", []string{"api/internal/redis", "cmd/ringkv/internal/redissource", "cmd/ringkv/systemtest"}},
	{"github.com/prometheus", []string{"api/server"}},
	{"go.opentelemetry.io/otel", []string{"api/client/otelringkv"}},
	{"github.com/cespare/xxhash/v2", []string{"ring"}},
	{"github.com/spf13", commandLine},
	{"github.com/HdrHistogram/hdrhistogram-go", []string{"cmd/ringkv/bench", "cmd/ringkv/demo"}},
	{"github.com/google/uuid", []string{"cluster", "cluster/internal/membership", "cluster/datadir", "cluster/formation", "cluster/gossip"}},
	{"golang.org/x/sys", []string{"internal/test/measure/sizetest", "storage/badgerdb", "api/server/internal/conns", "storage/raftlog", "storage/datasync", "cluster", "cmd/ringkv/internal/serve", "cmd/ringkv/internal/syslimit", "cmd/ringkv/internal/watchdog"}},
	{"golang.org/x/text", []string{"cmd/ringkv/importfile"}},
	{"golang.org/x/term", []string{"cmd/ringkv/output", "cmd/ringkv/internal/watchdog"}},
}

// testVendors may be imported by all _test.go files, and by the named packages, which are test support themselves.
var testVendors = []vendor{
	{"pgregory.net/rapid", []string{"storage/enginetest", "cluster/sim", "internal/test/seed"}},
	{"github.com/anishathalye/porcupine", []string{"internal/test/check/register"}},
	{"go.uber.org/goleak", []string{"internal/test/fleet"}},
	{"github.com/chromedp", []string{"internal/test/browser"}},
	{"github.com/cockroachdb/datadriven", nil},
	{"github.com/creack/pty", nil},
	{"github.com/evanphx/json-patch/v5", nil},
	{"github.com/rogpeppe/go-internal", nil},
	{"go.yaml.in/yaml/v3", []string{"cmd/ringkv/internal/serve"}}, // which reads its settings; tests read the OpenAPI document
}
