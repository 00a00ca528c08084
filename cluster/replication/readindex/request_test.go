package readindex_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// As few nodes are asked as make a majority with the leader, and the same ones for all groups: those with the next higher IDs.
func TestRequestsGoToBareMajority(t *testing.T) {
	for _, c := range []struct {
		name         string
		voters, want []ring.NodeID
	}{
		{"two", []ring.NodeID{1, 2}, []ring.NodeID{1}},
		{"three", []ring.NodeID{1, 2, 3}, []ring.NodeID{3}},
		{"four", []ring.NodeID{1, 2, 3, 4}, []ring.NodeID{3, 4}},
		{"five", []ring.NodeID{1, 2, 3, 4, 5}, []ring.NodeID{3, 4}},
		{"none behind it", []ring.NodeID{0, 1, 2}, []ring.NodeID{0}},
		{"the leader is none", []ring.NodeID{1, 3, 4}, []ring.NodeID{3, 4}},
		{"the leader only", []ring.NodeID{2}, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := lead(t, 3, c.voters...)
			for p, tag := range map[ring.PartitionID]string{1: "a", 2: "b", 3: "c"} {
				s.read(p, tag)
			}
			s.respond(s.wantAsked("three reads", c.want...)...)
			s.wantServed("after the answers", "a", "b", "c")
			s.wantAsked("nothing waits")
		})
	}
}

// Learners are not asked, and their responses do not count.
func TestOnlyVotersAreAsked(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	asks := s.wantAsked("a read", 3)
	s.fail(asks...)
	other := s.wantAsked("the first is lost", 1)
	s.fail(other...)
	s.wantAsked("both are lost")
	s.follow(1, term, 4)
	s.deliver(4, s.termTable(4).Check(&asks[0].Request))
	s.wantServed("somebody else has answered")
}

func TestOneRequestInFlight(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	s.read(1, "first")
	asks := s.wantAsked("a read", 3)
	s.read(1, "second")
	s.read(2, "third")
	s.wantAsked("while the first is under way")
	s.respond(asks...)
	s.wantServed("the first answer", "first")
	s.respond(s.wantAsked("after the first answer", 3)...)
	s.wantServed("the second answer", "second", "third")
}

func TestNextVoterIsAskedAfterFailure(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	s.fail(s.wantAsked("a read", 3)...)
	s.respond(s.wantAsked("after the loss", 1)...)
	s.wantServed("after the other's answer", "r")
	s.read(1, "next")
	s.wantAsked("the next read prefers who answers", 1)
}

func TestNextVoterIsAskedAfterDenial(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	s.follow(1, term-1, 3)
	s.read(1, "r")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("it denies")
	s.respond(s.wantAsked("after it has denied", 1)...)
	s.wantServed("after the other's answer", "r")
	s.read(2, "of the other group")
	s.respond(s.wantAsked("what it denied is of that group only", 3)...)
	s.wantServed("after its answer", "of the other group")
}

func TestNextVoterIsAskedAfterTimeout(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	late := s.wantAsked("a read", 3)
	s.tick(1)
	s.wantAsked("it may answer yet")
	s.tick(1)
	s.respond(s.wantAsked("it is silent", 1)...)
	s.wantServed("after the other's answer", "r")
	s.respond(late...)
	s.read(1, "next")
	s.wantAsked("it has answered after all", 3)
}

// A denied claim is not repeated before the next tick. The replica may know the term by then.
func TestDeniedClaimIsRepeatedAtNextTick(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.follow(1, term-1, 1, 3)
	s.read(1, "r")
	if n := s.settle(); n != 2 {
		t.Errorf("asked in %d rounds, want one for each of two", n)
	}
	s.follow(1, term, 3)
	s.wantAsked("before the tick")
	s.tick(1)
	s.respond(s.wantAsked("after the tick", 3)...)
	s.wantServed("it has heard of the term", "r")
}

func TestUnreachableNodeIsAskedOncePerTick(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	for range 5 {
		asked := make(map[ring.NodeID]int)
		for asks := s.requests(); len(asks) > 0; asks = s.requests() {
			for _, a := range asks {
				asked[a.To]++
			}
			s.fail(asks...)
		}
		if asked[1] != 1 || asked[3] != 1 || len(asked) != 2 {
			t.Fatalf("asked within one tick: %v, want each once", asked)
		}
		s.tick(1)
	}
	s.respond(s.wantAsked("they are back", 1, 3)...)
	s.wantServed("after an answer", "r")
}

// The failure of an older request does not end the present one.
func TestFailureOfOlderRequestIsIgnored(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "r")
	first := s.wantAsked("a read", 3)
	s.respond(first...)
	s.wantServed("after the answer", "r")
	s.read(1, "next")
	s.wantAsked("the next read", 3)
	s.fail(first...)
	s.reads.RequestFailed(9, first[0].Number)
	s.wantAsked("the question is still under way")
}

// Two replicas of the same node may both be voters for a while. The earlier one no longer exists.
func TestEarlierReplicaOnNodeDenies(t *testing.T) {
	s := newFixture(t)
	st := leading(1, 1, 2)
	st.Voters = append(st.Voters, uint64(replica.MakeID(3, 1)))
	st.Outgoing = append(voters(1, 2), uint64(replica.MakeID(3, 2)))
	s.update(st)
	s.follow(1, term, 1)
	s.termTable(3).Set(1, replica.MakeID(3, 2), term)
	s.read(1, "r")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("one half has a majority without the former")
	s.respond(s.wantAsked("the half of the former", 1)...)
	s.wantServed("both halves", "r")
}
