package readindex_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/ring"
)

const manyGroups = 40

// covered leads manyGroups groups, whose claims the nodes have confirmed.
func covered(t *testing.T, nodes ...ring.NodeID) *fixture {
	s := lead(t, manyGroups, nodes...)
	s.readEach()
	return s
}

func (s *fixture) readEach() {
	for p := range ring.PartitionID(manyGroups) {
		s.read(p+1, "each")
	}
	s.respond(s.requests()...)
	if s.results = nil; s.reads.Pending() > 0 {
		s.t.Fatalf("%d reads are left", s.reads.Pending())
	}
}

func (s *fixture) readAll(wantRest ...ring.PartitionID) {
	s.t.Helper()
	rest, ok := s.reads.ReadAll("all")
	if slices.Sort(rest); !ok || !slices.Equal(rest, wantRest) {
		s.t.Fatalf("started %t, leaves out %v, want %v", ok, rest, wantRest)
	}
	s.collect()
}

// wantJoint expects so many results since the last check, all with this error.
func (s *fixture) wantJoint(when string, count int, err error) {
	s.t.Helper()
	if len(s.results) != count || slices.ContainsFunc(s.results, func(r readindex.Result) bool { return !errors.Is(r.Err, err) }) {
		s.t.Fatalf("%s: %+v, want %d with %v", when, s.results, count, err)
	}
	s.results = nil
}

func TestReadAllNeedsLaterResponsesOfAMajority(t *testing.T) {
	s := covered(t, 1, 2, 3, 4, 5)
	s.readAll()
	first := s.wantAsked("first", 3, 4)
	if len(first[0].Claims)+len(first[1].Claims) > 0 {
		t.Errorf("repeats claims: %+v", first)
	}
	s.readAll()
	s.respond(first[0])
	s.wantJoint("one of two", 0, nil)
	s.respond(first[1])
	s.wantJoint("the requests were sent before the second read", 1, nil)
	s.respond(s.wantAsked("second", 3, 4)...)
	s.wantJoint("second", 1, nil)
}

func TestReadAllWaitsForASlowWitness(t *testing.T) {
	s := covered(t, 1, 2, 3)
	s.readAll()
	late := s.wantAsked("the witness", 3)
	s.tick(4)
	s.respond(late...)
	s.wantJoint("late", 1, nil)
}

func TestReadAllOfASoleVoter(t *testing.T) {
	s := lead(t, manyGroups, self)
	s.readAll()
	s.wantJoint("it is a majority", 1, nil)
}

func TestReadAllFailsWithItsWitness(t *testing.T) {
	for name, fail := range map[string]func(*fixture, readindex.OutgoingRequest){
		"later term": func(s *fixture, q readindex.OutgoingRequest) {
			s.follow(7, term+1, 3)
			s.respond(q)
			s.follow(7, term, 3)
		},
		"unreachable": func(s *fixture, q readindex.OutgoingRequest) { s.fail(q) },
		"silent":      func(s *fixture, _ readindex.OutgoingRequest) { s.tick(10) },
	} {
		t.Run(name, func(t *testing.T) {
			s := covered(t, 1, 2, 3)
			s.readAll()
			fail(s, s.wantAsked("the witness", 3)[0])
			s.wantJoint("failed", 1, readindex.ErrUnconfirmed)
			if _, ok := s.reads.ReadAll("all"); ok {
				t.Fatal("reads without current claims")
			}
			s.readEach()
			s.readAll()
			s.respond(s.requests()...)
			s.wantJoint("with renewed claims", 1, nil)
		})
	}
}

func TestReadAllLeavesOutWhatItCannotConfirm(t *testing.T) {
	s := covered(t, 1, 2, 3)
	s.readAll()
	behind, idle, newTerm, joint := leading(1, 1, 2, 3), leading(2, 1, 2, 3), leading(3, 1, 2, 3), leading(4, 1, 2, 3)
	behind.Commit, idle.Serving, newTerm.Term, joint.Outgoing = base+1, false, term+1, voters(2, 4, 5)
	s.update(behind)
	s.update(idle)
	s.readAll(1, 2)
	s.update(newTerm)
	s.readAll(1, 2, 3)
	s.update(joint)
	s.readAll(1, 2, 3, 4)
	behind.Applied++
	s.update(behind)
	s.reads.Remove(2)
	s.readAll(3, 4)
	s.reads.Cancel(func(readindex.Tag) bool { return true })
	if n := s.reads.Pending(); n != 0 {
		t.Errorf("%d reads are left", n)
	}
}
