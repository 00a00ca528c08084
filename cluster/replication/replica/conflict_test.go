package replica_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// history is what a majority of a group does while the third member is away.
type history struct {
	writes    []int // in each term
	compacted bool  // afterwards the log has no entries
}

// run lets ps go through h. It begins at the same index and term whenever it is called with new members.
func (h history) run(t *testing.T, value string, ps ...*peer) {
	t.Helper()
	for _, writes := range h.writes {
		for ps[0].Leading() {
			ps[0].Tick()
			settle(ps[0])
		}
		elect(t, ps...)
		for i := range writes {
			if err := ps[0].Propose(fmt.Append(nil, value, i), nil); err != nil {
				t.Fatal(err)
			}
		}
		settle(ps...)
	}
	for _, p := range ps {
		var b raftlog.Batch
		if b.Compact(groupID, p.AppliedIndex()); h.compacted {
			if err := p.log.Write(&b, true); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// restart starts the replica again, with a state machine at an entry of its log.
func (p *peer) restart(applied uint64) {
	p.t.Helper()
	term, err := p.log.Term(groupID, applied)
	if err == nil {
		p.Replica, err = replica.New(replica.Config{
			Group: groupID, ID: p.ID(), Log: p.log, Applied: applied, AppliedTerm: term,
			Conf: replica.EncodeConf(p.Conf()), ElectionTicks: electionTicks, HeartbeatTicks: 1, Logger: quiet(),
		})
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// rejoin connects back to a leader and its follower for some heartbeats. It returns the first error of back, and the snapshots sent to it.
func rejoin(back, leader, follower *peer) (snapshots int, err error) {
	back.ForgetLeader() // it has been away for longer than an election timeout
	settle(back)
	for range 3 {
		leader.Tick()
		for leader.HasReady() {
			rd := leader.processReady()
			for _, m := range slices.Concat(rd.BeforeSync, rd.AfterSync) {
				if m.GetTo() == uint64(follower.ID()) {
					follower.step(m)
					deliver(leader, messagesTo(follower, leader))
					continue
				}
				if m.GetType() == raftpb.MsgSnap {
					snapshots++
					continue
				}
				if err := back.Step(m); err != nil {
					return snapshots, err
				}
				deliver(leader, messagesTo(back, leader))
			}
		}
	}
	return snapshots, nil
}

// The first member commits entries with the third, and is then put back to an old image of its disk. It commits other entries with the
// second member, which was behind. The third returns.
func TestConflictingCommittedLogIsNoticed(t *testing.T) {
	for term, c := range map[string]struct{ lost, kept []int }{
		"a higher term, a longer log":  {[]int{5}, []int{1, 9}},
		"a higher term, a shorter log": {[]int{9}, []int{1, 1}},
		"a much higher term":           {[]int{5}, []int{1, 9, 9, 9}},
		"a lower term, a longer log":   {[]int{1, 3}, []int{20}},
		"a lower term, a shorter log":  {[]int{1, 20}, []int{5}},
		"the same term, begun later":   {[]int{1, 9}, []int{20, 1}},
		"the same term, begun earlier": {[]int{9, 9}, []int{1, 1}},
		"the same term, a longer log":  {[]int{3}, []int{9}},
		"the same term, a shorter log": {[]int{9}, []int{3}},
		"the same term, the same size": {[]int{3}, []int{3}},
	} {
		for variant, v := range map[string]struct{ compacted, restarted bool }{
			"whole logs": {}, "compacted logs": {compacted: true}, "after a restart": {restarted: true},
		} {
			if v.compacted && len(c.lost) == 1 && len(c.kept) == 1 && c.lost[0] != c.kept[0] {
				continue // only the data of the compacted entries differed
			}
			t.Run(term+", "+variant, func(t *testing.T) {
				before, after := members(t, 3), members(t, 3)
				back := before[2]
				history{c.lost, v.compacted}.run(t, "lost", before[0], back)
				history{c.kept, v.compacted}.run(t, "kept", after[0], after[1])
				if v.restarted {
					back.restart(back.AppliedIndex())
				}
				applied := back.AppliedIndex()

				snapshots, err := rejoin(back, after[0], after[1])
				if conflict := (*replica.ConflictError)(nil); !errors.As(err, &conflict) || conflict.Partition != groupID || conflict.Leader != after[0].ID() {
					t.Errorf("the replica that returns: %v", err)
				}
				if snapshots > 0 || back.AppliedIndex() != applied || !after[0].Serving() {
					t.Errorf("%d snapshots; applied %d, before %d; the leader serves: %t", snapshots, back.AppliedIndex(), applied, after[0].Serving())
				}
			})
		}
	}
}

// The third member led when its machine was paused. It sends heartbeats until it finds that it has no majority.
func TestPausedLeaderOfLostHistoryStopsNoOtherMember(t *testing.T) {
	for term, c := range map[string]struct{ lost, kept []int }{
		"a lower term":  {[]int{5}, []int{1, 9}},
		"the same term": {[]int{3}, []int{9}},
		"a higher term": {[]int{1, 3}, []int{20}},
	} {
		t.Run(term, func(t *testing.T) {
			before, after := members(t, 3), members(t, 3)
			paused, leader, follower := before[2], after[0], after[1]
			history{writes: c.lost}.run(t, "lost", paused, before[0])
			history{writes: c.kept}.run(t, "kept", leader, follower)
			for paused.Leading() {
				paused.Tick()
				rd := paused.processReady()
				for _, m := range rd.BeforeSync {
					leader.step(m)
					follower.step(m)
				}
				deliver(paused, slices.Concat(messagesTo(leader, paused), messagesTo(follower, paused)))
			}
			if _, err := rejoin(paused, leader, follower); !errors.As(err, new(*replica.ConflictError)) || !leader.Serving() {
				t.Errorf("the replica that returns: %v; the leader serves: %t", err, leader.Serving())
			}
		})
	}
}

// After a crash the state machine may lack the conflicting entries. They are in the log, and will be applied again.
func TestConflictBeyondTheStateMachineIsNoticed(t *testing.T) {
	before, after := members(t, 3), members(t, 3)
	back := before[2]
	history{writes: []int{5, 1}}.run(t, "lost", before[0], back)
	history{writes: []int{1, 1, 9}}.run(t, "kept", after[0], after[1])
	back.restart(firstIndex)
	if _, err := rejoin(back, after[0], after[1]); !errors.As(err, new(*replica.ConflictError)) {
		t.Errorf("the replica that returns: %v", err)
	}
}

// Both histories have one term, and the replica's entries are compacted. Nothing proves the conflict, but the leader does not believe that
// the replica has more entries of its term than it has committed.
func TestUnprovenConflictIsNeitherOverwrittenNorConfirmed(t *testing.T) {
	before, after := members(t, 3), members(t, 3)
	back := before[2]
	history{[]int{9}, true}.run(t, "lost", before[0], back)
	history{[]int{3}, true}.run(t, "kept", after[0], after[1])
	back.restart(back.AppliedIndex())
	if snapshots, err := rejoin(back, after[0], after[1]); err != nil || snapshots > 0 || back.MatchedLeader() != 0 {
		t.Errorf("%v; %d snapshots; follows %v", err, snapshots, back.MatchedLeader())
	}
}

// Entries and snapshots show a conflict too, if they arrive before a heartbeat.
func TestConflictIsNoticedWithoutAHeartbeat(t *testing.T) {
	for name, m := range map[string]*raftpb.Message{
		"entries":  {Type: raftpb.MsgApp.Enum(), Index: new(uint64(firstIndex + 6)), LogTerm: new(uint64(3)), Commit: new(uint64(30))},
		"snapshot": {Type: raftpb.MsgSnap.Enum(), Snapshot: &raftpb.Snapshot{Metadata: &raftpb.SnapshotMetadata{Index: new(uint64(firstIndex + 4)), Term: new(uint64(3))}}},
	} {
		ps := members(t, 3)
		history{writes: []int{5}}.run(t, "lost", ps[0], ps[2])
		ps[2].ForgetLeader()
		settle(ps[2])
		m.From, m.To, m.Term = new(uint64(ps[1].ID())), new(uint64(ps[2].ID())), new(uint64(3))
		if err := ps[2].Step(m); !errors.As(err, new(*replica.ConflictError)) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A replica that is only behind is no conflict, also if it has entries that were never committed.
func TestReplicaThatIsBehindIsNoConflict(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		ps := members(t, 3)
		back := ps[2]
		history{writes: []int{5}}.run(t, "first", back, ps[0], ps[1])
		propose(t, back, "never committed")
		settle(back)
		history{[]int{3, 3}, compacted}.run(t, "later", ps[0], ps[1])
		snapshots, err := rejoin(back, ps[0], ps[1])
		if err != nil || compacted != (snapshots > 0) {
			t.Fatalf("compacted %t: %v; %d snapshots", compacted, err, snapshots)
		}
		if !compacted && (back.AppliedIndex() != ps[0].AppliedIndex() || back.MatchedLeader() != ps[0].ID()) {
			t.Errorf("applied %d of %d, follows %v", back.AppliedIndex(), ps[0].AppliedIndex(), back.MatchedLeader())
		}
	}
}
