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
	expireAgain []*group // groups whose last expire command left keys or locks that are due
	expired     uint64   // keys that expired in groups led by this node
	purger      purger
}

// maintenanceProposals are the maintenance commands of a leader that are proposed and not applied yet. There is at most one of
// a kind, except for expireLeases.
type maintenanceProposals struct {
	expire       bool // expires keys
	purge        bool // deletes expired keys from the engine
	gcTxns       bool // deletes records of finished transactions
	expireLeases int  // commands that expire client locks and waits for them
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
	l.expireLeases(1)
	l.cancelAbandoned()
}

// noteApplied is called when a leader has applied a command. If an expiry has reached its limit, the next turn proposes more.
func (j *janitor) noteApplied(l *leader, res *command.Result) {
	more := false
	switch {
	case res.Status == command.StatusExpired:
		l.proposed.expire = false
		more = len(l.g.part.Meta().ExpiryThreshold.Key) > 0
	case res.Status == command.StatusPurged:
		l.proposed.purge = false
		n, _ := l.g.part.Purgeable()
		j.purger.backlog = max(j.purger.backlog, n)
	case res.Status == command.StatusCollected:
		l.proposed.gcTxns = false
	case res.Lease != nil && res.Lease.Kind == command.LeasesExpired:
		l.proposed.expireLeases = max(l.proposed.expireLeases-1, 0)
		more = res.Count == lease.MaxExpire
	}
	if more && !l.g.expireAll {
		l.g.expireAll = true
		j.expireAgain = append(j.expireAgain, l.g)
	}
}

// expireRest proposes further expire commands where the last one reached its limit.
func (j *janitor) expireRest() {
	for _, g := range j.expireAgain {
		if g.lead != nil {
			g.lead.expire()
			g.lead.expireLeases(storage.MaxExpire / lease.MaxExpire) // as many locks as keys for each round trip
		}
		g.expireAll = false
	}
	j.expireAgain = j.expireAgain[:0]
}

// busy reports whether the next turn has something to propose.
func (j *janitor) busy(usage DiskUsage) bool {
	return len(j.expireAgain) > 0 || j.purger.backlog > 0 && j.purgeFast(usage)
}

// gcTxns proposes to delete records of finished transactions that are no longer needed.
func (l *leader) gcTxns() {
	next, ok := l.g.part.NextGC()
	now := l.g.clockNow()
	if !ok || l.proposed.gcTxns || next > now || !l.g.rep.Serving() {
		return
	}
	l.proposed.gcTxns = l.proposeMaintenance(&command.Command{Kind: command.KindGC, Clock: now, Limit: storage.MaxGC})
}
