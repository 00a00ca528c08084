package rules

// layers lists the packages of the product, the lowest first. A package may import only those that stand before it. Its test files may
// import any.
var layers = []string{
	// Small libraries.
	"internal/codec", "internal/feature", "internal/freeport", "internal/bitflip", "internal/routine", "internal/textfile",
	"internal/dirsync", "internal/timetext", "internal/groupkeys",
	"internal/secret", "internal/certfile", "internal/mixedtls", "internal/sched", "internal/metric", "internal/load/hotkeys",
	"internal/load/admission", "internal/consumers", "internal/copying", "internal/idlenodes", "internal/zones",
	"internal/load/traffic", "internal/load/budget", "internal/network", "internal/redisformat", "internal/mediatype", "internal/jsondoc", "ring",
	"internal/fieldindex",

	// What one replica holds.
	"storage/engine", "internal/keyrange", "storage/jobs",
	"storage/command", "internal/backup/position", "storage/layout", "storage/locktable", "storage/change",
	"storage/internal/derived", "storage/indexing",
	"storage/snapshot", "storage/lease", "storage", "storage/memdb", "storage/datasync", "storage/filelock", "storage/raftlog",
	"storage/badgerdb", "storage/writeback", "storage/changelog",

	// Replication, and the commit protocol.
	"cluster/network/wire", "cluster/network/gossip", "cluster/deadline", "cluster/network/transport", "cluster/replication/replica", "cluster/replication/meta",
	"cluster/members/bootstrap", "cluster/replication/readindex", "cluster/requests/watch", "cluster/replication/lockqueue",
	"cluster/replication/leaders", "cluster/internal/inventory",
	"cluster/replication/worker", "cluster/backup/backupfile", "internal/backup/standby",
	"cluster/status/vacuumstatus", "cluster/requests/consistentcut", "txn",
	"txn/line", "txn/arbiter", "cluster/backup/liverestore",

	// The parts of a node, and the node.
	"cluster/replication/datadir", "cluster/replication/diskspace", "cluster/members/formation", "cluster/replicacheck", "cluster/repair/scrub", "cluster/replication/transfer",
	"cluster/replication/router", "cluster/replication/keyread", "cluster/replication/executor", "cluster/repair/offline", "cluster/requests/rangeread",
	"cluster/requests/rangecut",
	"cluster/internal/fanout", "cluster/requests/pinned", "cluster/requests/keys", "cluster/requests/listing", "cluster/requests/tokens",
	"cluster/internal/query", "cluster/requests/indexes",
	"cluster/requests/reports", "cluster/backup/backups", "cluster/history", "cluster/members/control", "cluster/repair/selfcheck",
	"cluster/status/health", "cluster/internal/replicacount", "cluster/status/monitor", "cluster/members/balancer", "cluster/members/local",
	"cluster/members/membership", "cluster/repair/lostkeys", "cluster/repair/upkeep", "cluster/repair/vacuum",
	"cluster", "txn/service",

	// The wire types, the SDK, and the servers.
	"api/internal/idempotency", "api/internal/jsontext", "api/internal/strictjson", "api",
	"api/internal/batchwire", "api/client", "api/redis/resp", "api/redis/script", "api/redis/catalog",
	"api/redis/keyspace", "api/redis/command", "api/redis/session", "api/redis",
	"api/server/http1", "api/server/conns", "api/web", "api/server", "api/client/clienttest", "api/client/otelringkv",
	"cmd/ringkv/clientrestore",

	// Programs.
	"cmd/ringkv/archive/target", "cmd/ringkv/archive", "cmd/ringkv/wholenode", "cmd/ringkv/demo", "cmd/ringkv/output",
	"cmd/ringkv/internal/syslimit", "internal/units", "cmd/ringkv/process", "cmd/ringkv/watchdog",
	"cmd/ringkv/localcluster", "cmd/ringkv/bench", "cmd/ringkv/importfile", "cmd/ringkv/redissource",

	// The command line.
	"cmd/ringkv/cli", "cmd/ringkv/serve", "cmd/ringkv/keycmd", "cmd/ringkv/datacmd",
	"cmd/ringkv/opscmd", "cmd/ringkv/trycmd", "cmd/ringkv",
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

// testSupport are the trees that serve only tests. They may import any package, and the product imports none of them.
var testSupport = []string{
	"internal/test", "internal/test/testlog", "internal/test/tier", "internal/test/enginetest", "internal/test/memfs", "internal/test/serial", "internal/test/sim",
	"internal/test/systemtest", "internal/test/memorytest", "api/python",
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
		"internal/fieldindex", "storage/indexing",
	},
	"storage/indexing":              {"internal/codec", "internal/fieldindex", "ring", "storage/engine", "storage/layout"},
	"internal/fieldindex":           {"internal/codec", "internal/jsondoc", "internal/mediatype", "internal/redisformat"},
	"cluster/replication/replica":   {"ring", "storage/raftlog"},
	"cluster/replication/meta":      {"internal/feature", "ring", "cluster/replication/replica"},
	"cluster/replication/readindex": {"ring", "cluster/replication/replica"},
	"cluster/replication/worker": {
		"internal/metric", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
		"storage/change", "storage/snapshot", "storage/lease", "storage", "storage/raftlog", "cluster/replication/replica", "cluster/replication/meta",
		"cluster/replication/readindex", "cluster/replication/lockqueue", "internal/load/hotkeys", "cluster/replication/leaders",
		"internal/mediatype", "internal/fieldindex", "cluster/internal/inventory",
	},
	"cluster/requests/rangeread": {"internal/sched", "internal/load/traffic", "ring", "storage/change"},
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
	"cluster/network/wire", "cluster/network/transport", "cluster/replication/replica", "cluster/replication/worker", "cluster/replication/executor", "cluster/replication/transfer", "cluster",
	"internal/test/sim",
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
	{"github.com/labstack/echo/v4", []string{"api/server"}},
	{"github.com/yuin/gopher-lua", []string{"api/redis/script"}},
	{"github.com/redis/go-redis/v9", []string{"api/redis", "cmd/ringkv/redissource", "internal/test/systemtest"}},
	{"github.com/prometheus", []string{"api/server"}},
	{"go.opentelemetry.io/otel", []string{"api/client/otelringkv"}},
	{"github.com/cespare/xxhash/v2", []string{"ring"}},
	{"github.com/spf13", commandLine},
	{"github.com/HdrHistogram/hdrhistogram-go", []string{"cmd/ringkv/bench", "cmd/ringkv/demo"}},
	{"github.com/google/uuid", []string{"cluster", "cluster/members/membership", "cluster/replication/datadir", "cluster/members/formation", "cluster/network/gossip"}},
	{"golang.org/x/sys", []string{"internal/test/measure/sizetest", "storage/badgerdb", "api/server/conns", "storage/raftlog", "storage/datasync", "cluster", "cmd/ringkv/serve", "cmd/ringkv/internal/syslimit", "cmd/ringkv/watchdog"}},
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
	{"go.yaml.in/yaml/v3", []string{"cmd/ringkv/serve"}}, // which reads its settings; tests read the OpenAPI document
}
