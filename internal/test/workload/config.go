package workload

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
)

// Parts is a set of the kinds of clients. DESIGN.md says what each checks.
type Parts uint

// The parts of a workload.
const (
	Registers Parts = 1 << iota
	Lists
	Bank
	OldKeys
	Receipts
	Locks
	Ranges
	Redis // needs Registers and Bank, whose keys it uses
	Watches
	Copies
	Sale // sends requests only after Workload.Rush
	Journals
	Archiver
	Queries // creates and drops indexes, so some of its requests fail in any cluster
	Totals  // uses indexes only beside Queries. Its totals fail below their level

	// All are the parts that a strict run can have: all but Queries and Totals.
	All = Queries - 1
)

// Config tells a workload how to reach its cluster, and how hard to load it.
type Config struct {
	*Trace
	Seed  uint64
	Parts Parts         // default: All
	Level feature.Level // of the cluster. Parts that need a higher one wait for Workload.Raise

	// Connect returns a client of all nodes, in an order that it draws from rng. The caller closes it after the run. The IDs up to
	// Clients send requests, and the next two mostly read streams.
	Connect func(id int, direct bool, rng *rand.Rand) *client.Client
	// DialRedis connects to the Redis port of some node. Without it the part Redis does not run.
	DialRedis     func(ctx context.Context, rng *rand.Rand) (net.Conn, error)
	RedisPassword string
	// ArchiveDir is the target of the part Archiver, which does not run without it.
	ArchiveDir    string
	ArchiveMaxLag time.Duration // default: that of "ringkv archive run"
	// Await repeats check until it returns nil, or until a healthy cluster must have passed it. It returns the last error.
	Await func(check func() error) error
	// MayDropChanges reports whether a watch that has begun at a time of the trace may find its cursor too old. Default: always.
	MayDropChanges func(began time.Duration) bool
	// KeepsChanges reports whether the cluster must still have all changes that the archive lacks. Default: never.
	KeepsChanges func() bool

	Clients      int           // default: DefaultClients
	Pause        time.Duration // mean, between two steps of a client; 0 for none
	Latency      time.Duration // of a message. With Fsync it scales the short timeouts, so that these end during requests
	Fsync        time.Duration
	LargestValue int // in bytes; default and minimum 64
	Keys         int // number of registers in use at a time; default 3
	Accounts     int // of the bank; default and minimum 6

	// Strict makes every error of a request a failure of the run, except for a false condition. No request gets a short timeout.
	Strict bool
	// RealTime says that the clients' timers may fire late, as they do outside testing/synctest.
	RealTime bool
}

// DefaultClients is also the most clients that meet at the lock or in a range: more would make those histories too hard to decide.
const DefaultClients = 6

func (c Config) withDefaults() Config {
	c.Parts = cmp.Or(c.Parts, All)
	if c.DialRedis == nil {
		c.Parts &^= Redis
	}
	if c.ArchiveDir == "" {
		c.Parts &^= Archiver
	}
	if c.MayDropChanges == nil {
		c.MayDropChanges = func(time.Duration) bool { return true }
	}
	if c.KeepsChanges == nil {
		c.KeepsChanges = func() bool { return false }
	}
	c.Clients = cmp.Or(c.Clients, DefaultClients)
	c.LargestValue = max(c.LargestValue, 64)
	c.Keys = cmp.Or(c.Keys, 3)
	c.Accounts = max(c.Accounts, hotAccounts)
	return c
}
