package client

import (
	"sync"
	"time"
)

// With one partition, one node leads all keys. Coordinating a transaction costs more CPU time than leading its log entry, so a leader that
// gets all requests limits the cluster while the other nodes are nearly idle.
//
// So a transaction goes to another node if that runs less than half as many of this client's transactions as the leader, and if the
// detour is short. The leader thus keeps half of them. Equal parts would relieve it more, but each detour costs two messages, and nodes
// that share their cores would lose a tenth of their rate.
//
// The detour is short if the other node's fastest transactions take at most a quarter longer than the leader's usual ones. That is so
// while they queue at the leader. An idle leader that is 100 ms from the other nodes answers a nearby client in 100 ms, however many
// callers that has. The other nodes need 300 ms, so they get only the transactions that measure them.

const (
	// crowdedLeader is how many transactions run at the leader before any goes to another node.
	crowdedLeader = 8
	// detourMemory is how long the times of a node count. After that, one transaction measures it again.
	detourMemory = 2 * time.Second
)

// txnLoad is what a client knows of its transactions at one node. It is safe for concurrent use.
type txnLoad struct {
	mu      sync.Mutex // guards the fields below
	running int
	times   durations
	endedAt time.Time // of the last transaction
}

// coordinator returns the node to which a transaction should go first.
func coordinator(leader *endpoint, replicas []*endpoint) *endpoint {
	leader.txns.mu.Lock()
	atLeader, usual := leader.txns.running, leader.txns.times.usual
	leader.txns.mu.Unlock()
	if atLeader < crowdedLeader {
		return leader
	}
	best, fewest := leader, atLeader/2
	for _, e := range replicas {
		if running, ok := e.txns.answersWithin(usual + usual/4); ok && running < fewest && e.healthy() {
			best, fewest = e, running
		}
	}
	return best
}

// answersWithin returns the number of running transactions, and reports whether the node can answer within limit or should be measured.
func (l *txnLoad) answersWithin(limit time.Duration) (running int, _ bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.endedAt) > detourMemory {
		return l.running, l.running == 0
	}
	return l.running, l.times.least <= limit
}

// begin counts an attempt of a transaction. It returns the time for end.
func (l *txnLoad) begin() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running++
	return time.Now()
}

// end undoes begin. A node that has refused the attempt, or has not answered, gets no detour until it has served another.
func (l *txnLoad) end(began time.Time, served bool) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	took := now.Sub(began)
	switch {
	case !served:
		l.times.least = time.Hour
	case now.Sub(l.endedAt) > detourMemory:
		l.times = durations{usual: took, least: took}
	default:
		l.times.add(took)
	}
	l.endedAt = now
}
