package worker

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// groupCommit delays the fsync of a pass so that one fsync covers the prepares of a transaction in several groups. They come
// from several leaders, about 0.1 ms apart. Without the delay the second would wait for the fsync of the first, and the
// transaction would take as long as two fsyncs.
//
// A pass only waits if all its entries are prepares of one transaction, or commits. The wait ends after Config.GroupCommitDelay
// or when anything else arrives. An acknowledgement ends it too, since it shows that another node's disk was faster.
type groupCommit struct {
	delay        time.Duration      // Config.GroupCommitDelay
	until        time.Duration      // end of the wait
	participants []ring.PartitionID // reused memory
}

// waits reports whether a pass should wait. isNew is set for one that has not waited yet.
func (c *groupCommit) waits(pass []groupReady, groups map[ring.PartitionID]*group, isNew bool, now time.Duration) bool {
	if c.delay == 0 || !c.expectsPrepares(pass, groups) {
		return false
	}
	if isNew {
		c.until = now + c.delay
	}
	return now < c.until
}

// expectsPrepares reports whether the pass has nothing but prepares of one transaction and commits, and this node expects more
// prepares of the transaction.
func (c *groupCommit) expectsPrepares(pass []groupReady, groups map[ring.PartitionID]*group) bool {
	var txn command.TxnID
	for i := range pass {
		r := &pass[i]
		if r.rd.MustSync && len(r.rd.Entries) == 0 || r.g.rep.Leading() && len(r.rd.Committed) > 0 {
			return false // a candidate waits for a vote, or a client for an answer
		}
		for _, e := range r.rd.Entries {
			if command.IsCommit(e.GetData()) {
				continue // no client waits for it
			}
			id, participants, ok := command.PrepareParticipants(e.GetData(), c.participants[:0])
			if !ok || !txn.IsZero() && id != txn {
				return false
			}
			txn, c.participants = id, participants
		}
	}
	return !txn.IsZero() && slices.ContainsFunc(c.participants, func(p ring.PartitionID) bool {
		g := groups[p]
		return g != nil && g.install == nil && !g.inPass && !endsWith(g.rep, txn)
	})
}

// endsWith reports whether the last entry in a replica's log is a prepare of txn.
func endsWith(r *replica.Replica, txn command.TxnID) bool {
	id, _, _ := command.PrepareParticipants(r.LastData(), nil) // an ordered one too: a mixed attempt sends those first
	return id == txn
}
