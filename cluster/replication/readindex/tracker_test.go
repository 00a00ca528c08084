package readindex_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
)

func TestOnlyTheLeaderReads(t *testing.T) {
	s := newFixture(t)
	if s.reads.Read(1, "r") {
		t.Error("reads an unknown group")
	}
	st := leading(1, 1, 2, 3)
	st.Leading = false
	s.update(st)
	if s.reads.Read(1, "r") {
		t.Error("reads a group that it follows")
	}
	s.update(leading(1, 1, 2, 3))
	if s.reads.Read(2, "r") || !s.reads.Read(1, "r") {
		t.Error("want it to read what it leads, and that only")
	}
	if n := s.reads.Pending(); n != 1 {
		t.Errorf("%d wait, want 1", n)
	}
}

func TestSoleVoterReadsAtOnce(t *testing.T) {
	s := lead(t, 1, self)
	s.read(1, "alone")
	s.wantServed("it is a majority", "alone")
	s.update(leading(1, self, 3))
	s.follow(1, term, 3)
	s.read(1, "of two")
	s.wantServed("it is none any more")
	s.respond(s.wantAsked("the other", 3)...)
	s.wantServed("both", "of two")
	s.read(1, "waits")
	s.update(leading(1, self))
	s.wantServed("it is alone again", "waits")
	s.wantAsked("alone")
}

// The engine must have applied what an earlier leader may have acknowledged, and what any member may have applied when the read
// began.
func TestAReadWaitsForTheEngine(t *testing.T) {
	for _, c := range []struct {
		name  string
		begun readindex.ReplicaState
		then  []readindex.ReplicaState // the last one completes the read
	}{
		{
			"all at once", readindex.ReplicaState{Commit: 7, Applied: 7},
			[]readindex.ReplicaState{{Commit: 7, Applied: 7}, {Commit: 8, Applied: 8, Serving: true}},
		},
		{
			"serving, behind", readindex.ReplicaState{Serving: true, Commit: 9, Applied: 6},
			[]readindex.ReplicaState{
				{Serving: true, Commit: 9, Applied: 8}, {Serving: true, Commit: 12, Applied: 8}, {Serving: true, Commit: 12, Applied: 9},
			},
		},
		{
			"applied, not serving", readindex.ReplicaState{Commit: 9, Applied: 9},
			[]readindex.ReplicaState{{Commit: 9, Applied: 9}, {Commit: 11, Applied: 10}, {Commit: 11, Applied: 11, Serving: true}},
		},
	} {
		for _, late := range []bool{false, true} { // whether the answer comes last
			s := newFixture(t)
			stand := func(st readindex.ReplicaState) {
				full := leading(1, 1, 2, 3)
				full.Serving, full.Commit, full.Applied = st.Serving, st.Commit, st.Applied
				s.update(full)
			}
			stand(c.begun)
			s.follow(1, term, 3)
			s.read(1, "r")
			asks := s.wantAsked(c.name, 3)
			if !late {
				s.respond(asks...)
			}
			for _, st := range c.then {
				s.wantServed(c.name + ": too early")
				stand(st)
			}
			if late {
				s.wantServed(c.name + ": without an answer")
				s.respond(asks...)
			}
			s.wantServed(c.name, "r")
		}
	}
}

// Later reads may have to wait for a higher index.
func TestReadsEndInOrderOfIndex(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	st := leading(1, 1, 2, 3)
	for _, tag := range []string{"a", "b", "c"} {
		st.Commit++
		s.update(st)
		s.read(1, tag)
	}
	s.respond(s.wantAsked("three", 3)...)
	s.wantServed("nothing applied")
	st.Applied = base + 2
	s.update(st)
	s.wantServed("two entries", "a", "b")
	st.Applied++
	s.update(st)
	s.wantServed("the third", "c")
}

func TestReadsEndWithTheLeadership(t *testing.T) {
	for name, over := range map[string]func(*fixture){
		"follows": func(s *fixture) {
			st := leading(1, 1, 2, 3)
			st.Leading = false
			s.update(st)
		},
		"follows in a later term": func(s *fixture) { s.update(readindex.ReplicaState{Group: 1, Replica: idOf(self), Term: term + 1}) },
		"leads in a later term": func(s *fixture) {
			st := leading(1, 1, 2, 3)
			st.Term++
			s.update(st)
		},
		"is another replica": func(s *fixture) {
			st := leading(1, 1, 2, 3)
			st.Replica = replica.MakeID(self, 2)
			s.update(st)
		},
		"leaves": func(s *fixture) {
			s.reads.Remove(1)
			s.collect()
		},
		"closes": func(s *fixture) {
			s.reads.Close()
			s.collect()
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := lead(t, 2, 1, 2, 3)
			behind := leading(1, 1, 2, 3)
			behind.Commit++
			s.update(behind)
			s.read(1, "confirmed")
			s.respond(s.wantAsked("a read", 3)...)
			s.read(1, "asked")
			asks := s.wantAsked("another", 3)
			s.read(1, "new")
			s.wantServed("none can be served")
			over(s)
			s.wantDropped("the leadership is over", "confirmed", "asked", "new")
			s.respond(asks...)
			s.settle()
			s.wantServed("answers that come too late")
			if name == "closes" {
				if s.reads.Read(2, "r") {
					t.Error("reads after Close")
				}
				return
			}
			s.read(2, "of another group")
			s.settle()
			s.wantServed("another group goes on", "of another group")
		})
	}
}

func TestCloseDropsAllReads(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	s.read(1, "a")
	s.read(2, "b")
	s.reads.Close()
	s.collect()
	s.wantDropped("closed", "a", "b")
	if n := s.reads.Pending(); n != 0 {
		t.Errorf("%d wait", n)
	}
	s.reads.Remove(9) // never led by self
	s.wantAsked("closed")
}

func TestPending(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	want := func(when string, n int) {
		t.Helper()
		if got := s.reads.Pending(); got != n {
			t.Errorf("%s: %d wait, want %d", when, got, n)
		}
	}
	want("none has come", 0)
	st := leading(1, 1, 2, 3)
	st.Commit++
	s.update(st)
	s.read(1, "a")
	s.read(1, "b")
	s.read(2, "c")
	want("three have come", 3)
	s.settle()
	want("one is served, two are confirmed", 2)
	s.read(1, "d")
	want("another one", 3)
	st.Applied++
	s.update(st)
	want("the confirmed are served", 1)
	s.reads.Remove(1)
	want("the last is dropped", 0)
}

// A read that is confirmed in one configuration stays confirmed. Others need a majority of the next configuration.
func TestConfigurationChangesWhileReadsWait(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	s.wantAsked("in the first configuration", 3) // and is lost on the way
	s.update(leading(1, 2, 4, 5))
	s.follow(1, term, 4, 5)
	asks := s.wantAsked("in the second", 4)
	s.follow(1, term, 3)
	s.read(1, "of the second")
	s.update(leading(1, 2, 4, 5, 6))
	more := s.wantAsked("in the third", 5)
	s.respond(asks...)
	s.wantServed("two of four")
	s.respond(more...)
	s.wantServed("three of four", "r")
	s.settle()
	s.wantServed("all asked again", "of the second")
}

// The responses of a removed voter no longer count.
func TestRemovedVoterDoesNotConfirm(t *testing.T) {
	s := lead(t, 1, 1, 2, 3, 4, 5)
	s.read(1, "r")
	asks := s.wantAsked("in the first configuration", 3, 4)
	s.respond(asks[0])
	s.update(leading(1, 2, 4, 5))
	s.wantServed("one that votes no more has answered")
	s.respond(asks[1])
	s.wantServed("one that votes", "r")
}

// A new voter does not know the term at first. It has not voted for the leader.
func TestNewVoterConfirmsOnceItKnowsTerm(t *testing.T) {
	s := lead(t, 1, self)
	s.update(leading(1, self, 3, 4))
	s.termTables[3], s.termTables[4] = nil, nil
	s.read(1, "r")
	s.settle()
	s.wantServed("no replica yet")
	s.follow(1, term, 4)
	s.tick(1)
	s.settle()
	s.wantServed("it has come", "r")
}

// A leader that is no voter of the new configuration leads until the change is committed.
func TestLeaderWithoutVoteNeedsFullMajority(t *testing.T) {
	s := lead(t, 1, 1, 3, 4)
	s.read(1, "r")
	asks := s.wantAsked("a read", 3, 4)
	s.respond(asks[0])
	s.wantServed("one of three")
	s.respond(asks[1])
	s.wantServed("two of three", "r")
}
