package readindex_test

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

// following returns the state of a group that another node leads.
func following(p ring.PartitionID, leader ring.NodeID, nodes ...ring.NodeID) readindex.ReplicaState {
	return readindex.ReplicaState{Group: p, Replica: idOf(self), Term: term, Leader: idOf(leader), Voters: voters(nodes...)}
}

// readHere starts a read at the follower.
func (s *fixture) readHere(p ring.PartitionID, tag string) {
	s.t.Helper()
	if !s.reads.ReadAsFollower(p, tag) {
		s.t.Fatalf("read %s of group %d is refused", tag, p)
	}
	s.collect()
}

// wantIndexes expects exactly these reads to have ended, in this order. One without index and term ended with ErrUnconfirmed.
func (s *fixture) wantIndexes(when string, want ...readindex.Result) {
	s.t.Helper()
	for i := range want {
		if want[i].Index+want[i].Term == 0 {
			want[i].Err = readindex.ErrUnconfirmed
		}
	}
	if len(want)+len(s.results) > 0 && !reflect.DeepEqual(s.results, want) {
		s.t.Fatalf("%s: ended %+v, want %+v", when, s.results, want)
	}
	s.results = nil
}

func TestReadsAtAFollowerShareOneRequest(t *testing.T) {
	s := newFixture(t)
	for p := ring.PartitionID(1); p <= 3; p++ {
		s.update(following(p, 1, 1, 2, 3))
	}
	s.update(leading(4, 1, 2, 3))
	s.readHere(1, "a")
	s.readHere(2, "b")
	s.readHere(1, "c")
	s.read(4, "led")
	asks := s.wantAsked("reads of one leader", 1) // it confirms group 4 too
	claims := []readindex.Claim{{Group: 1, Replica: idOf(self), Term: term}, {Group: 2, Replica: idOf(self), Term: term}}
	if !reflect.DeepEqual(asks[0].Reads, claims) {
		t.Fatalf("claims %+v, want %+v", asks[0].Reads, claims)
	}
	s.readHere(3, "late")
	s.wantAsked("while a request is in flight")
	s.deliver(1, readindex.Response{Number: asks[0].Number, Reads: []readindex.LeaderState{{Commit: 12, Clock: 5}, {}}})
	s.wantIndexes("the answer", readindex.Result{Tag: "a", Index: 12, Clock: 5}, readindex.Result{Tag: "b"},
		readindex.Result{Tag: "c", Index: 12, Clock: 5}, readindex.Result{Tag: "led", Term: term})
	s.deliver(1, readindex.Response{Number: asks[0].Number, Reads: []readindex.LeaderState{{Commit: 12}, {Commit: 12}}})
	s.wantIndexes("the same answer again")
	if asks = s.wantAsked("the next turn", 1); len(asks[0].Reads) != 1 || asks[0].Reads[0].Group != 3 {
		t.Fatalf("claims %+v", asks[0].Reads)
	}
}

// A claim about an earlier term would hide a vote of this replica.
func TestClaimsOfAFollowerHaveThePresentTerm(t *testing.T) {
	s := newFixture(t)
	s.update(following(1, 1, 1, 2, 3))
	s.readHere(1, "same leader")
	st := following(1, 1, 1, 2, 3)
	st.Term++
	s.update(st)
	if asks := s.wantAsked("after another election", 1); asks[0].Reads[0].Term != term+1 {
		t.Fatalf("claims term %d", asks[0].Reads[0].Term)
	}
	s.update(following(2, 3, 1, 2, 3))
	s.readHere(2, "no leader")
	st = following(2, 0, 1, 2, 3)
	st.Term, st.Leader = term+1, 0
	s.update(st)
	s.requests()
	s.wantIndexes("after a vote", readindex.Result{Tag: "no leader"})
	if s.reads.ReadAsFollower(2, "refused") {
		t.Error("a read without a leader is accepted")
	}
}

func TestLeaderConfirmsOnlyAMajority(t *testing.T) {
	base := leading(1, 1, 2, 3)
	base.Commit = 12 // and 10 are applied
	for name, c := range map[string]struct {
		change func(s *readindex.ReplicaState, c *readindex.Claim)
		commit uint64
	}{
		"commit index":           {func(*readindex.ReplicaState, *readindex.Claim) {}, 12},
		"two voters":             {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Voters = voters(1, 2) }, 12},
		"joint, in both halves":  {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Outgoing = voters(1, 2, 4) }, 12},
		"joint, in one half":     {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Outgoing = voters(2, 3, 4) }, 0},
		"four voters":            {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Voters = voters(1, 2, 3, 4) }, 0},
		"five in the other half": {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Outgoing = voters(1, 2, 3, 4, 5) }, 0},
		"learner":                {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Voters = voters(2, 3, 4) }, 0},
		"not serving yet":        {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Serving = false }, 0},
		"not leading":            {func(s *readindex.ReplicaState, _ *readindex.Claim) { s.Leading = false }, 0},
		"earlier term":           {func(_ *readindex.ReplicaState, c *readindex.Claim) { c.Term-- }, 0},
		"later term":             {func(_ *readindex.ReplicaState, c *readindex.Claim) { c.Term++ }, 0},
		"replica before":         {func(_ *readindex.ReplicaState, c *readindex.Claim) { c.Replica = replica.MakeID(1, 7) }, 0},
		"another group":          {func(_ *readindex.ReplicaState, c *readindex.Claim) { c.Group++ }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			st, claim := base, readindex.Claim{Group: 1, Replica: idOf(1), Term: term}
			c.change(&st, &claim)
			s := newFixture(t)
			s.update(st)
			if got := s.reads.Confirm(&claim); got.Commit != c.commit {
				t.Errorf("confirms index %d, want %d", got.Commit, c.commit)
			}
		})
	}
}

func TestFollowerForwardsWhileTheLeaderIsSilent(t *testing.T) {
	s := newFixture(t)
	s.update(following(1, 1, 1, 2, 3))
	s.readHere(1, "asked")
	s.wantAsked("a read", 1)
	s.readHere(1, "waiting")
	s.tick(2)
	s.wantIndexes("after a timeout", readindex.Result{Tag: "asked"}, readindex.Result{Tag: "waiting"})
	if s.reads.ReadAsFollower(1, "refused") {
		t.Fatal("a silent leader is asked again at once")
	}
	s.tick(4)
	s.readHere(1, "again")
	s.respondAsLeader(s.wantAsked("after a while", 1)[0])
	s.readHere(1, "next")
	s.fail(s.wantAsked("after an answer", 1)...)
	s.wantIndexes("in the end", readindex.Result{Tag: "again", Index: base}, readindex.Result{Tag: "next"})
	if s.reads.Pending() != 0 {
		t.Errorf("%d reads are pending", s.reads.Pending())
	}
}

func TestLeaderIsLateForAWhileAfterATimeout(t *testing.T) {
	s := newFixture(t)
	s.update(following(1, 1, 1, 2, 3))
	s.readHere(1, "asked")
	asked := s.wantAsked("a read", 1)[0]
	before := s.reads.Late(1)
	s.tick(2)
	s.respondAsLeader(asked)
	after := s.reads.Late(1)
	s.tick(50)
	if before || !after || s.reads.Late(1) {
		t.Errorf("late before the timeout: %t, after it: %t, much later: %t", before, after, s.reads.Late(1))
	}
}

// respondAsLeader confirms all reads of a request.
func (s *fixture) respondAsLeader(a readindex.OutgoingRequest) {
	resp := s.check(a)
	for range a.Reads {
		resp.Reads = append(resp.Reads, readindex.LeaderState{Commit: base})
	}
	s.deliver(a.To, resp)
}

func TestCancelledAndClosedReadsOfAFollower(t *testing.T) {
	s := newFixture(t)
	s.update(following(1, 1, 1, 2, 3))
	s.readHere(1, "a")
	s.requests()
	s.readHere(1, "b")
	s.readHere(1, "c")
	s.reads.Cancel(func(t readindex.Tag) bool { return t != "b" })
	s.reads.Close()
	s.collect()
	s.wantIndexes("the rest", readindex.Result{Tag: "b"})
	if s.reads.Pending() != 0 {
		t.Errorf("%d reads are pending", s.reads.Pending())
	}
}

func TestMessagesOfFollowersRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		q, a := readindex.Request{Number: rapid.Uint64().Draw(t, "number")}, readindex.Response{Number: 7}
		for range rapid.IntRange(0, 3).Draw(t, "reads") {
			q.Reads = append(q.Reads, readindex.Claim{Group: 3, Replica: 1 << 40, Term: rapid.Uint64().Draw(t, "term")})
			a.Reads = append(a.Reads, readindex.LeaderState{Commit: rapid.Uint64().Draw(t, "commit"), Clock: rapid.Int64().Draw(t, "clock")})
		}
		for range rapid.IntRange(0, 3).Draw(t, "claims") {
			q.Claims, a.Denied = append(q.Claims, readindex.Claim{Group: 4, Replica: 5, Term: 6}), append(a.Denied, 8)
		}
		body := readindex.AppendFollowerRequest(nil, &q)
		if got, err := readindex.DecodeFollowerRequest(body); err != nil || !reflect.DeepEqual(got, q) || len(body) != readindex.RequestBytes(&q) {
			t.Fatalf("got %+v, %v, want %+v", got, err, q)
		}
		if got, err := readindex.DecodeFollowerResponse(readindex.AppendFollowerResponse(nil, &a)); err != nil || !reflect.DeepEqual(got, a) {
			t.Fatalf("got %+v, %v, want %+v", got, err, a)
		}
	})
}

// A part of a message must not pass for a whole one: that could confirm a read with a wrong index.
func TestCutMessagesOfFollowersAreRefused(t *testing.T) {
	request := readindex.AppendFollowerRequest(nil, &readindex.Request{Number: 2, Reads: []readindex.Claim{{1, 2, 3}, {4, 5, 6}}})
	for n := range request {
		if q, err := readindex.DecodeFollowerRequest(request[:n:n]); err == nil {
			t.Errorf("%d of %d bytes give %+v", n, len(request), q)
		}
	}
	response := readindex.AppendFollowerResponse(nil, &readindex.Response{Number: 2, Reads: []readindex.LeaderState{{1, 2}, {3, 4}}})
	for n := range response {
		if a, err := readindex.DecodeFollowerResponse(response[:n:n]); err == nil {
			t.Errorf("%d of %d bytes give %+v", n, len(response), a)
		}
	}
}

func TestFollowerAsksOnlyALeaderWithWhichItIsAMajority(t *testing.T) {
	s := newFixture(t)
	s.update(following(1, 1, 1, 2, 3, 4, 5))
	s.update(following(2, 3, 1, 2, 3))
	if s.reads.ReadAsFollower(1, "two of five") {
		t.Error("a read is accepted in a group of five")
	}
	if s.reads.Leader(2) != 3 || s.reads.Leader(3) != 0 || s.reads.Late(3) {
		t.Errorf("leader %d; of an unknown group: leader %d, late %t", s.reads.Leader(2), s.reads.Leader(3), s.reads.Late(3))
	}
}

func FuzzFollowerMessages(f *testing.F) {
	f.Add([]byte{})
	f.Add(readindex.AppendFollowerRequest(nil, &readindex.Request{Number: 2, Reads: []readindex.Claim{{1, 2, 3}}, Claims: []readindex.Claim{{4, 5, 6}}}))
	f.Add(readindex.AppendFollowerResponse(nil, &readindex.Response{Number: 1, Reads: []readindex.LeaderState{{1, 2}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		s := newFixture(t) // no message may cause a panic
		s.update(leading(1, 1, 2, 3))
		if q, err := readindex.DecodeFollowerRequest(b); err == nil {
			for i := range q.Reads {
				s.reads.Confirm(&q.Reads[i])
			}
		}
		s.update(following(2, 3, 1, 2, 3))
		s.readHere(2, "r")
		s.requests()
		if a, err := readindex.DecodeFollowerResponse(b); err == nil {
			s.deliver(3, a)
		}
	})
}
