package readindex_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

const (
	self = ring.NodeID(2) // not the lowest ID, since the order of requests starts after it
	term = uint64(5)
	base = uint64(10) // committed and applied everywhere at the start
)

// fixture is the tracker of one node and the term tables of all others.
type fixture struct {
	t          *testing.T
	reads      *readindex.Tracker
	termTables map[ring.NodeID]*readindex.TermTable
	results    []readindex.Result // not checked yet
}

func newFixture(t *testing.T) *fixture {
	return &fixture{t: t, reads: readindex.NewTracker(), termTables: make(map[ring.NodeID]*readindex.TermTable)}
}

func idOf(n ring.NodeID) replica.ID { return replica.MakeID(n, 1) }

func voters(nodes ...ring.NodeID) []uint64 {
	var ids []uint64
	for _, n := range nodes {
		ids = append(ids, uint64(idOf(n)))
	}
	return ids
}

// leading returns the state of a group that self leads.
func leading(p ring.PartitionID, nodes ...ring.NodeID) readindex.ReplicaState {
	return readindex.ReplicaState{
		Group: p, Replica: idOf(self), Term: term, Leading: true, Serving: true, Commit: base, Applied: base, Voters: voters(nodes...),
	}
}

// lead makes self the leader of groups 1 to n, with voters on these nodes that all know the term.
func lead(t *testing.T, n ring.PartitionID, nodes ...ring.NodeID) *fixture {
	s := newFixture(t)
	for p := ring.PartitionID(1); p <= n; p++ {
		s.update(leading(p, nodes...))
		s.follow(p, term, nodes...)
	}
	return s
}

func (s *fixture) update(st readindex.ReplicaState) {
	s.reads.Update(&st)
	s.collect()
}

// follow moves the replicas of a group on these nodes to a term.
func (s *fixture) follow(p ring.PartitionID, term uint64, nodes ...ring.NodeID) {
	for _, n := range nodes {
		s.termTable(n).Set(p, idOf(n), term)
	}
}

func (s *fixture) termTable(n ring.NodeID) *readindex.TermTable {
	if s.termTables[n] == nil {
		s.termTables[n] = readindex.NewTermTable(uint64(n))
	}
	return s.termTables[n]
}

func (s *fixture) read(p ring.PartitionID, tag string) {
	s.t.Helper()
	if !s.reads.Read(p, tag) {
		s.t.Fatalf("read %s of group %d is refused", tag, p)
	}
	s.collect()
}

// collect stores results and returns requests.
func (s *fixture) collect() []readindex.OutgoingRequest {
	e := s.reads.Take()
	s.results = append(s.results, e.Results...)
	return e.Requests
}

func (s *fixture) requests() []readindex.OutgoingRequest {
	s.reads.SendRequests()
	return s.collect()
}

// wantAsked expects requests to exactly these nodes, and returns them.
func (s *fixture) wantAsked(when string, nodes ...ring.NodeID) []readindex.OutgoingRequest {
	s.t.Helper()
	asks := s.requests()
	var got []ring.NodeID
	for i := range asks {
		got = append(got, asks[i].To)
	}
	slices.Sort(got)
	slices.Sort(nodes)
	if !slices.Equal(got, nodes) {
		s.t.Fatalf("%s: asks %v, want %v", when, got, nodes)
	}
	return asks
}

// check returns the response of the asked node now.
func (s *fixture) check(a readindex.OutgoingRequest) readindex.Response {
	return s.termTable(a.To).Check(&a.Request)
}

func (s *fixture) deliver(from ring.NodeID, a readindex.Response) {
	s.reads.HandleResponse(from, &a)
	s.collect()
}

// respond answers requests at once.
func (s *fixture) respond(asks ...readindex.OutgoingRequest) {
	for _, a := range asks {
		s.deliver(a.To, s.check(a))
	}
}

func (s *fixture) fail(asks ...readindex.OutgoingRequest) {
	for _, a := range asks {
		s.reads.RequestFailed(a.To, a.Number)
	}
	s.collect()
}

func (s *fixture) tick(n int) {
	for range n {
		s.reads.Tick()
	}
	s.collect()
}

// wantServed expects exactly these reads to have succeeded since the last check.
func (s *fixture) wantServed(when string, tags ...string) {
	s.t.Helper()
	s.wantEnded(when, nil, tags...)
}

func (s *fixture) wantDropped(when string, tags ...string) {
	s.t.Helper()
	s.wantEnded(when, replica.ErrDropped, tags...)
}

func (s *fixture) wantEnded(when string, err error, tags ...string) {
	s.t.Helper()
	var got []string
	for _, e := range s.results {
		if e.Err != err {
			s.t.Errorf("%s: %v ends with %v, want %v", when, e.Tag, e.Err, err)
		}
		if e.Err == nil && e.Term == 0 {
			s.t.Errorf("%s: %v has no term", when, e.Tag)
		}
		got = append(got, fmt.Sprint(e.Tag))
	}
	s.results = nil
	slices.Sort(got)
	slices.Sort(tags)
	if !slices.Equal(got, tags) {
		s.t.Fatalf("%s: ended %v, want %v", when, got, tags)
	}
}

// settle answers all requests until there are none, and returns the number of rounds.
func (s *fixture) settle() int {
	for n := range 100 {
		asks := s.requests()
		if len(asks) == 0 {
			return n
		}
		s.respond(asks...)
	}
	s.t.Fatalf("never settles; term tables of %v", slices.Sorted(maps.Keys(s.termTables)))
	return 0
}
