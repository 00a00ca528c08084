package client

import (
	"sync"
	"time"
)

// With one partition, one node leads all keys. Coordinating a transaction costs more CPU time than leading its log entry, so a leader that
// gets all requests limits the cluster while the other nodes are nearly idle.
//
// So a transaction takes a detour through another replica if both of these hold:
//
//   - The replica runs less than half as many of this client's transactions as the leader. With three replicas, the leader thus keeps
//     half of those that run. Equal parts would relieve it more, but each detour costs two messages, and nodes that share their cores
//     would lose a tenth of their rate.
//   - The replica's fastest transactions take at most a quarter longer than the leader's average. That is so while transactions queue at
//     the leader, but not if the replica is far away. Suppose the client is beside an idle leader, and 100 ms from the replicas. A
//     transaction then takes 100 ms at the leader, and 300 ms with a detour. A replica then gets only one every detourMemory, as a probe.

const (
	// busyLeader is how many transactions run at the leader before any goes to another node.
	busyLeader = 8
	// detourMemory is how long the measured times of a node stay valid. After that, one transaction probes it again.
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
	if atLeader < busyLeader {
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

// end undoes begin. A node that has not served the attempt gets no detour for detourMemory, unless it serves another one meanwhile.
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
