package readindex_test

import (
	"reflect"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

func TestResponseConfirmsEarlierReadsOnly(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "before")
	first := s.wantAsked("a read", 3)
	s.read(1, "after")
	s.respond(first...)
	s.wantServed("the first answer", "before")
	s.respond(s.wantAsked("for the other", 3)...)
	s.wantServed("the second", "after")
}

func TestResponseConfirmsAllEarlierReads(t *testing.T) {
	s := lead(t, 3, 1, 2, 3)
	s.read(1, "lost")
	s.fail(s.wantAsked("a read", 3)...)
	s.read(1, "a")
	s.read(2, "b")
	s.read(3, "c")
	s.respond(s.wantAsked("all groups", 1)...)
	s.wantServed("one answer", "lost", "a", "b", "c")
}

// A response about one group renews earlier confirmations of other groups.
func TestResponseConfirmsAllGroups(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	s.read(1, "a")
	s.read(2, "b")
	s.respond(s.wantAsked("both", 3)...)
	s.wantServed("claims of both", "a", "b")
	s.read(1, "c")
	s.read(2, "d")
	asks := s.wantAsked("both again", 3)
	if n := len(asks[0].Claims); n != 0 {
		t.Errorf("%d claims, want none with the same TermVersion", n)
	}
	s.respond(asks...)
	s.wantServed("no claims", "c", "d")
}

// Groups may have different voters. A response only counts for groups with a voter on its node.
func TestResponseConfirmsGroupsWithVoterOnNode(t *testing.T) {
	s := lead(t, 1, 2, 3)
	s.update(leading(2, 1, 2))
	s.follow(2, term, 1)
	s.read(1, "a")
	s.read(2, "b")
	asks := s.wantAsked("two groups", 1, 3)
	s.respond(asks[0])
	s.wantServed("one node", "a")
	s.respond(asks[1])
	s.wantServed("the other", "b")
}

// A node that has voted in a later term may have elected another leader, whose writes this leader does not know.
func TestVoterOfLaterTermDenies(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.follow(1, term+1, 1, 3)
	s.read(1, "r")
	for range 5 {
		s.settle()
		s.tick(1)
	}
	s.wantServed("all have moved on")
}

// A request that was answered before a vote has the older TermVersion, even if it was sent first and its response arrives last.
func TestResponseWithOldTermVersionDoesNotConfirm(t *testing.T) {
	for name, move := range map[string]func(*fixture){
		"a later term":         func(s *fixture) { s.follow(1, term+1, 3) },
		"a restart":            func(s *fixture) { delete(s.termTables, 3) },
		"the replica has left": func(s *fixture) { s.termTable(3).Remove(1) },
	} {
		t.Run(name, func(t *testing.T) {
			s := lead(t, 1, 1, 2, 3)
			s.read(1, "first")
			s.respond(s.wantAsked("a read", 3)...)
			s.wantServed("it has answered", "first")
			move(s)
			s.read(1, "second")
			asks := s.wantAsked("another read", 3)
			if n := len(asks[0].Claims); n != 0 {
				t.Errorf("%d claims, want it repeated", n)
			}
			s.respond(asks...)
			s.wantServed("another moment")
			asks = s.wantAsked("it is asked anew", 3)
			if len(asks[0].Claims) != 1 {
				t.Errorf("claims %v, want the group's", asks[0].Claims)
			}
			s.respond(asks...)
			s.wantServed("the claim is denied")
			s.wantAsked("the other voter", 1)
		})
	}
}

// Most changes of a TermVersion do not concern the groups of the request. Their claims are repeated and hold.
func TestClaimIsRepeatedAfterTermChangeOfOtherGroup(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	for _, tag := range []string{"first", "second"} {
		s.follow(9, 70+uint64(len(tag)), 3) // a group without a replica on self
		s.read(1, tag)
		s.settle()
		s.wantServed("it is still at the term", tag)
	}
}

func TestClaimIsRepeatedAfterRestart(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "first")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("it has answered", "first")
	s.termTables[3] = readindex.NewTermTable(333) // with the same number of changes
	s.follow(1, term, 3)
	s.read(1, "second")
	s.respond(s.wantAsked("another read", 3)...)
	s.wantServed("another run")
	s.respond(s.wantAsked("with the claim", 3)...)
	s.wantServed("the claim holds", "second")
}

// A response to a claim of an earlier term does not confirm the present one, even if its TermVersion is current.
func TestResponseToEarlierTermIsIgnored(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.follow(1, term, 1, 3)
	s.read(1, "former")
	former := s.wantAsked("the former leadership", 3)
	again := leading(1, 1, 2, 3)
	again.Term = term + 2
	s.update(again)
	s.wantDropped("the former leadership is over", "former")
	s.read(1, "r")
	s.respond(former...)
	s.wantServed("an answer to the former")
	asks := s.wantAsked("for this one", 3)
	s.respond(asks...)
	s.wantServed("it has not heard of this term")
	s.follow(1, term+2, 3)
	s.tick(1)
	s.settle()
	s.wantServed("it has now", "r")
}

// A confirmation of one term does not count for the next, even if the voter's TermVersion is unchanged.
func TestNewTermNeedsNewConfirmation(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "first")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("the former leadership", "first")
	again := leading(1, 1, 2, 3)
	again.Term = term + 2
	s.update(again)
	s.read(1, "second")
	asks := s.wantAsked("another leadership", 3)
	if len(asks[0].Claims) != 1 {
		t.Errorf("claims %v, want the group's", asks[0].Claims)
	}
	s.respond(asks...)
	s.wantServed("it has not heard of this term")
}

// In a joint configuration either half could have elected another leader.
func TestBothHalvesOfJointConfigMustConfirm(t *testing.T) {
	for _, c := range []struct {
		name             string
		voters, outgoing []ring.NodeID
		first, second    []ring.NodeID
	}{
		{"two of three each", []ring.NodeID{1, 2, 3}, []ring.NodeID{2, 4, 5}, []ring.NodeID{3}, []ring.NodeID{4}},
		{"the other first", []ring.NodeID{1, 2, 3}, []ring.NodeID{2, 4, 5}, []ring.NodeID{4}, []ring.NodeID{3}},
		{"the leader goes", []ring.NodeID{1, 3}, []ring.NodeID{2, 4}, []ring.NodeID{4}, []ring.NodeID{1, 3}},
		{"the leader comes", []ring.NodeID{2, 4}, []ring.NodeID{1, 3}, []ring.NodeID{4}, []ring.NodeID{1, 3}},
		{"one voter for both, not enough", []ring.NodeID{2, 3}, []ring.NodeID{2, 3, 4, 5}, []ring.NodeID{3}, []ring.NodeID{4}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newFixture(t)
			st := leading(1, c.voters...)
			st.Outgoing = voters(c.outgoing...)
			s.update(st)
			s.follow(1, term, 1, 3, 4, 5)
			s.read(1, "r")
			asks := make(map[ring.NodeID]readindex.OutgoingRequest)
			for _, a := range s.wantAsked("a read", append(c.first, c.second...)...) {
				asks[a.To] = a
			}
			for _, n := range c.first {
				s.respond(asks[n], asks[n])
				s.wantServed("one half only")
			}
			for i, n := range c.second {
				s.respond(asks[n])
				if i+1 < len(c.second) {
					s.wantServed("not all of the other half")
				}
			}
			s.wantServed("both halves", "r")
		})
	}
}

func TestVoterCountsInBothHalves(t *testing.T) {
	s := newFixture(t)
	st := leading(1, 1, 2, 3)
	st.Outgoing = voters(2, 3, 4)
	s.update(st)
	s.follow(1, term, 3)
	s.read(1, "r")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("it votes in both", "r")
}

func TestDuplicateAndReorderedResponses(t *testing.T) {
	s := lead(t, 1, 1, 2, 3, 4, 5)
	s.read(1, "a")
	first := s.wantAsked("a read", 3, 4)
	old := s.check(first[0])
	s.respond(first[0], first[0], first[0])
	s.wantServed("one of two, three times")
	s.fail(first[1])
	s.read(1, "b")
	second := s.wantAsked("another read", 3, 5)
	s.respond(second[1])
	s.wantServed("two of them for the first read", "a")
	s.deliver(3, old)
	s.wantServed("an old answer again")
	s.respond(second[0])
	s.wantServed("two of them for the second", "b")
	s.deliver(3, old)
	s.respond(second...)
	s.wantServed("all is over")
}

// A later request may be answered before an earlier one. Then the TermVersions of the responses go backwards.
func TestRequestsAreAnsweredOutOfOrder(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "a")
	early := s.wantAsked("a read", 3)[0]
	s.tick(2)
	other := s.wantAsked("it is silent", 1)
	s.fail(other...)
	late := s.wantAsked("it is asked again", 3)[0]
	before := s.check(late)
	s.follow(1, term+1, 3)
	after := s.check(early)
	s.deliver(3, after)
	s.wantServed("the later moment")
	s.deliver(3, before)
	s.wantServed("the earlier one, which was behind the read", "a")
	s.read(1, "b")
	s.respond(s.wantAsked("another read", 3)...)
	s.wantServed("it has moved on")
	s.respond(s.wantAsked("with the claim", 3)...)
	s.wantServed("it denies")
}

// The indexes of denied claims refer to the request of the response.
func TestLateResponseDoesNotConfirmLaterClaims(t *testing.T) {
	s := lead(t, 2, 1, 2, 3)
	s.follow(2, term+1, 3)
	s.read(1, "a")
	late := s.wantAsked("a read", 3)
	s.tick(2)
	s.respond(s.wantAsked("it is silent", 1)...)
	s.wantServed("the other has answered", "a")
	s.read(2, "b")
	s.fail(s.wantAsked("of the other group", 1)...)
	asks := s.wantAsked("the other is lost", 3)
	s.respond(late...)
	s.respond(asks...)
	s.wantServed("it has denied the later claim")
}

// Two processes should not have the same instance number. If two nodes have, their responses are still not mixed up.
func TestResponseCountsForItsNodeOnly(t *testing.T) {
	s := newFixture(t)
	s.termTables[3], s.termTables[4] = readindex.NewTermTable(7), readindex.NewTermTable(7)
	s.update(leading(1, 1, 2, 3, 4, 5))
	s.follow(1, term, 3, 4)
	s.read(1, "first")
	s.respond(s.wantAsked("a read", 3, 4)...)
	s.wantServed("both", "first")
	s.read(1, "second")
	s.respond(s.wantAsked("another read", 3, 4)[0])
	s.wantServed("one of two")
}

func TestInvalidResponsesAreIgnored(t *testing.T) {
	s := lead(t, 1, 1, 2, 3)
	s.read(1, "known")
	s.respond(s.wantAsked("a read", 3)...)
	s.wantServed("it has answered", "known")
	s.read(1, "r")
	asks := s.wantAsked("another read", 3)
	a := s.check(asks[0])
	for name, bogus := range map[string]readindex.Response{
		"a number that was not yet":     {Number: a.Number + 1, Version: a.Version},
		"the largest number":            {Number: ^uint64(0), Version: a.Version},
		"number 0":                      {Version: a.Version},
		"an old number":                 {Number: a.Number - 1, Version: a.Version},
		"denies what it was not asked":  {Number: 0, Version: a.Version, Denied: []int{7}},
		"another moment without claims": {Number: a.Number, Version: readindex.TermVersion{Instance: 3, Changes: 77}, Denied: []int{9}},
	} {
		s.deliver(3, bogus)
		s.deliver(9, bogus) // an unknown node
		s.wantServed(name)
	}
	s.respond(s.wantAsked("it has lied", 3)...)
	s.wantServed("a true answer", "r")
}

func TestTermTable(t *testing.T) {
	w := readindex.NewTermTable(7)
	claim := func(p ring.PartitionID, n ring.NodeID, term uint64) readindex.Claim {
		return readindex.Claim{Group: p, Replica: idOf(n), Term: term}
	}
	q := &readindex.Request{Number: 4, Claims: []readindex.Claim{
		claim(1, 3, 5), claim(1, 3, 6), claim(2, 3, 5), {Group: 1, Replica: replica.MakeID(3, 2), Term: 5},
	}}
	want := func(when string, moves uint64, denied ...int) {
		t.Helper()
		a := readindex.Response{Number: 4, Version: readindex.TermVersion{Instance: 7, Changes: moves}, Denied: denied}
		if got := w.Check(q); !reflect.DeepEqual(got, a) {
			t.Errorf("%s: %+v, want %+v", when, got, a)
		}
	}
	want("without replicas", 0, 0, 1, 2, 3)
	w.Set(1, idOf(3), 5)
	want("with one", 1, 1, 2, 3)
	w.Set(1, idOf(3), 5)
	want("the same again", 1, 1, 2, 3)
	w.Set(1, idOf(3), 6)
	want("a later term", 2, 0, 2, 3)
	w.Set(1, replica.MakeID(3, 2), 5)
	want("another replica", 3, 0, 1, 2)
	w.Set(2, idOf(3), 5)
	want("another group", 4, 0, 1)
	w.Remove(2)
	want("which leaves", 5, 0, 1, 2)
}
