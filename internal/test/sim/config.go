package sim

import (
	"io"
	mathrand "math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/raftlog"
	"github.com/ringkv/ringkv/txn"
)

// Config configures one run. Fields that are zero get their defaults; Seed is required.
type Config struct {
	Seed           uint64
	Replicas       int              // of each group; default 1 to 5, from the seed
	Nodes          int              // maximum number of members at a time, at least 3; default max(3, Replicas) plus 0 to 2, from the seed
	Zones          int              // 1: nodes have no zone; default 1 to 3, from the seed
	MaxFsyncTime   time.Duration    // of a raft log on a healthy disk; default 0, 2 or 20 ms, from the seed. Negative: 0
	Partitions     int              // a power of two; default 2, 4 or 8, from the seed
	Clients        int              // clients that read and write single keys; default 5
	Keys           int              // that these clients use; default 6
	TxnClients     int              // clients that run transactions; default 8. Negative: none, and no transaction service runs
	Protocol       command.Protocol // of all transactions; default a mix of all protocols
	LockClients    int              // clients that take locks and write the guarded keys; default none. They require TxnClients
	Ranges         bool             // most clients use ranges, and Clients and TxnClients default to 1. It requires TxnClients
	Journals       bool             // as Ranges, but most clients make transfers that append to journals
	TTLs           bool             // some puts of plain clients have a TTL
	FaultTime      time.Duration    // virtual time with faults; default 12 s
	SettleTime     time.Duration    // virtual time within which the cluster must settle after the faults; default 120 s
	FaultInterval  time.Duration    // approximate time between two faults; default 100 to 900 ms, from the seed
	NoBackups      bool             // otherwise backups are taken beside the transactions
	Restore        bool             // a backup is restored before the clients start
	Standby        bool             // with Restore: the cluster is a standby instead, which takes some steps and is promoted
	Suspensions    bool             // an operator suspends and resumes the cluster, again and again
	AlterReplicas  bool             // values change in single replicas; checks must find and replace them
	ChangeReplicas bool             // the number of replicas changes
	NoMemtables    bool             // nodes write to their disks directly, without package writeback
	Bugs           Bugs
	Log            io.Writer // receives a line for every traced event; default none
}

// Bugs breaks the code under test on purpose, to show that the checks find such bugs. The zero value breaks nothing.
type Bugs struct {
	// FS wraps the file system below a node's raft log.
	FS func(raftlog.FS) raftlog.FS
	// Engine wraps the engine that the worker uses, Disk the engine below the memtables.
	Engine, Disk func(engine.Engine) engine.Engine
	// Restart damages the disk of a node before it restarts.
	Restart func(*Disk) error
	// Command changes a command before a leader's worker gets it.
	Command func(rng *mathrand.Rand, data []byte) []byte
	// Snapshot changes a snapshot in transit.
	Snapshot func(rng *mathrand.Rand, data []byte) []byte
	// ReadExpired lets reads return keys that have expired but are not purged yet.
	ReadExpired bool
	// SkipReadIndex lets a node that believes to lead serve reads without a confirmation by its group.
	SkipReadIndex bool
	// AssumeFollowing lets a follower serve reads without a question to the leader. ReadBehind lets it serve them before it has applied
	// the leader's index, FollowerIgnoresLocks although a transaction holds the key.
	AssumeFollowing, ReadBehind, FollowerIgnoresLocks bool
	// OpenTxn changes what a node knows about a transaction before it recovers it.
	OpenTxn func(*command.InDoubtTxn)
	// TxnAnswer changes a coordinator's answer to its client.
	TxnAnswer func(*txn.Response) *txn.Response
	// Grace replaces the time that a coordinator waits after its deadline before it answers "unknown".
	Grace time.Duration
	// Send changes commands that coordinators, recoveries and sweeps send to groups.
	Send func(rng *mathrand.Rand, s *txn.Command) SendChange
	// IgnoreLocks lets reads ignore exclusive locks, IgnoreLocksOnRecheck only the second read of read-only transactions. SkipRecheck
	// omits that second read. TrustUnsealedNo and TrustAbsence let a status query report "aborted" too early.
	IgnoreLocks, IgnoreLocksOnRecheck, SkipRecheck, TrustUnsealedNo, TrustAbsence bool
	// EarlyWatermark advances a coordinator's watermark when the client has its answer, not when all groups have acknowledged.
	EarlyWatermark bool
	// Token changes the fencing token that a client receives.
	Token func(command.Version) command.Version
	// OneRoundBackup opens each node's view of a backup as soon as that node holds its proposals, without waiting for the others.
	OneRoundBackup bool
	// Clock replaces the monotonic clock of a node.
	Clock func(node int, now time.Duration) time.Duration
	// SkipLockCondition writes guarded keys without the condition that the lock is held. NoAcquireRetry never repeats an acquire.
	// DropWaiters makes new leaders forget the queues of locks.
	SkipLockCondition, NoAcquireRetry, DropWaiters bool
	// RetryUnknownWrites repeats writes of unknown outcome, as a careless client might.
	RetryUnknownWrites bool
}

// SendChange says how Bugs.Send changes a command. The zero value changes nothing.
type SendChange struct {
	Reply *command.TxnReply // if not nil, this reply is used and the command is not sent
	Then  *txn.Command      // sent after the reply
	Delay time.Duration
}
