package cluster

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"time"

	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Config is the configuration of a Node. Zero means the default.
type Config struct {
	Name    string // 1 to MaxNameBytes bytes, unique in the cluster. Required.
	DataDir string // created if missing. Required.

	HTTP   string // host:port of this node's API as others reach it. Required.
	Peer   string // host:port to listen on for other nodes. Required.
	Gossip string // host:port to listen on for gossip, UDP and TCP. Required.
	// Advertise is the host under which others reach Peer and Gossip. Default: the hosts of those.
	Advertise string
	// Join are gossip addresses of any members. Empty: an empty data directory forms a cluster of one node, unless Expect
	// is set.
	Join []string
	// Expect is how many nodes form a new cluster together, if they find none to join. Then Join must name all nodes, and be the
	// same on each; Expect must be more than half of them. 0: this node forms no cluster with others.
	Expect int
	// ForceReplace is the UUID of a dead member with this node's name. If the data directory is empty, this node replaces that member
	// even if partitions lose their majority for good. Default: the node waits while a partition needs that member.
	ForceReplace string

	// PeerTLS returns the TLS configuration of the next connection to or from another node. Default: no TLS.
	PeerTLS func() (*tls.Config, error)
	// GossipKeys are those of gossip.Config. Default: no encryption.
	GossipKeys [][]byte
	// Security describes to operators how this node is secured, in a few words. Other nodes show it as Member.Security. Optional.
	Security func() string
	// AcceptPlain and SendPlain are for the time in which a cluster turns both on or off: also accept other nodes without them, and
	// send without them.
	AcceptPlain, SendPlain bool

	Partitions int    // of a new cluster: a power of two, 1 to MaxPartitions. Default 64.
	Replicas   int    // of a new cluster: of each partition, if there are enough nodes; 1 to membership.MaxReplicas. Default 3.
	Zone       string // nodes of one zone fail together
	Weight     uint32 // share of the data in proportion to others. Default 1.

	// DeadAfter is for how long a node must be gone before its replicas are placed elsewhere. Default 5 min.
	DeadAfter time.Duration
	// MinFreeBytes is the disk space that should stay free (see upkeep.DiskGuard). With less, this node transfers its leaderships, and
	// puts are refused if too few replicas have space; with less than half it takes no puts, with less than a quarter only reads.
	// The engine needs that quarter for itself. Default 512 MiB.
	MinFreeBytes int64

	// RaftLogBytes is the approximate size of the raft log of all partitions. Entries that are kept for snapshot receivers and
	// absent members are added to it. At least MinRaftLogBytes. Default 256 MiB.
	RaftLogBytes int64

	// CopyBytesPerSecond is how fast this node receives replicas from others, all together. At least MinCopyRate. Default 32 MiB.
	CopyBytesPerSecond int64

	// ScrubInterval is the approximate time between two passes that verify everything on disk. Default 24 h; negative: never.
	ScrubInterval time.Duration

	// MemoryBytes is the memory of the whole node, of which requests and queues get shares. Less than 512 MiB counts as that. Default
	// 4 GiB. The node does not set the limit of Go's garbage collector.
	MemoryBytes int64

	MaxWatchers int // of this node. Default 10,000.

	// CertificateExpiry returns when the certificate of the node's API expires. Default: it does not.
	CertificateExpiry func() time.Time
	// CPUThrottled returns the total length of the periods in which the CPU quota of the process has run out. The node calls it every
	// 10 s. Default: there is no quota.
	CPUThrottled func() time.Duration

	// Version names this build to operators. Default: "unknown".
	Version string
	// UpgradeWait is the time between the last member's start with a new build and the rise of the cluster's feature level. Until
	// then members can return to the build before. Default 1 h.
	UpgradeWait time.Duration

	Tick           time.Duration // of the raft groups. Default 100 ms.
	ElectionTicks  int           // without a leader before an election, up to twice that. Default 15.
	HeartbeatTicks int           // between a leader's heartbeats. Default 5.

	// OnStuck reports a transaction that has been in doubt for too long in a partition that this node leads. It is called about
	// twice a second while that lasts. Optional; must not block.
	OnStuck func(p ring.PartitionID, t command.InDoubtTxn)
	// OnTxn answers AskTxn of another node, or of this one. Errors that are not of this package travel as text. Optional.
	OnTxn func(ctx context.Context, from ring.NodeID, body []byte) ([]byte, error)

	Logger *slog.Logger // Default: nothing is logged.

	// Only tests set the fields below.

	// Network opens all sockets of the node. Default: those of the operating system.
	Network network.Sockets
	// LogFS holds the raft log. Default: the file system of the operating system.
	LogFS raftlog.FS
	// FreeBytes measures the disk for the node, and MergeFreeBytes for the merges of its engine. Default: disk.FreeBytes.
	FreeBytes, MergeFreeBytes func(dir string) (int64, error)
	// Abandon gets what the node leaves open after a fault of its disk. Default: the end of the process releases it.
	Abandon func(io.Closer)
	// FoundingLevel is the feature level at which nodes with Expect begin their cluster, as those of an earlier build would.
	FoundingLevel feature.Level
	// NoArbiter keeps transactions from taking turns, as if a node were far away.
	NoArbiter bool
	// Cores is the number of cores by which admission bounds the work. It may be a fraction. Default: admission.Cores estimates it.
	Cores float64
	// ChangeLogBytes is the size of the change log. Default: that of package changelog.
	ChangeLogBytes int64
	// Thresholds, OnEngine and OnMergeSlice are badgerdb.Config.Thresholds, OnEvent and OnMergeSlice.
	Thresholds   badgerdb.Thresholds
	OnEngine     func(badgerdb.Event)
	OnMergeSlice func()

	given struct{ partitions, replicas int } // before the defaults; a node warns if its cluster has others

	// dial connects to other nodes. Default: that of package transport. Tests inject faults here.
	dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// lookupHost resolves the names in peer addresses for the check of addresses. Default: that of net.DefaultResolver.
	lookupHost membership.LookupHost
	// checkBytes is badgerdb.Config.CheckBytes. Default: checkedAtStart.
	checkBytes int64
	// stallTimeout is transport.Config.StallTimeout. Default 30 s.
	stallTimeout time.Duration
	// readEngine wraps the engine for readers of keys. Tests let something happen just before a view opens. Default: no wrapper.
	readEngine func(executor.Engine) executor.Engine
}

// formsAlone reports whether a node with an empty data directory forms a cluster of one.
func (c Config) formsAlone() bool { return len(c.Join) == 0 && c.Expect == 0 }

func (c Config) withDefaults() Config {
	c.given.partitions, c.given.replicas = c.Partitions, c.Replicas
	c.Partitions = cmp.Or(c.Partitions, 64)
	c.Replicas = cmp.Or(c.Replicas, 3)
	c.Weight = cmp.Or(c.Weight, 1)
	c.DeadAfter = cmp.Or(c.DeadAfter, 5*time.Minute)
	c.MinFreeBytes = cmp.Or(c.MinFreeBytes, 512<<20)
	c.RaftLogBytes = cmp.Or(c.RaftLogBytes, 256<<20)
	c.CopyBytesPerSecond = cmp.Or(c.CopyBytesPerSecond, 32<<20)
	c.ScrubInterval = cmp.Or(c.ScrubInterval, 24*time.Hour)
	c.Version = cmp.Or(c.Version, "unknown")
	c.UpgradeWait = cmp.Or(c.UpgradeWait, time.Hour)
	c.Tick = cmp.Or(c.Tick, 100*time.Millisecond)
	c.ElectionTicks = cmp.Or(c.ElectionTicks, 15)
	c.HeartbeatTicks = cmp.Or(c.HeartbeatTicks, 5)
	c.stallTimeout = cmp.Or(c.stallTimeout, 30*time.Second)
	c.checkBytes = cmp.Or(c.checkBytes, c.Thresholds.CheckBytes, checkedAtStart)
	if c.LogFS == nil {
		c.LogFS = raftlog.OS()
	}
	if c.Abandon == nil {
		c.Abandon = func(io.Closer) {}
	}
	if c.dial == nil && c.Network != nil {
		c.dial = network.Dialer(c.Network, net.Dialer{})
	}
	if c.lookupHost == nil {
		c.lookupHost = net.DefaultResolver.LookupHost
	}
	if c.readEngine == nil {
		c.readEngine = func(e executor.Engine) executor.Engine { return e }
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	return c
}

// MaxPartitions is the largest number of partitions of a cluster. Each raft group has a cost also while it is idle, and the cursor
// of a watch, which has a position in each partition, must fit an HTTP header.
const MaxPartitions = 4096

// MinCopyRate is the smallest Config.CopyBytesPerSecond: a slower copy of a large partition might never catch up with its writes.
const MinCopyRate = 1 << 20

// MinRaftLogBytes is the smallest budget of the raft log.
const MinRaftLogBytes = 32 << 20

// minLogSegment has room for two values of 1 MiB with their keys and headers. A file of exactly 2 MiB would hold only one, so such values
// would take twice their size on the disk. The checkpoint at the start of each segment takes 256 KiB with MaxPartitions.
const minLogSegment = 2<<20 + 384<<10

// logSegment is the size of the raft log's files. They are deleted as a whole, so they are small compared with the log.
func (c Config) logSegment() int64 { return min(max(c.RaftLogBytes/16, minLogSegment), 16<<20) }

// MaxNameBytes is the length of a node's longest name.
const MaxNameBytes = 64

// validate checks a Config that has its defaults.
func (c Config) validate() error {
	switch {
	case c.Name == "" || len(c.Name) > MaxNameBytes:
		return fmt.Errorf("node name of %d bytes, must be 1 to %d", len(c.Name), MaxNameBytes)
	case c.DataDir == "":
		return errors.New("no data directory")
	case c.Partitions > MaxPartitions:
		return fmt.Errorf("%d partitions, at most %d", c.Partitions, MaxPartitions)
	case c.RaftLogBytes < MinRaftLogBytes:
		return fmt.Errorf("%d bytes for the raft log, must be %d or more", c.RaftLogBytes, MinRaftLogBytes)
	case c.CopyBytesPerSecond < MinCopyRate:
		return fmt.Errorf("%d bytes a second for raft snapshots, must be %d or more", c.CopyBytesPerSecond, MinCopyRate)
	case c.HeartbeatTicks >= c.ElectionTicks:
		return errors.New("heartbeats must be more frequent than elections")
	}
	if err := membership.CheckReplicas(c.Replicas); err != nil {
		return err
	}
	if _, err := ring.New(c.Partitions); err != nil {
		return err
	}
	for _, a := range []string{c.HTTP, c.Peer, c.Gossip} {
		if _, _, err := net.SplitHostPort(a); err != nil {
			return fmt.Errorf("address %q: %w", a, err)
		}
	}
	return formation.CheckExpect(c.Expect, c.Join, c.reachable(c.Gossip))
}

// reachable is the address under which others reach a listener on addr.
func (c Config) reachable(addr string) string {
	_, port, err := net.SplitHostPort(addr)
	if err != nil || c.Advertise == "" {
		return addr
	}
	return net.JoinHostPort(c.Advertise, port)
}

// reachableHTTP is HTTP with the advertised host where the API is bound to all addresses.
func (c Config) reachableHTTP() string {
	host, _, err := net.SplitHostPort(c.HTTP)
	if err == nil && (host == "" || net.ParseIP(host).IsUnspecified()) {
		return c.reachable(c.HTTP)
	}
	return c.HTTP
}
