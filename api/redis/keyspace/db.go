// Package keyspace executes the commands of the Redis port on the store: blind writes as one transaction, all others optimistically on a
// View. It knows no command and no connection, and checks no rights.
//
// Whatever it returns is strictly serializable: a reply rests on one read, or on versions that a transaction has confirmed. An error has
// changed nothing, unless its code is Unknown.
package keyspace

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

const (
	// Timeout is the time for a command. Clients send a command again if they have no reply after 3 s.
	Timeout = 2400 * time.Millisecond
	// outcomeTime is the part of Timeout in which a transaction that has run out of time finds out that it has aborted.
	outcomeTime = 400 * time.Millisecond
	// attemptTime is the least time with which another attempt begins.
	attemptTime = 2 * outcomeTime

	// MaxKeys limits the keys of a command, a transaction or a script. Each may need a condition and an operation.
	MaxKeys = api.MaxTxnItems / 2
	// MaxBytes limits their arguments, what they write, and the strings in their reply.
	MaxBytes = api.MaxTxnBytes

	// itemMemory is what a condition or an operation of a transaction takes, with its result.
	itemMemory = 512
)

// Cluster is the cluster as the node offers it. Its reads may return keys that are past their deadlines. Its methods take the memory for
// what they read from the claim of ctx. Their errors match the sentinels of package api.
type Cluster interface {
	// Read returns the items of keys as of one moment. An absent key has version 0.
	Read(ctx context.Context, keys [][]byte) ([]txn.Item, error)
	// Peek is Read with a moment of its own for each partition. The items have LastRemoval.
	Peek(ctx context.Context, keys [][]byte) ([]txn.Item, error)
	// ReadStale returns items that may be outdated, or nil if it fails.
	ReadStale(ctx context.Context, keys [][]byte) []txn.Item
	// Reserve has the leaders delay other writers of distinct keys until release is called, or for a limited time. The items may be
	// outdated. They are nil if nothing was reserved.
	Reserve(ctx context.Context, keys [][]byte) (items []txn.Item, release func())
	// Partition returns the partition of a key, or any while the node does not know it.
	Partition(key []byte) ring.PartitionID
	// DisksFull reports whether full disks keep a partition from taking any write.
	DisksFull(p ring.PartitionID) bool
	// LongestRoundTrip returns the longest round trip to another node.
	LongestRoundTrip() time.Duration
	// Transact runs a transaction.
	Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error)
	// List returns up to limit keys with a prefix, from start on, and where the others begin; nil if there are none.
	List(ctx context.Context, prefix, start []byte, limit int) (keys []Listed, next []byte, err error)
	// Count returns the number of keys with a prefix, except those with some longer prefixes. It returns api.ErrUpgradePending while the
	// nodes cannot count.
	Count(ctx context.Context, prefix []byte, except [][]byte) (int64, error)
	// CheckKey returns an error if a key is empty or too long, and CheckValue if a value of n bytes is too large.
	CheckKey(key []byte) error
	CheckValue(n int) error
	// WriteMemory returns the memory that a write of n bytes needs.
	WriteMemory(n int64) int64
}

// Store is a Cluster whose keys expire on time (expiry.go).
type Store interface {
	Cluster
	// ReadEach is Peek that lets keys expire.
	ReadEach(ctx context.Context, keys [][]byte) ([]txn.Item, error)
	// Expire lets those of some keys expire that are past a deadline of this port, and returns the keys that it has found absent. Read,
	// ReadEach and List do that by themselves, and so does Transact for the keys that it may write without comparing their versions.
	Expire(ctx context.Context, keys [][]byte) (absent map[string]bool)
}

// itemRead is one of the linearizable reads of a Store.
type itemRead func(ctx context.Context, keys [][]byte) ([]txn.Item, error)

// DB is the key space of one node. It is safe for concurrent use. The contexts of its methods must have a deadline.
type DB struct {
	store       Store
	queues      keyQueues
	hot         *hotKeys
	explored    *hotKeys // counts as writers the tasks that read a key and may change it
	bottlenecks *hotKeys // see findBottlenecks and hotKeys.noteWait
}

// New returns the DB of a store.
func New(store Store) *DB {
	return &DB{
		store: store, queues: keyQueues{byKey: make(map[string]*keyQueue)},
		hot: newHotKeys(crowd), explored: newHotKeys(exploringCrowd), bottlenecks: newHotKeys(crowd),
	}
}

// CheckKey returns an *Error if a key is empty or too long.
func (db *DB) CheckKey(key []byte) error { return ErrorOf(db.store.CheckKey(key), false) }

// transact runs r, whose keys and values have so many bytes, in the time that ctx has left.
func (db *DB) transact(ctx context.Context, r *txn.Request, bytes int) (*txn.Outcome, error) {
	memory := db.store.WriteMemory(int64(bytes)) + int64(len(r.If)+len(r.Then))*itemMemory
	if err := budget.Of(ctx).WaitForBody(ctx, memory, 0); err != nil {
		return nil, ErrorOf(err, false)
	}
	if r.Timeout = timeLeft(ctx) - outcomeTime; r.Timeout <= 0 {
		return nil, errNoTime
	}
	out, err := db.store.Transact(ctx, r)
	if out != nil && out.Attempts > 1 {
		metRival(ctx)
	}
	return out, ErrorOf(err, len(r.Then) > 0)
}

// versions returns the versions of keys as of one moment, 0 for an absent one. It moves no values, but takes locks and a log entry.
func (db *DB) versions(ctx context.Context, keys [][]byte) ([]command.Version, error) {
	r, size := new(txn.Request), 0
	for _, key := range keys {
		r.Then = append(r.Then, command.TxnOp{Kind: command.OpStat, Key: key})
		size += len(key)
	}
	out, err := db.transact(ctx, r, size)
	if err != nil {
		if IsUnknown(err) { // it writes nothing either way
			err = errNoTime
		}
		return nil, err
	}
	versions := make([]command.Version, len(keys))
	for i := range out.Results {
		if out.Results[i].Exists {
			versions[i] = out.Results[i].Version
		}
	}
	return versions, nil
}

// AwaitMemory is budget.Claim.WaitWithin for memory that a client can ask for again and again. A pool would grant any amount to a claim
// that has it alone. Errors: budget.ErrExhausted, budget.ErrTooLarge.
func AwaitMemory(ctx context.Context, n int64, timeout time.Duration) error {
	claim := budget.Of(ctx)
	if n > claim.Limit()-claim.Bytes() {
		return budget.ErrTooLarge
	}
	return claim.WaitWithin(ctx, n, timeout)
}

// metRival notes for admission and the slow log that the commands of ctx have met other writers. Waits in queues and for locks note that
// by themselves.
func metRival(ctx context.Context) { traffic.Of(ctx).Waited(traffic.Lock) }

// HasTime reports whether ctx has the time for another attempt.
func HasTime(ctx context.Context) bool { return timeLeft(ctx) >= attemptTime }

func timeLeft(ctx context.Context) time.Duration {
	deadline, _ := ctx.Deadline()
	return time.Until(deadline)
}
