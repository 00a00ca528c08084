package worker_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/command"
)

// statelistener_test.go checks every message and commit in all tests of this package. The tests below create the situations
// that matter.

// term returns the published term of partition 0's replica, 0 if there is none.
func (m *testNode) term() uint64 { return m.checker.published[0].Term }

// A node that has voted denies the last term's leader before anyone can count the vote, and also if it refuses the vote.
func TestTermIsPublishedBeforeVote(t *testing.T) {
	for _, c := range []struct {
		name    string
		ask     *raftpb.Message
		granted int
	}{
		{"granted", vote(other, 5), 1},
		{"refused", outdated(vote(other, 5)), 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := followerWithData(t)
			m.sent = nil
			before := m.term()
			var seen []uint64
			m.checker.look = func() { // whenever something is published or sent
				if len(m.queued)+len(m.sent) == 0 {
					seen = append(seen, m.term())
				}
			}
			m.worker.Deliver(0, c.ask)
			if m.term() != before {
				t.Fatal("published before the turn")
			}
			m.settle()
			if len(seen) == 0 || seen[0] != 5 || granted(m.sent, other) != c.granted || len(m.sent) != 1 {
				t.Errorf("published %v before %v was sent", seen, m.sent)
			}
		})
	}
}

// outdated changes a vote request so that the candidate's log ends too early.
func outdated(m *raftpb.Message) *raftpb.Message {
	m.Index, m.LogTerm = new(uint64(1)), new(uint64(1))
	return m
}

// A published term is not taken back if its sync fails. No vote was sent, but the disk may have the term.
func TestTermStaysPublishedAfterFailedSync(t *testing.T) {
	m := followerWithData(t)
	m.failAfter = 0
	m.worker.Deliver(0, vote(leader, 5))
	if err := m.turn(); !errors.Is(err, errDisk) || m.term() != 5 {
		t.Fatalf("turn: %v; term %d is published", err, m.term())
	}
}

// A pre-vote does not change the voter's term, so it still confirms its leader.
func TestPreVoteKeepsTerm(t *testing.T) {
	m := followerWithData(t)
	m.sent = nil
	before := m.term()
	ask := vote(other, before+1)
	ask.Type = raftpb.MsgPreVote.Enum()
	m.worker.Deliver(0, ask)
	m.settle()
	if len(m.sent) != 1 || m.sent[0].GetType() != raftpb.MsgPreVoteResp || m.sent[0].GetReject() || m.term() != before {
		t.Fatalf("sent %v, term %d is published behind %d", m.sent, m.term(), before)
	}
}

// A candidate has left its old term, and denies that term's leader, before it asks for votes.
func TestCandidateIsPublishedBeforeVoteRequest(t *testing.T) {
	m := followerWithData(t)
	asked := 0
	for n := 0; m.term() < 4 && n < 100; n++ {
		m.tickAsLeader(1)
		for _, msg := range slices.Concat(m.sent, m.queued) {
			if msg.GetType() == raftpb.MsgVote && msg.GetTerm() > 3 {
				asked++
			}
		}
	}
	if s := m.checker.published[0]; s.Term != 4 || s.Replica != follower || !s.Leading {
		t.Errorf("published %+v; asked %d times", s.ReplicaState, asked)
	}
}

// newMember is a member that is added.
const newMember = replica.ID(4<<32 | 1)

// A new voter counts as soon as the configuration is applied. The configuration is published before any message to the new
// voter (checkMessage), with both halves of a joint one.
func TestConfigurationIsPublishedBeforeUse(t *testing.T) {
	data, err := proto.Marshal(&raftpb.ConfChangeV2{
		Transition: raftpb.ConfChangeTransition_ConfChangeTransitionJointImplicit.Enum(),
		Changes: []*raftpb.ConfChangeSingle{
			{Type: raftpb.ConfChangeType_ConfChangeAddNode.Enum(), NodeId: new(uint64(newMember))},
			{Type: raftpb.ConfChangeType_ConfChangeRemoveNode.Enum(), NodeId: new(uint64(leader))},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	m := followerWithData(t)
	old := appendFrom(4, 20, 3, 0, 20)
	old.Entries = []*raftpb.Entry{{Type: raftpb.EntryConfChangeV2.Enum(), Index: new(uint64(21)), Term: new(uint64(4)), Data: data}}
	m.worker.Deliver(0, old)
	m.elect()
	m.wantVoters(t, []replica.ID{leader, follower, other}, nil)
	m.sent = nil
	m.follow(22)
	m.wantVoters(t, []replica.ID{follower, other, newMember}, []replica.ID{leader, follower, other})
	if !slices.ContainsFunc(m.sent, func(msg *raftpb.Message) bool { return msg.GetTo() == uint64(newMember) }) {
		t.Fatal("nothing was sent to the new member, so the test shows nothing")
	}
	m.follow(23)
	m.wantVoters(t, []replica.ID{follower, other, newMember}, nil)
}

func (m *testNode) wantVoters(t *testing.T, voters, outgoing []replica.ID) {
	t.Helper()
	s := m.checker.published[0]
	same := func(got []uint64, want []replica.ID) bool {
		return slices.EqualFunc(got, want, func(a uint64, b replica.ID) bool { return a == uint64(b) })
	}
	if !s.Leading || !same(s.Voters, voters) || !same(s.Outgoing, outgoing) {
		t.Fatalf("published %+v, want voters %v and %v", s.ReplicaState, voters, outgoing)
	}
}

// A commit index is published before other members can learn it. The applied index is published when the engine shows the
// entries, not before.
func TestCommitIsPublishedBeforeApplied(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	type at struct{ commit, applied, shown uint64 }
	var seen []at
	m.checker.look = func() {
		s := m.checker.published[0]
		if now := (at{s.Commit, s.Applied, m.meta(0).Applied}); len(seen) == 0 || seen[len(seen)-1] != now {
			seen = append(seen, now)
		}
	}
	write := m.askAndWait(put(0, "k", "v"))
	m.follow(22)
	write.want(t, nil)
	if want := []at{{21, 21, 21}, {22, 21, 21}, {22, 21, 22}, {22, 22, 22}}; !slices.Equal(seen, want) {
		t.Errorf("seen %v, want %v", seen, want)
	}
}

// A client gets the answer to a write only after the commit index is published for which later reads must wait.
func TestCommitIsPublishedBeforeAnswer(t *testing.T) {
	m := ready(t)
	w := put(0, "k", "v")
	answered := false
	w.Done = func(*worker.Op) {
		answered = true
		if s := m.checker.published[0]; s.Commit != m.meta(0).Applied {
			t.Errorf("answered at index %d, %d is published", m.meta(0).Applied, s.Commit)
		}
	}
	m.worker.Submit(w)
	m.settle()
	if !answered {
		t.Error("no answer")
	}
}

// The published clock advances like the worker's own.
func TestClockIsPublished(t *testing.T) {
	m := ready(t)
	m.askAndSettle(put(0, keyIn(0, "k"), "v"))
	m.now += 1234 * time.Millisecond
	m.worker.SetTime(m.now)
	op := read(0, "k")
	m.askAndSettle(op)
	if got := m.checker.published[0].Clock.Now(m.now); got != op.Clock || got < 1234 {
		t.Errorf("published %d, the worker says %d", got, op.Clock)
	}
}

// A read is only valid in the term in which the leadership was confirmed.
func TestAReadOfAnotherTermIsDropped(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	for _, c := range []struct {
		term uint64
		want error
	}{{5, nil}, {4, replica.ErrDropped}, {6, replica.ErrDropped}} {
		op := read(0, "k")
		op.Term = c.term
		m.ask(op).want(t, c.want)
	}
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(follower)), From: new(uint64(leader)), Term: new(uint64(6)), Commit: new(uint64(21)),
	})
	m.settle()
	if s := m.checker.published[0]; s.Leading || s.Term != 6 {
		t.Fatalf("published %+v", s.ReplicaState)
	}
	op := read(0, "k")
	op.Term = 6
	m.ask(op).wantNotLeader(t)
}

func (a *answer) wantNotLeader(t *testing.T) {
	t.Helper()
	if e := new(replica.NotLeaderError); a.times != 1 || !errors.As(a.err, &e) {
		t.Fatalf("answered %d times, last with %v", a.times, a.err)
	}
}

// A destroyed replica confirms no leader, and cannot be read. A replica that installs a snapshot keeps its term.
func TestRemovalIsPublished(t *testing.T) {
	for name, make := range map[string]func(*testing.T) *testNode{
		"follower": followerWithData,
		"leader":   func(t *testing.T) *testNode { return newLeader(t) },
	} {
		t.Run("removed "+name, func(t *testing.T) {
			m := make(t)
			if err := m.worker.DestroyReplica(0, follower); err != nil {
				t.Fatal(err)
			}
			if s, ok := m.checker.published[0]; ok {
				t.Errorf("published %+v", s.ReplicaState)
			}
			m.settle()
			if s, ok := m.checker.published[0]; ok {
				t.Errorf("published later %+v", s.ReplicaState)
			}
		})
	}
	t.Run("restored", func(t *testing.T) {
		m := followerWithDamage(t)
		before := m.term()
		if err := m.restore(25); err != nil {
			t.Fatal(err)
		}
		for m.worker.Restoring(0) {
			if s := m.checker.published[0]; s.Leading || s.Term != before {
				t.Fatalf("during the installation: %+v", s.ReplicaState)
			}
			op := read(0, "k")
			op.Term = before
			m.ask(op).wantNotLeader(t)
			if err := m.turn(); err != nil {
				t.Fatal(err)
			}
		}
		if s := m.checker.published[0]; s.Replica != follower || s.Term != before {
			t.Errorf("afterwards: %+v", s.ReplicaState)
		}
	})
	t.Run("installing", func(t *testing.T) {
		m := followerWithData(t)
		m.deliverSnapshot("second", 40, 6)
		for rested := false; m.worker.Busy() || !rested; rested = true {
			if err := m.turn(); err != nil {
				t.Fatal(err)
			}
			if s := m.checker.published[0]; s.Leading || s.Term != 6 {
				t.Fatalf("during the installation: %+v", s.ReplicaState)
			}
		}
	})
}

// observer reads a key of partition 0 whenever something happens, like a reader that only checks the lock shadow. If the shadow
// is clear, the key must have the value that decided transactions gave it.
type observer struct {
	m            *testNode
	key          string
	dark, bright int // reads with and without a shadow
	least        string
}

func (m *testNode) watch(key string) *observer {
	e := &observer{m: m, key: key}
	m.checker.look = e.look
	return e
}

func (e *observer) look() {
	e.m.t.Helper()
	if e.m.checker.published[0].Locks.MayContain([]byte(e.key)) {
		e.dark++
		return
	}
	e.bright++
	if got := e.m.get(0, e.key); got < e.least {
		e.m.t.Fatalf("no shadow covers value %q, but clients may know %q", got, e.least)
	}
}

// decided reports that clients may know of the transaction's effects, since all participants have voted YES.
func (e *observer) decided(value string) {
	e.least = value
	e.look()
}

func TestLockShadowLastsUntilEffectsAreVisible(t *testing.T) {
	m := ready(t)
	x := keyIn(0, "x")
	m.askAndSettle(put(0, x, "0"))
	e := m.watch(x)
	e.decided("0")
	c := txnPart{p: 0, seq: 1, puts: []string{"x"}, value: "1"}
	if m.vote(c) != command.ReplyYes || !m.checker.published[0].Locks.MayContain([]byte(x)) {
		t.Fatal("no vote, or no shadow")
	}
	e.decided("1")
	e.bright = 0
	if m.askAndSettle(c.commit()); e.bright == 0 || e.dark == 0 {
		t.Errorf("%d reads with a shadow, %d without", e.dark, e.bright)
	}
	e.look()
	aborted := txnPart{p: 0, seq: 2, puts: []string{"x"}, value: "2"}
	m.vote(aborted)
	m.askAndSettle(aborted.abort())
	e.dark = 0
	if e.look(); e.dark > 0 {
		t.Error("a shadow remains after an abort")
	}
}

// One batch releases and takes locks. The shadow covers the keys until the whole batch is visible.
func TestLockShadowLastsThroughoutBatch(t *testing.T) {
	m := ready(t)
	x := keyIn(0, "x")
	m.askAndSettle(put(0, x, "0"))
	first, second := txnPart{p: 0, seq: 1, puts: []string{"x"}, value: "1"}, txnPart{p: 0, seq: 2, puts: []string{"x"}, value: "2"}
	if m.vote(first) != command.ReplyYes {
		t.Fatal("no vote")
	}
	e := m.watch(x)
	e.decided("1")
	var as []*answer
	for _, op := range []*worker.Op{first.commit(), second.op(), second.commit()} {
		as = append(as, m.ask(op))
	}
	e.bright = 0
	m.settle()
	as[1].wantReply(t, command.ReplyYes, command.ReasonNone)
	as[2].wantReply(t, command.ReplyAck, command.ReasonNone)
	if m.get(0, x) != "2" || e.bright == 0 {
		t.Errorf("%q, seen %d times without a shadow", m.get(0, x), e.bright)
	}
}

// A lock that is released and taken again in one batch counts once.
func TestLockShadowOfLockTakenAgain(t *testing.T) {
	first, second := txnPart{p: 0, seq: 1, puts: []string{"x"}, value: "1"}, txnPart{p: 0, seq: 2, puts: []string{"x"}, value: "2"}
	m := newLeader(t, first.op().Data, first.commit().Data, second.op().Data)
	m.follow(24)
	shadow := m.checker.published[0].Locks
	if x := []byte(keyIn(0, "x")); !shadow.MayContain(x) {
		t.Error("no shadow for the second transaction")
	}
	end := m.ask(second.commit())
	m.settle()
	m.follow(25)
	end.wantReply(t, command.ReplyAck, command.ReasonNone) // and checkIdle finds no shadow
}
