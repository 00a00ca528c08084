package worker

import (
	"maps"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/lockqueue"
	"github.com/ringkv/ringkv/storage/command"
)

// The leader of a group reports transactions that are in doubt there for too long. Config.OnInDoubt asks the coordinator and
// starts a recovery if that is gone. Nothing here decides about a transaction.
const (
	maxInDoubt        = 2 * time.Second        // until a transaction is reported that no request waits for
	minInDoubt        = 200 * time.Millisecond // the same if requests wait for it, at least
	inDoubtFactor     = 20                     // the same as a multiple of the commit latency
	inDoubtRoundTrips = 16                     // the same in the longest round trips, at least: a healthy holder may need eight
	reportInterval    = 500 * time.Millisecond // between two reports of one transaction
	latencyWeight     = 64                     // of the average against one new sample
)

// inDoubtTxns are the transactions in doubt in a group.
type inDoubtTxns map[command.TxnID]inDoubtTxn

type inDoubtTxn struct {
	attempt  command.Attempt
	since    time.Duration // when this leader saw the attempt first
	reported time.Duration // 0: never
	tick     int           // of the last update
}

// update takes over the transactions that are in doubt now.
func (m inDoubtTxns) update(open []*command.InDoubtTxn, now time.Duration, tick int) {
	for _, o := range open {
		t, known := m[o.ID]
		if !known || t.attempt != o.Attempt {
			t = inDoubtTxn{attempt: o.Attempt, since: now}
		}
		t.tick = tick
		m[o.ID] = t
	}
	maps.DeleteFunc(m, func(_ command.TxnID, t inDoubtTxn) bool { return t.tick != tick })
}

// due reports whether id should be reported now, and notes that it is.
func (m inDoubtTxns) due(id command.TxnID, timeout, now time.Duration) bool {
	t, known := m[id]
	if !known || now-t.since < timeout || t.reported != 0 && now-t.reported < reportInterval {
		return false
	}
	t.reported = now
	m[id] = t
	return true
}

// checkInDoubt reports transactions that are in doubt for longer than maxInDoubt, or inDoubtTimeout if requests wait for them.
// These requests step aside, and last agents are refused.
func (l *leader) checkInDoubt() {
	open := l.g.part.InDoubt()
	if len(open) == 0 {
		clear(l.inDoubt)
		return
	}
	l.inDoubt.update(open, l.now, l.ticks)
	l.readRoundTrip()
	report := func(o *command.InDoubtTxn, timeout time.Duration) {
		if l.g.host.cfg.OnInDoubt != nil && l.inDoubt.due(o.ID, timeout, l.now) {
			l.g.host.cfg.OnInDoubt(l.g.id, *o)
		}
	}
	for _, o := range open {
		report(o, maxInDoubt)
	}
	l.lockQueue.BlockingTxns(l.g.part.Locks(), func(o *command.InDoubtTxn) { report(o, l.inDoubtTimeout()) })
	if !slices.ContainsFunc(open, l.stuck) {
		return
	}
	l.lockQueue.EachWaiting(func(r *lockqueue.Request) { l.lockQueue.StepAside(r, l.g.part.Locks(), l.stuck) })
	l.applyDecisions(l.lockQueue.DenyLastAgents(l.g.part.Locks(), l.stuck, l.shared.decisions[:0]))
	l.recheckQueue()
}

// stuck reports whether a transaction has been in doubt for inDoubtTimeout.
func (l *leader) stuck(o *command.InDoubtTxn) bool {
	t, known := l.inDoubt[o.ID]
	return known && t.attempt == o.Attempt && l.now-t.since >= l.inDoubtTimeout()
}

// inDoubtTimeout is how long a transaction that requests wait for may be in doubt.
func (l *leader) inDoubtTimeout() time.Duration {
	byCommits := min(max(minInDoubt, inDoubtFactor*l.shared.commitLatency), maxInDoubt)
	return max(byCommits, inDoubtRoundTrips*l.shared.roundTrip)
}

// readRoundTrip updates the longest round trip, once in each tick. This leader's own commits say nothing of it if its majority is near.
func (l *leader) readRoundTrip() {
	if read := l.g.host.cfg.LongestRoundTrip; read != nil && l.shared.roundTripTick != l.ticks {
		l.shared.roundTrip, l.shared.roundTripTick = read(), l.ticks
	}
}

// recordLatency adds the time from proposing to applying an op to the moving average.
func (s *leaderShared) recordLatency(d time.Duration) {
	s.commitLatency += (d - s.commitLatency) / latencyWeight
}
