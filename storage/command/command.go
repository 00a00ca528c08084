// Package command defines the entries of a partition's raft log and the results of applying them: types, limits and encodings.
//
// A node that proposes a command or reads its result needs this package, not the state machine. Rules (R…) and invariants (I…)
// are those of txn/PROTOCOL.md.
package command

import "github.com/ringkv/ringkv/internal/feature"

// Version is the version of a key. A partition numbers its changes; a changed key gets the number of the change. Versions of a
// key grow, also over deletion and re-creation. They are less than 2^53.
type Version uint64

// Millis is a time on the partition clock, in milliseconds. The clock is replicated state: only applied entries advance it. It
// never runs faster than real time and is unrelated to wall clocks.
type Millis uint64

// Kind is the type of a command.
type Kind uint8

// The kinds of commands. The numbers are on disk: append only.
const (
	KindInvalid Kind = 0
	KindPut     Kind = 1
	KindDelete  Kind = 2
	KindExpire  Kind = 3 // at most Limit keys whose expiry time is at or before Clock become absent

	// Commands of the commit protocol, section 2.
	KindPrepare   Kind = 4
	KindSingle    Kind = 5 // prepare and commit in one entry: of the only participant, or since level 3 of the last agent
	KindRefuse    Kind = 6 // of recovery: no attempt may be prepared any more
	KindDecide    Kind = 7
	KindPropose   Kind = 8 // with the zero Ballot: the pre-commit of 3pc
	KindInquire   Kind = 9
	KindCommit    Kind = 10
	KindAbort     Kind = 11
	KindWatermark Kind = 12 // carries only Txn.Watermark
	KindClose     Kind = 13 // of ID.Node's incarnations below ID.Incarnation: they can prepare nothing any more
	KindForget    Kind = 14 // of the same incarnations: their records may be removed
	KindGC        Kind = 15 // removes at most Limit records of finished transactions, past decisions and idempotency keys

	// Commands about leases, which clients call locks.
	KindAcquireLease Kind = 16
	KindCancelLease  Kind = 17 // the client has gone: its request neither waits nor holds the lease
	KindRenewLease   Kind = 18
	KindReleaseLease Kind = 19
	KindExpireLeases Kind = 20 // ends at most Limit leases and waits whose time is at or before Clock; below level 3, the partition clock

	KindPurge Kind = 21 // deletes at most Limit expired keys from the engine

	KindRestore Kind = 22 // a step of restoring a backup

	KindCheck Kind = 23 // changes nothing: every replica hashes its state as of this entry; since level 4

	KindGiveUp Kind = 24 // halts every replica whose state was not rebuilt without the lost keys; since level 8

	KindSuspend Kind = 25 // raises the partition's suspension epoch to Epoch; since level 15

	KindTimeline Kind = 26 // gives the entry's term the ID Timeline, unless it has one; since level 18
)

// Command is one entry of a partition's log.
type Command struct {
	Kind  Kind
	Clock Millis // the partition clock when the leader proposed the command
	// Level is the lowest feature level that understands the command. Each new kind, field or number sets the level that
	// introduces it. Prepare.Level has that of a transaction.
	Level feature.Level

	Key         []byte
	Value       []byte
	ContentType string
	Cond        Condition
	TTL         Millis // put: time to live from Clock; 0 means no expiry
	KeepTTL     bool   // put: keep the expiry time of the key
	Renewal     bool   // put: it has SpaceRenewal, and is applied like any other; since level 8

	Limit uint32 // expire, purge, GC, expire leases

	Txn   *Txn   // commands about transactions, otherwise nil
	Lease *Lease // acquire, cancel, renew, release; otherwise nil

	Restore *Restore // restore, otherwise nil

	// Epoch, of a suspend, orders suspensions and their ends: an odd one suspends, and an even one resumes. 0 only reads the state.
	Epoch uint64
	// Switchover and Successor, of a suspend, are its step in a switchover, and the ID of the cluster that takes over; since level 18.
	Switchover SwitchoverStep
	Successor  string

	Timeline uint32 // timeline: a random ID
}
