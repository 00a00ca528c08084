package serve

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/feature"
)

// The default addresses of a node.
const (
	DefaultHTTP   = "127.0.0.1:8080"
	defaultPeer   = "127.0.0.1:7947"
	defaultGossip = "127.0.0.1:7946"
)

// Config is the configuration of a node. The flags of the fields describe their units and defaults.
type Config struct {
	Name          string
	DataDir       string
	HTTP          string   // host:port to listen on for clients
	Peer          string   // host:port to listen on for nodes
	Gossip        string   // host:port to listen on for gossip, TCP and UDP
	Advertise     string   // host under which other nodes reach this one; empty: the hosts of the three addresses above
	Join          []string // gossip addresses of members, host:port
	Expect        int      // number of nodes that form a new cluster together; 0: the node does not wait for others
	ForceReplace  string   // UUID of a dead member that this node replaces even if partitions need it
	Migrate       bool     // convert a data directory below feature.Oldest
	Partitions    int
	Replicas      int
	Zone          string
	Weight        int
	MaxValueBytes int
	DeadAfter     time.Duration
	MinFreeBytes  int64
	RaftLogBytes  int64
	MemoryBytes   int64 // 0: see settleMemory

	CopyBytesPerSecond int64

	ScrubInterval time.Duration
	LogLevel      string // debug, info, warn, error
	LogFormat     string // text, json

	DefaultPartitions, DefaultReplicas bool // the setting was not given

	secretConfig
	httpsConfig
	redisConfig

	Build    cli.BuildVersion  // of this program
	Settings map[string]string // all flags with their values, for bug reports
	Tail     *logTail          // the end of the log, for bug reports

	Stderr     io.Writer     // where the log goes; never blocks
	LogDropped func() uint64 // returns the number of dropped log lines; nil if none can be dropped
}

// Flags declares c's flags, with their defaults, on fs.
func (c *Config) Flags(fs *pflag.FlagSet) {
	fs.StringVar(&c.Name, "name", hostname(), "name of the node, unique in the cluster; if not given, a member uses the name stored in its data directory")
	fs.StringVar(&c.DataDir, "data-dir", "ringkv-data", "data directory")
	fs.StringVar(&c.HTTP, "http", DefaultHTTP, "host:port to listen on for clients")
	fs.StringVar(&c.Peer, "peer", defaultPeer, "host:port to listen on for other nodes")
	fs.StringVar(&c.Gossip, "gossip", defaultGossip, "host:port to listen on for gossip, TCP and UDP")
	fs.StringVar(&c.Advertise, "advertise", "", "host name or IP under which others reach this node (default: the hosts it listens on)")
	fs.StringSliceVar(&c.Join, "join", nil, "gossip host:port of a cluster member to join; repeatable")
	fs.IntVar(&c.Expect, "expect", 0, "number of nodes that form a new cluster together, if there is none to join; --join must name all of them, in the same way on each node")
	fs.StringVar(&c.ForceReplace, "force-replace", "", "UUID of the dead member with this name, from the log: with an empty data directory, replace it even if partitions lose their majority permanently")
	fs.BoolVar(&c.Migrate, "migrate", false, "convert the data directory of a release before "+feature.OldestRelease+", which cannot be undone; the node waits until no member with an older build runs")
	fs.IntVar(&c.Partitions, "partitions", 64, "number of partitions, a power of two up to 4096; only a switchover changes it")
	fs.IntVar(&c.Replicas, "replicas", 3, "number of replicas of each partition of a new cluster; ringkv replicas changes it later")
	fs.StringVar(&c.Zone, "zone", "", "failure zone; the replicas of a partition are placed in different zones")
	fs.IntVar(&c.Weight, "weight", 1, "share of the data, relative to the weights of the other nodes; 1 to 1000")
	fs.IntVar(&c.MaxValueBytes, "max-value-bytes", api.DefaultMaxValueBytes, "maximum size of a value, up to 1MiB")
	fs.DurationVar(&c.DeadAfter, "dead-after", 5*time.Minute, "replace the replicas of a node that has been unreachable for this long")
	fs.Int64Var(&c.MemoryBytes, "memory-bytes", 0, "memory of the node, such as 2GiB; at least 512MiB (default: the limit of its cgroup, else half of the machine's memory)")
	fs.Int64Var(&c.MinFreeBytes, "min-free-bytes", 512<<20, "free disk space to keep; below half of it the node rejects puts, and below a quarter it rejects all writes")
	fs.Int64Var(&c.RaftLogBytes, "raft-log-bytes", 256<<20, "disk space for the raft logs of all partitions; they can exceed it temporarily while replicas receive snapshots or are unreachable")
	fs.Int64Var(&c.CopyBytesPerSecond, "copy-bytes-per-second", 32<<20, "rate limit for receiving raft snapshots from other nodes, at least 1MiB")
	fs.DurationVar(&c.ScrubInterval, "scrub-interval", 24*time.Hour, "interval for verifying and repairing disk data; 0: never")
	fs.StringVar(&c.LogLevel, "log-level", "info", "log level: debug, info, warn or error")
	fs.StringVar(&c.LogFormat, "log-format", "text", "log format: text or json")
	c.secretConfig.flags(fs)
	c.httpsConfig.flags(fs)
	c.redisConfig.flags(fs)
}

// FlagNames returns the names of the flags of serve. Each has an environment variable.
func FlagNames() []string {
	names := []string{configFlag}
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	(&Config{}).Flags(fs)
	fs.VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	return names
}

func hostname() string {
	name, err := os.Hostname()
	if err != nil {
		return "node"
	}
	return name
}

func (c *Config) logsJSON() bool { return strings.EqualFold(c.LogFormat, "json") }

// logger returns a logger that writes to w with the configured level and format. Invalid ones count as the defaults.
func (c *Config) logger(w io.Writer) *slog.Logger {
	opts := &slog.HandlerOptions{Level: logLevels[strings.ToLower(c.LogLevel)]}
	if c.logsJSON() {
		return slog.New(slog.NewJSONHandler(w, opts))
	}
	return slog.New(slog.NewTextHandler(w, opts))
}

// droppedLines returns a log line that reports how many lines were dropped.
func (c *Config) droppedLines(lines uint64) []byte {
	var b bytes.Buffer
	c.logger(&b).Warn("log lines were dropped here, because standard error was not read in time", "lines", lines)
	return b.Bytes()
}

// logLevels has the values of --log-level, in lower case.
var logLevels = map[string]slog.Level{"debug": slog.LevelDebug, "info": slog.LevelInfo, "warn": slog.LevelWarn, "error": slog.LevelError}
