package readindex

import (
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// TermTable has the terms of a node's replicas. It is not safe for concurrent use.
//
// A new term must be Set before the replica sends anything in it, votes above all. All correctness rests on that.
type TermTable struct {
	version  TermVersion
	replicas map[ring.PartitionID]replicaTerm
}

type replicaTerm struct {
	replica replica.ID
	term    uint64
}

// NewTermTable returns an empty table. instance must differ between all processes of the node.
func NewTermTable(instance uint64) *TermTable {
	return &TermTable{version: TermVersion{Instance: instance}, replicas: make(map[ring.PartitionID]replicaTerm)}
}

// Set sets the term of a replica.
func (t *TermTable) Set(p ring.PartitionID, id replica.ID, term uint64) {
	if s := (replicaTerm{id, term}); t.replicas[p] != s {
		t.replicas[p] = s
		t.version.Changes++
	}
}

// Remove removes a destroyed replica.
func (t *TermTable) Remove(p ring.PartitionID) {
	delete(t.replicas, p)
	t.version.Changes++
}

// Check answers a request. A claim holds only if the replica knows exactly this term: one that does not know it yet has not
// voted for its leader.
func (t *TermTable) Check(q *Request) Response {
	a := Response{Number: q.Number, Version: t.version}
	for i, c := range q.Claims {
		if t.replicas[c.Group] != (replicaTerm{c.Replica, c.Term}) {
			a.Denied = append(a.Denied, i)
		}
	}
	return a
}

// TermVersion is the version of a TermTable. While it is unchanged, no replica of the node has moved to a later term.
type TermVersion struct {
	Instance uint64 // random number of the process
	Changes  uint64 // how often a replica was added, removed or moved to another term
}

// Claim is a leader's claim that a replica knows no later term than Term.
type Claim struct {
	Group   ring.PartitionID
	Replica replica.ID
	Term    uint64
}

// Request asks a node for its TermVersion and whether claims hold. A confirmed claim is not repeated while the TermVersion is
// unchanged.
type Request struct {
	Number uint64 // increases with each request of a process
	Claims []Claim
	// Reads are claims of the sender about its own replicas of groups that the receiver leads. It waits to read them.
	Reads []Claim
}

// Response is the response to a Request.
type Response struct {
	Number  uint64
	Version TermVersion
	Denied  []int // indexes of the claims that do not hold, ascending
	Reads   []LeaderState
}
