package main_test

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
	{pkg: "internal/feature"},               // numbers only
	{pkg: "internal/freeport"},              // for tests and local clusters
	{pkg: "internal/testlog"},               // for tests
	{pkg: "internal/tier"},                  // all tests may import it
	{pkg: "internal/test/rot"},              // all tests may import it
	{pkg: "internal/test/check/register"},   // for tests
	{pkg: "internal/test/check/sortedmap"},  // for tests
	{pkg: "internal/test/browser"},          // for tests
	{pkg: "internal/test/measure/sizetest"}, // for tests
	{pkg: "internal/bitflip", deps: []string{"internal/codec"}},
	{pkg: "internal/routine"},
	{pkg: "internal/textfile"},
	{pkg: "internal/secret", deps: []string{"internal/routine", "internal/textfile"}, tests: []string{"internal/testlog"}},
	{pkg: "internal/certfile", tests: []string{"internal/testlog"}, deps: []string{"internal/routine", "internal/textfile", "internal/secret"}},
	{pkg: "internal/mixedtls"},
	{pkg: "internal/test/mutation"}, // runs the tests of other packages
	{pkg: "internal/sched"},
	{pkg: "internal/metric"}, // samples only, without the Prometheus client
	{pkg: "internal/budget", deps: []string{"internal/metric"}},
	{pkg: "internal/network"},
	{pkg: "internal/test/memnet"}, // for tests
	{pkg: "ring"},

	{pkg: "storage/engine"},
	{pkg: "storage/command", deps: []string{"internal/codec", "internal/feature", "ring"}},
	{pkg: "internal/position", deps: []string{"internal/codec", "storage/command"}},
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
		tests: []string{"storage/snapshot", "storage/memdb", "storage/badgerdb", "storage/writeback"},
	},
	{pkg: "storage/enginetest", deps: []string{"storage/engine"}},
	{pkg: "storage/memdb", deps: []string{"storage/engine"}, tests: []string{"storage/enginetest"}},
	{pkg: "storage/datasync"},
	{pkg: "storage/filelock"},
	{
		pkg:   "storage/raftlog",
		deps:  []string{"internal/codec", "internal/bitflip", "internal/feature", "ring", "storage/datasync", "storage/filelock"},
		tests: []string{"storage/raftlog/memfs"},
	},
	{
		pkg:  "storage/badgerdb",
		deps: []string{"internal/codec", "internal/bitflip", "internal/feature", "storage/engine", "storage/datasync", "storage/raftlog"},
		tests: []string{"ring", "storage/command", "storage", "storage/enginetest", "storage/writeback", "storage/raftlog/memfs",
			"internal/test/measure/sizetest", "storage/layout", "storage/snapshot"},
	},
	{
		pkg:   "storage/writeback",
		deps:  []string{"storage/engine"},
		tests: []string{"ring", "storage/command", "storage/layout", "storage", "storage/enginetest", "storage/memdb", "storage/badgerdb"},
	},
	{
		pkg:   "storage/changelog",
		deps:  []string{"internal/routine", "internal/codec", "ring", "storage/change", "storage/datasync"},
		tests: []string{"storage/command", "storage", "storage/memdb"},
	},
	{pkg: "storage/raftlog/memfs", deps: []string{"storage/filelock", "storage/raftlog"}},
	{pkg: "internal/machine", deps: []string{"internal/feature", "internal/network", "storage/raftlog"}},

	{pkg: "cluster/wire", deps: []string{"internal/codec"}},
	{pkg: "cluster/gossip", deps: []string{"internal/codec", "internal/routine", "internal/network", "ring"}},
	{pkg: "cluster/deadline"},
	{pkg: "cluster/transport", deps: []string{"internal/routine", "internal/budget", "internal/feature", "internal/mixedtls", "ring", "cluster/wire"}},
	{pkg: "cluster/replica", deps: []string{"ring", "storage/raftlog"}, tests: []string{"storage/raftlog/memfs"}},
	{
		pkg:   "cluster/meta",
		deps:  []string{"internal/feature", "ring", "cluster/replica"},
		tests: []string{"storage/command", "storage", "storage/memdb"},
	},
	{pkg: "cluster/bootstrap", deps: []string{"internal/feature", "cluster/meta"}},
	{pkg: "cluster/readindex", deps: []string{"ring", "cluster/replica"}},
	{pkg: "cluster/watch", deps: []string{"internal/routine", "internal/feature", "internal/metric", "internal/budget", "internal/codec", "ring", "storage/change", "storage/command"}},
	{pkg: "cluster/worker/lockqueue", deps: []string{"storage/command"}},
	{pkg: "cluster/hotkeys"},
	{pkg: "cluster/internal/leaders", deps: []string{"ring"}},
	{
		pkg: "cluster/worker",
		deps: []string{
			"internal/metric",
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
			"storage/change", "storage/snapshot", "storage/lease", "storage", "storage/raftlog", "cluster/replica",
			"cluster/meta", "cluster/readindex", "cluster/worker/lockqueue", "cluster/hotkeys", "cluster/internal/leaders",
		},
		tests: []string{"storage/memdb", "storage/raftlog/memfs", "storage/badgerdb", "storage/writeback", "cluster/wire"},
	},
	{pkg: "cluster/backup/backupfile", deps: []string{"internal/codec"}},
	{
		pkg:   "cluster/backup",
		deps:  []string{"ring", "storage/command", "storage/engine", "storage/change", "storage", "cluster/worker"},
		tests: []string{"storage/memdb"},
	},

	{
		pkg:   "txn",
		deps:  []string{"internal/metric", "internal/codec", "internal/feature", "ring", "storage/command"},
		tests: []string{"storage/engine", "storage", "storage/memdb", "txn/serial"},
	},
	{pkg: "txn/serial"}, // judges histories: test support, knows nothing of ours

	// The parts of a node. None knows another one but those in its list.
	{pkg: "cluster/datadir", deps: []string{"internal/codec", "ring", "storage/datasync"}},
	{pkg: "cluster/diskspace", deps: []string{"storage/datasync", "cluster/worker"}},
	{
		pkg:  "cluster/formation",
		deps: []string{"internal/feature", "storage/datasync", "cluster/gossip", "cluster/meta", "cluster/bootstrap", "cluster/datadir"},
	},
	{pkg: "cluster/replicacheck", deps: []string{"ring", "storage"}},
	{
		pkg:   "cluster/scrub",
		deps:  []string{"internal/routine", "ring", "storage/engine", "storage/layout", "storage"},
		tests: []string{"storage/memdb", "storage/writeback"},
	},
	{
		pkg: "cluster/transfer",
		deps: []string{
			"internal/routine",
			"internal/budget", "ring", "storage/engine", "storage/layout", "storage/snapshot", "storage/datasync", "cluster/replica",
			"cluster/worker", "cluster/diskspace",
		},
		tests: []string{"storage/command", "storage", "storage/badgerdb", "storage/writeback"},
	},
	{
		pkg: "cluster/router",
		deps: []string{
			"internal/budget", "internal/feature", "internal/routine", "ring", "storage/engine", "storage/command", "cluster/wire", "cluster/transport", "cluster/replica",
			"cluster/meta", "cluster/worker", "cluster/diskspace",
		},
	},
	{
		pkg: "cluster/internal/keyread",
		deps: []string{
			"ring", "storage/engine", "storage/layout", "storage/locktable", "storage", "cluster/replica", "cluster/readindex", "cluster/worker",
		},
		tests: []string{"storage/command", "storage/memdb"},
	},
	{
		pkg: "cluster/executor",
		deps: []string{
			"internal/routine", "cluster/internal/keyread",
			"internal/budget", "internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable", "storage/lease",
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
	{pkg: "cluster/internal/rangeread", deps: []string{"internal/sched", "ring", "storage/change"}},
	{
		pkg: "cluster/internal/keys",
		deps: []string{
			"internal/sched", "cluster/internal/rangeread", "cluster/internal/keyread",
			"internal/budget", "internal/codec", "internal/feature", "internal/routine", "ring", "storage/engine", "storage/command", "storage/layout",
			"storage/change", "storage/lease", "storage", "storage/changelog", "cluster/transport", "cluster/replica", "cluster/meta",
			"cluster/watch", "cluster/worker", "cluster/diskspace", "cluster/router", "cluster/executor",
		},
		tests: []string{"storage/memdb", "storage/snapshot", "storage/badgerdb", "storage/writeback"},
	},
	{
		pkg: "cluster/internal/backups",
		deps: []string{
			"internal/position", "storage/change",
			"internal/budget", "internal/codec", "internal/feature", "internal/routine", "ring", "storage/engine", "storage/command", "storage/layout", "storage",
			"cluster/meta", "cluster/worker", "cluster/backup", "cluster/backup/backupfile", "cluster/diskspace", "cluster/router", "cluster/transport",
			"cluster/executor", "cluster/internal/keys",
		},
		tests: []string{"storage/memdb"},
	},
	{pkg: "cluster/history"},
	{pkg: "cluster/internal/control", deps: []string{"internal/sched", "ring", "cluster/meta", "cluster/worker"}},
	{
		pkg: "cluster/selfcheck",
		deps: []string{
			"internal/routine",
			"internal/feature", "ring", "storage/engine", "storage/command", "storage", "cluster/worker", "cluster/router", "cluster/executor",
			"cluster/replicacheck",
		},
	},
	{pkg: "cluster/health"}, // rules only: facts in, problems out
	{pkg: "cluster/internal/replicacount", deps: []string{"ring", "cluster/replica", "cluster/meta", "cluster/health"}},
	{
		pkg: "cluster/monitor",
		deps: []string{
			"internal/metric", "internal/routine",
			"internal/feature", "ring", "cluster/transport", "cluster/replica", "cluster/meta", "cluster/worker", "cluster/diskspace",
			"cluster/router", "cluster/executor", "cluster/transfer", "cluster/history", "cluster/health", "cluster/hotkeys",
			"cluster/internal/leaders",
		},
	},
	{
		pkg: "cluster/internal/balancer",
		deps: []string{
			"internal/feature", "internal/routine", "ring", "cluster/transport", "cluster/replica", "cluster/meta",
			"cluster/internal/leaders", "cluster/router",
		},
	},
	{
		pkg:  "cluster/internal/local",
		deps: []string{"ring", "storage/datasync", "cluster/replica", "cluster/datadir", "cluster/diskspace"},
	},
	{
		pkg: "cluster/internal/membership",
		deps: []string{
			"internal/codec", "internal/feature", "internal/routine", "internal/sched", "ring", "storage/engine", "storage/command",
			"storage", "cluster/gossip", "cluster/transport", "cluster/replica", "cluster/meta", "cluster/worker",
			"cluster/datadir", "cluster/formation", "cluster/router", "cluster/executor", "cluster/internal/keys",
			"cluster/internal/control", "cluster/internal/replicacount", "cluster/monitor", "cluster/internal/local",
		},
	},
	{
		pkg: "cluster/internal/lostkeys",
		deps: []string{
			"internal/feature", "internal/routine", "ring", "storage/engine", "storage/command", "storage/layout", "storage/snapshot",
			"storage/datasync", "storage/raftlog", "storage", "storage/badgerdb", "storage/writeback", "cluster/replica", "cluster/meta",
			"cluster/worker", "cluster/datadir", "cluster/diskspace", "cluster/transfer", "cluster/router", "cluster/executor",
			"cluster/internal/keys", "cluster/internal/local",
		},
	},
	{
		pkg: "cluster/internal/upkeep",
		deps: []string{
			"internal/routine", "ring", "storage/engine", "storage/command", "storage/layout", "storage/snapshot",
			"storage/datasync", "storage/badgerdb", "storage/writeback", "storage/changelog", "cluster/gossip", "cluster/replica",
			"cluster/meta", "cluster/worker", "cluster/datadir", "cluster/diskspace", "cluster/transfer",
			"cluster/router", "cluster/executor", "cluster/internal/local",
		},
	},
	{
		pkg: "cluster",
		deps: []string{
			"internal/feature", "internal/routine", "internal/metric", "internal/budget", "internal/network", "ring", "storage/engine",
			"storage/command", "storage/layout", "storage/filelock", "storage/raftlog", "storage/badgerdb", "storage/writeback",
			"storage/changelog", "internal/machine", "cluster/wire", "cluster/gossip", "cluster/transport", "cluster/replica",
			"cluster/meta", "cluster/bootstrap", "cluster/watch", "cluster/internal/leaders", "cluster/worker", "cluster/datadir",
			"cluster/diskspace", "cluster/formation", "cluster/scrub", "cluster/transfer", "cluster/router", "cluster/executor",
			"cluster/internal/keys", "cluster/internal/backups", "cluster/history", "cluster/selfcheck", "cluster/health",
			"cluster/monitor", "cluster/internal/balancer", "cluster/internal/local", "cluster/internal/membership",
			"cluster/internal/upkeep", "cluster/internal/rangeread", "cluster/internal/lostkeys",
		},
		tests: []string{
			"cluster/internal/keyread",
			"internal/test/memnet", "storage/snapshot", "storage", "storage/datasync", "cluster/backup/backupfile", "cluster/replicacheck", "internal/position",
			"cluster/offline",
		},
	},
	{
		pkg:   "txn/service",
		deps:  []string{"internal/metric", "internal/budget", "internal/feature", "internal/sched", "ring", "storage/engine", "storage/command", "storage", "txn", "cluster"},
		tests: []string{"storage/memdb", "internal/app/wholenode"},
	},
	{
		pkg: "cluster/sim",
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/layout", "storage/locktable",
			"storage/snapshot", "storage/lease", "storage", "storage/memdb", "storage/writeback", "storage/raftlog",
			"storage/raftlog/memfs", "cluster/wire", "cluster/replica", "cluster/meta", "cluster/readindex", "cluster/worker",
			"cluster/backup", "cluster/replicacheck", "txn", "txn/serial", "txn/service", "internal/sched", "cluster/internal/control",
			"internal/test/check/register", "internal/test/check/sortedmap", "cluster/internal/rangeread", "cluster/internal/keyread", "storage/change",
		},
	},

	{pkg: "api/internal/idempotency"},
	{pkg: "api/internal/jsontext"},
	{pkg: "api/internal/mediatype"},
	{pkg: "api/internal/strictjson"},
	{pkg: "api", deps: []string{"ring", "api/internal/jsontext", "api/internal/mediatype", "api/internal/strictjson"}}, // wire types only: a client that imports it pulls in no server
	{pkg: "api/internal/batchwire", deps: []string{"internal/codec", "api/internal/mediatype", "api"}},
	{pkg: "api/client", deps: []string{"internal/routine", "api/internal/batchwire", "internal/network", "internal/secret", "ring", "api/internal/idempotency", "api/internal/mediatype", "api"}, tests: []string{"internal/test/memnet", "api/client/clienttest"}},
	{pkg: "api/internal/redis/resp"},
	{pkg: "api/internal/redis/script", deps: []string{"api/internal/redis/resp"}},
	{pkg: "api/internal/redis/catalog", deps: []string{"internal/budget", "ring", "api/internal/redis/script"}},
	{pkg: "api/internal/redis/keyspace", deps: []string{"internal/budget", "storage/command", "txn", "api", "api/internal/redis/resp"}},
	{pkg: "api/internal/redis/command", deps: []string{"storage/command", "api/internal/redis/resp", "api/internal/redis/keyspace"}, tests: []string{"internal/budget"}},
	{
		pkg: "api/internal/redis/session",
		deps: []string{
			"internal/budget", "api", "api/internal/redis/resp", "api/internal/redis/script", "api/internal/redis/catalog", "api/internal/redis/keyspace",
			"api/internal/redis/command",
		},
	},
	{
		pkg: "api/internal/redis",
		deps: []string{
			"internal/routine", "internal/budget", "api", "api/internal/redis/resp", "api/internal/redis/catalog", "api/internal/redis/keyspace",
			"api/internal/redis/session",
		},
		tests: []string{
			"internal/testlog", "internal/secret", "internal/network", "internal/test/memnet", "internal/machine", "cluster", "api/server",
			"internal/app/wholenode",
		},
	},
	{pkg: "api/server/http1", deps: []string{"internal/routine"}},
	{pkg: "api/server/internal/conns", deps: []string{"internal/routine", "internal/metric"}},
	{pkg: "api/web", tests: []string{"internal/test/browser", "ring", "api"}}, // files only
	{pkg: "api/python", tests: []string{"internal/freeport"}},                 // a Go test that runs those in Python
	{
		pkg: "api/server",
		deps: []string{
			"api/internal/redis", "api/internal/redis/catalog", "api/internal/redis/keyspace", "api/internal/redis/session",
			"api/server/internal/conns", "api/internal/batchwire", "internal/position",
			"internal/feature", "storage",
			"internal/metric", "cluster/worker", "cluster/scrub", "cluster/selfcheck",
			"internal/routine", "internal/budget", "internal/codec", "internal/mixedtls", "ring", "storage/engine", "storage/command", "cluster/watch", "cluster/history",
			"cluster/health", "cluster/monitor", "txn", "cluster", "api/internal/idempotency", "api/internal/mediatype", "api/internal/jsontext", "api", "api/server/http1", "api/web",
		},
		tests: []string{"internal/secret", "internal/testlog", "storage/change", "txn/service", "internal/app/wholenode", "cluster/backup/backupfile"},
	},
	{
		pkg: "api/client/clienttest", // the server over one state machine in memory
		deps: []string{
			"internal/feature", "ring", "storage/engine", "storage/command", "storage/change", "storage", "storage/memdb", "cluster/watch",
			"cluster/history", "cluster/monitor", "txn", "api", "api/server",
		},
		tests: []string{"api/client"},
	},

	{pkg: "internal/test/s3test", deps: []string{"internal/freeport", "internal/testlog"}}, // for tests
	{pkg: "internal/app/archive/target", deps: []string{"storage/datasync"}, tests: []string{"internal/test/s3test"}},
	{
		pkg:  "internal/app/archive", // a client of the cluster
		deps: []string{"internal/routine", "internal/textfile", "internal/position", "ring", "storage/command", "cluster/backup/backupfile", "api", "api/client"},
	},

	{pkg: "internal/app/wholenode", deps: []string{"cluster", "txn/service", "api/server"}},
	{pkg: "cmd/ringkv/demo", deps: []string{"internal/routine", "api", "api/client"}, tests: []string{"api/client/clienttest"}},
	{pkg: "cmd/ringkv/output", deps: []string{"internal/routine"}},
	{pkg: "cmd/ringkv/internal/sysmem"},
	{pkg: "cmd/ringkv/internal/units"},
	{pkg: "cmd/ringkv/process"},
	{pkg: "cmd/ringkv/internal/watchdog", deps: []string{"cmd/ringkv/output", "cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/localcluster", deps: []string{"internal/routine", "internal/freeport", "api", "api/client", "cmd/ringkv/output", "cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/bench", deps: []string{"internal/routine", "ring", "cluster/backup/backupfile", "api", "api/client", "cmd/ringkv/output", "cmd/ringkv/process"}},
	{pkg: "cmd/ringkv/importfile", deps: []string{"api", "api/client", "cmd/ringkv/internal/units"}, tests: []string{"api/client/clienttest"}},
	{
		pkg: "cmd/ringkv",
		deps: []string{
			"internal/routine", "internal/secret", "internal/certfile", "cluster/backup/backupfile", "cluster/offline", "cluster", "internal/app/wholenode", "api", "api/client", "api/server", "cmd/ringkv/demo", "cmd/ringkv/output",
			"cmd/ringkv/internal/watchdog", "cmd/ringkv/localcluster", "cmd/ringkv/bench", "cmd/ringkv/importfile", "internal/textfile",
			"internal/budget", "cmd/ringkv/internal/sysmem", "cmd/ringkv/internal/units", "internal/app/archive", "internal/app/archive/target",
		},
		tests: []string{"api/client/clienttest"},
	},
	{pkg: "internal/test/check/watchcheck", deps: []string{"ring", "api", "api/client"}}, // for tests
	{
		pkg: "internal/test/wholetest",
		tests: []string{
			"internal/secret", "internal/network", "internal/test/memnet", "internal/machine", "ring", "storage/engine", "storage/datasync",
			"storage/raftlog", "storage/raftlog/memfs", "cluster/datadir", "cluster/backup/backupfile", "cluster", "txn/serial", "internal/app/wholenode",
			"api", "api/client", "api/server", "storage/command", "internal/test/check/register", "internal/test/check/sortedmap", "internal/feature", "internal/budget",
			"internal/app/archive", "internal/app/archive/target", "internal/test/check/watchcheck",
		},
	},
	{pkg: "docs/boxoffice", deps: []string{"api/client"}},
	{pkg: "recipes/discovery", deps: []string{"api/client"}},
	{pkg: "cmd/ringkv/internal/memorytest", tests: []string{"api"}},
	{pkg: "recipes/leader", deps: []string{"api/client"}},
	{pkg: "recipes/outbox", deps: []string{"api/client"}},
	{pkg: "recipes/queue", deps: []string{"api/client"}},
	{pkg: "recipes/ratelimit", deps: []string{"api/client"}},
	{pkg: "recipes/rooms", deps: []string{"api/client"}},
	{pkg: "recipes/seats", deps: []string{"api/client"}},
	{pkg: "recipes/sessions", deps: []string{"api/client"}},
	{pkg: "cmd/ringkv/systemtest", tests: []string{"internal/feature", "internal/test/s3test", "internal/position", "internal/test/measure/sizetest", "internal/test/browser", "internal/test/check/register", "internal/freeport", "internal/secret", "internal/testlog", "internal/test/check/watchcheck", "ring", "storage/command", "storage/engine", "storage/layout", "storage/badgerdb", "cluster/datadir", "cluster/backup/backupfile", "api", "api/client", "api/client/clienttest", "cmd/ringkv/bench"}}, // sees a cluster as users do; damages directories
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
	{"github.com/google/btree", []string{"storage/memdb", "api/client"}},
	{"go.etcd.io/raft/v3", replicators},
	{"google.golang.org/protobuf", append([]string{"storage/badgerdb"}, replicators...)}, // Badger's manifest, raft's messages
	{"github.com/hashicorp/memberlist", []string{"cluster/gossip"}},
	{"github.com/klauspost/compress", []string{"cluster/backup/backupfile", "storage/badgerdb"}},
	{"github.com/minio/minio-go/v7", []string{"internal/app/archive/target"}},
	{"filippo.io/age", []string{"internal/app/archive"}},
	{"github.com/labstack/echo/v4", []string{"api/server"}},
	{"github.com/yuin/gopher-lua", []string{"api/internal/redis/script"}},
	{"github.com/prometheus", []string{"api/server"}},
	{"github.com/cespare/xxhash/v2", []string{"ring"}},
	{"github.com/spf13", []string{"cmd/ringkv"}},
	{"github.com/HdrHistogram/hdrhistogram-go", []string{"cmd/ringkv/bench", "cmd/ringkv/demo"}},
	{"github.com/google/uuid", []string{"cluster", "cluster/internal/membership", "cluster/datadir", "cluster/formation", "cluster/gossip"}},
	{"golang.org/x/sync", []string{"internal/app/archive", "internal/test/wholetest", "cluster", "cluster/internal/membership", "cluster/internal/upkeep", "cluster/internal/keys", "cluster/internal/backups", "cluster/monitor", "cluster/gossip", "cluster/transport", "api/client", "cmd/ringkv"}},
	{"golang.org/x/sys", []string{"internal/test/measure/sizetest", "storage/badgerdb", "api/server/internal/conns", "storage/raftlog", "storage/datasync", "cluster", "cmd/ringkv", "cmd/ringkv/internal/sysmem", "cmd/ringkv/internal/watchdog"}},
	{"golang.org/x/text", []string{"cmd/ringkv/importfile"}},
	{"golang.org/x/term", []string{"cmd/ringkv/output", "cmd/ringkv/internal/watchdog"}},
}

// testVendors may be imported by all _test.go files, and by the named packages, which are test support themselves.
var testVendors = []vendor{
	{"pgregory.net/rapid", []string{"storage/enginetest", "cluster/sim"}},
	{"github.com/anishathalye/porcupine", []string{"internal/test/check/register"}},
	{"go.uber.org/goleak", nil},
	{"github.com/chromedp", []string{"internal/test/browser"}},
	{"github.com/cockroachdb/datadriven", nil},
	{"github.com/creack/pty", nil},
	{"github.com/rogpeppe/go-internal", nil},
	{"go.yaml.in/yaml/v3", []string{"cmd/ringkv"}}, // which reads its settings; tests read the OpenAPI document
}
