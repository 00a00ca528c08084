package worker

import (
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// janitor has the leaders on a node propose the removal of what is over: expired keys and client locks, and records of finished
// transactions.
type janitor struct {
	*workerTime
	background *background
	unfinished []*group // groups in which a maintenance command has reached its limit
	expired    uint64   // keys that expired in groups led by this node
	purger     purger
}

const (
	// nodeCommands is how many maintenance commands of one kind a node may have in flight. Its groups share them equally, and each gets at
	// least one. One command removes little, so one for each round trip would not keep up with the writers of a large partition.
	nodeCommands = 64
	// minLeaseCommands expire as many locks as one command expires keys. Every group may have that many in flight, even if its leader
	// verifies commands: the first of them verifies for all.
	minLeaseCommands = storage.MaxExpire / lease.MaxExpire
)

// maintenanceProposals are the maintenance commands of a leader that are proposed and not applied yet.
type maintenanceProposals struct {
	expire       round // expires keys
	gcTxns       round // deletes records of finished transactions, and idempotency keys
	expireLeases round // expires client locks and waits for them
	purges       int   // commands that delete expired keys from the engine
}

// round is some equal commands that are proposed together. Each continues where the one before has stopped. The next round begins when all
// are applied.
type round struct {
	pending int  // commands that are not applied yet
	more    bool // the last one that was applied has reached its limit
}

// begin returns the size of the next round: limit if the last round has left work, and otherwise 1. Surplus commands find nothing, and cost
// an entry each.
func (r *round) begin(limit int) int {
	if !r.more {
		return 1
	}
	r.more = false
	return limit
}

// noteApplied counts a command. It returns more.
func (r *round) noteApplied(more bool) bool {
	r.pending = max(r.pending-1, 0) // it may be one of an earlier leader
	r.more = more
	return more
}

// maxCommands returns how many maintenance commands of one kind may be in flight. A leader that verifies commands has one, since it cannot
// read ahead for the second.
func (l *leader) maxCommands() int {
	if l.g.verifiesCommands() {
		return 1
	}
	return max(l.shared.groupCommands, 1)
}

// proposeRound begins a round of a command.
func (l *leader) proposeRound(r *round, c *command.Command) {
	for range r.begin(l.maxCommands()) {
		if l.proposeMaintenance(c) {
			r.pending++
		}
	}
}

// tick proposes what is due in a group.
func (j *janitor) tick(l *leader) {
	l.expire()
	l.queueExpiries()
	j.purger.note(l.g, j.now)
	if expired, _ := l.g.part.Purgeable(); l.hadRange && expired >= hurryKeys {
		j.hurry()
	}
	l.hadRange = false
	l.gcTxns()
	l.expireLeases()
	l.cancelAbandoned()
	l.stampIfIdle()
}

// noteApplied is called when a leader has applied a command. If that has reached its limit, the next turn proposes more.
func (j *janitor) noteApplied(l *leader, res *command.Result) {
	more := false
	switch {
	case res.Status == command.StatusExpired:
		more = l.proposed.expire.noteApplied(len(l.g.part.Meta().ExpiryThreshold.Key) > 0)
	case res.Status == command.StatusPurged:
		l.proposed.purges = max(l.proposed.purges-1, 0)
		n, _ := l.g.part.Purgeable()
		j.purger.backlog = max(j.purger.backlog, n)
	case res.Status == command.StatusCollected:
		more = l.proposed.gcTxns.noteApplied(res.Count == storage.MaxGC)
	case res.Lease != nil && res.Lease.Kind == command.LeasesExpired:
		more = l.proposed.expireLeases.noteApplied(res.Count == lease.MaxExpire)
	}
	if more && !l.g.unfinished {
		l.g.unfinished = true
		j.unfinished = append(j.unfinished, l.g)
	}
}

// continueRounds begins the next round where the last one has reached its limit.
func (j *janitor) continueRounds() {
	for _, g := range j.unfinished {
		if g.lead != nil {
			g.lead.continueRounds()
		}
		g.unfinished = false
	}
	j.unfinished = j.unfinished[:0]
}

func (l *leader) continueRounds() {
	if l.proposed.expire.more {
		l.expire()
	}
	if l.proposed.gcTxns.more {
		l.gcTxns()
	}
	if l.proposed.expireLeases.more {
		l.expireLeases()
	}
}

// busy reports whether the next turn has something to propose.
func (j *janitor) busy(usage DiskUsage) bool {
	return len(j.unfinished) > 0 || j.purger.backlog > 0 && j.purgeFast(usage) && !j.background.congested
}

// gcTxns proposes to delete records of finished transactions that are no longer needed, and expired idempotency keys.
func (l *leader) gcTxns() {
	next, ok := l.g.part.NextGC()
	now := l.g.clockNow()
	if !ok || l.proposed.gcTxns.pending > 0 || next > now || !l.g.rep.Serving() {
		return
	}
	l.proposeRound(&l.proposed.gcTxns, gcCommand(now))
}

func gcCommand(now command.Millis) *command.Command {
	return &command.Command{Kind: command.KindGC, Clock: now, Limit: storage.MaxGC}
}
