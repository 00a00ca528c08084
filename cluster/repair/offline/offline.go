// Package offline reads the data directories of stopped nodes. Salvage makes a backup from them if a majority of a partition's
// replicas is lost for good. Check verifies one directory. Both work on a copy and never write to the directory itself.
//
// # Which writes a salvaged backup has
//
// Of each partition, Salvage takes the replica that raft would elect: the one with the highest term and index in its log. If one
// replica knows a higher commit index, only replicas with that entry are considered. Then it applies the whole log, also entries that
// the node did not know to be committed. An acknowledged write is on a majority, but a follower learns that only from a later
// message. So a write whose client got an answer may be at the end of the log of any survivor, and must not be lost. The price: a
// write whose client got no answer, or "unknown", may be there as well. That outcome was possible before, too.
//
// With five replicas or more, two survivors can contradict each other in entries that neither knows to be committed. Then the higher
// term counts, as in an election, although a lost majority may have acknowledged the others.
//
// The result is not of one moment: the nodes may have stopped at different times, or have received different parts of the last
// entries.
//
// # Damaged replicas
//
// Damage decides only which state the newest log is applied to. A whole replica is taken if that log continues it. Otherwise the damaged
// one that has applied the most is patched (patch.go). Its lost ranges get, in this order:
//
//  1. the records of a replica that has applied the same entries, or can be brought there. That is exact.
//  2. an entry of a damaged table in which the checksum corrects one bit. The report names it.
//  3. for each key, the highest version in the remains of the range, the damaged tables and the other replicas.
//  4. the last put or delete without a condition that the log has (redo.go).
//
// The ranges that need steps 3 and 4 stay in doubt, and are reported. Access tokens in them are left out, and so is a long value whose
// chunks may be of different writes. Then the state machine applies the rest of the log. If it cannot, step 4 does.
// An append computes its entry from other keys, so the report also names the journals whose appends have read a key in doubt (journals.go).
//
// # Field indexes
//
// Check compares the entries with the values of their records. Salvage discards the entries in its copy, and saves only the definitions.
//
// # Transactions
//
// The votes and decisions in the replicas settle the transactions in doubt, by the rules of the commit protocol:
//
//	committed in one participant         it commits in the others that have its vote
//	a participant has refused            left out: no client was told that it committed
//	a participant's vote is not there    left out, and reported: it may have voted yes or no
//	all have voted yes                   it commits, unless the replicas show that it was never decided (2pc, 3pc)
//
// Also reported are committed transactions of which a participant's replica is too old to have its part. The logs tell that, as far as
// they go back.
package offline

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// ErrInUse is returned for the directory of a running node.
var ErrInUse = errors.New("a running node uses this directory: stop it first")

// DamageError says which file of a directory is damaged.
type DamageError struct {
	File   string
	Offset int64 // 0 if the whole file is concerned
	Reason string
}

func (e *DamageError) Error() string {
	if e.Offset == 0 {
		return fmt.Sprintf("%s is damaged: %s", e.File, e.Reason)
	}
	return fmt.Sprintf("%s is damaged at offset %d: %s", e.File, e.Offset, e.Reason)
}

// damageOf returns the damage that err reports, nil if it reports something else. The errors of both packages name a file of the
// copy, and recommend to empty the directory, which may be the last one.
func damageOf(err error, copied, dir string) *DamageError {
	if table, ok := errors.AsType[*badgerdb.CorruptError](err); ok {
		reason := table.Reason
		if table.Err != nil {
			reason += ": " + table.Err.Error()
		}
		return &DamageError{strings.Replace(table.Path, copied, dir, 1), table.Offset, reason}
	}
	if log, ok := errors.AsType[*raftlog.CorruptError](err); ok {
		return &DamageError{strings.Replace(log.File, copied, dir, 1), log.Offset, log.Reason}
	}
	return nil
}
