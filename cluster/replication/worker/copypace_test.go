package worker_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// copyEntries is the budget of a copy in these tests. Each put costs 1/64 of it, so the first credit is worth 8.
const copyEntries = 64

// copying returns a leader of three, whose member other has begun to receive a copy.
func copying(t *testing.T) *testNode {
	m := followerWithData(t)
	m.logBytes, m.copyEntries = 64<<10, copyEntries
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	m.progress(0)
	return m
}

func (m *testNode) progress(share float64) {
	m.worker.CopyProgress(0, other.Node(), share, math.MaxInt64)
	m.settle()
	m.followerAnswers()
}

// askMany submits puts of one key, and lets the follower acknowledge those that are proposed.
func (m *testNode) askMany(n int) (answers []*answer) {
	for range n {
		answers = append(answers, m.ask(put(0, "k", strings.Repeat("v", 4<<10))))
	}
	m.settle()
	m.followerAnswers()
	return answers
}

// wantDone requires that the first n answers are successes, and that the others wait.
func wantDone(t *testing.T, answers []*answer, n int) {
	t.Helper()
	for i, a := range answers {
		if a.err != nil || a.times == 1 != (i < n) {
			t.Fatalf("write %d was answered %d times, %v; want the first %d done", i, a.times, a.err, n)
		}
	}
}

// acknowledge has the member other confirm the entries up to an index.
func (m *testNode) acknowledge(index uint64) {
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()), Index: new(index),
	})
}

func TestWritersKeepInStepWithACopy(t *testing.T) {
	m := copying(t)
	answers := m.askMany(40)
	wantDone(t, answers, 8)
	m.progress(0.25)
	wantDone(t, answers, 24)
	if g := m.worker.GroupMembers()[0]; !g.Paced {
		t.Errorf("the report does not tell that writes wait: %+v", g)
	}

	abort := command.TxnCommand(command.KindAbort, &command.Txn{ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1})
	aborted := m.ask(&worker.Op{Kind: worker.Write, Data: abort})
	m.progress(0)
	aborted.want(t, nil)
	wantDone(t, answers, 24)
}

func TestCopyThatHangsStopsNoWriter(t *testing.T) {
	m := copying(t)
	answers := m.askMany(40)
	m.tickAsLeader(9)
	wantDone(t, answers, 8)
	m.tickAsLeader(2)
	wantDone(t, answers, 40)
}

func TestCopyToASickNodeSlowsNoWriter(t *testing.T) {
	m := copying(t)
	m.worker.Advise([]ring.NodeID{other.Node()}, nil)
	wantDone(t, m.askMany(40), 40)
}

func TestWriteWaitsForACopyUntilItsDeadline(t *testing.T) {
	m := copying(t)
	m.askMany(8)
	op := sized(4 << 10) // too large to overtake
	op.Deadline = m.now + 1
	late := m.ask(op)
	m.tickAsLeader(1)
	late.want(t, replica.ErrDropped)
}

func TestWritesThatWaitForACopyEndWithTheLeadership(t *testing.T) {
	m := copying(t)
	answers := m.askMany(10)
	m.worker.Close()
	answers[9].want(t, replica.ErrDropped)
}

// The log keeps more than the partition's size while a copy makes progress. It is compacted once the copy has none for a minute.
func TestLogIsKeptForACopy(t *testing.T) {
	m := copying(t)
	has := m.meta(0).Applied
	m.acknowledge(has)
	for range 20 {
		m.progress(0.25)
		wantDone(t, m.askMany(16), 16)
		m.tickAsLeader(3)
	}
	m.tickAsLeader(500)
	if first := m.log.FirstIndex(0); first > has+1 {
		t.Errorf("the log begins at %d, the copy has the entries up to %d", first, has)
	}
	m.tickAsLeader(140)
	if kept := m.log.Bytes(0); kept > m.logBytes {
		t.Errorf("the log keeps %d bytes for a copy that has stopped", kept)
	}
}

// While a member replays the entries since its copy, writers get half as many as it replays. The member counts as behind meanwhile.
func TestMemberCatchesUpAfterItsCopy(t *testing.T) {
	m := copying(t)
	has := m.meta(0).Applied
	for range 8 {
		m.progress(0.5)
		m.askMany(32)
	}
	m.askMany(8)
	m.tickAsLeader(6)
	m.acknowledge(has)
	m.tickAsLeader(1)
	answers := m.askMany(100)
	for step := range uint64(4) {
		wantDone(t, answers, 10*int(step))
		m.acknowledge(has + 20*(step+1))
		m.tickAsLeader(1)
		m.followerAnswers()
	}
	g := m.worker.GroupMembers()[0]
	if !slices.Contains(g.Replaying, other.Node()) || !slices.Contains(g.Behind, other.Node()) {
		t.Errorf("the report does not tell that the member replays: %+v", g)
	}
}

// The last credit of a copy is used up when the member has caught up. Writers must not wait until the copy counts as stalled.
func TestWritersGoOnOnceTheMemberHasCaughtUp(t *testing.T) {
	m := copying(t)
	answers := m.askMany(40)
	m.acknowledge(m.log.LastIndex(0))
	m.tickAsLeader(1)
	wantDone(t, answers, 40)
}

// Admission control sees the queue of paced writers for a moment longer. Health must know its cause, or it blames their client.
func TestPacingIsReportedBeyondTheEndOfTheCopy(t *testing.T) {
	m := copying(t)
	m.askMany(40)
	m.acknowledge(m.log.LastIndex(0))
	m.tickAsLeader(20)
	if g := m.worker.GroupMembers()[0]; !g.Paced || len(g.Receiving) > 0 {
		t.Errorf("2 s after the copy, the report is %+v; want paced writes and no copy", g)
	}
	m.tickAsLeader(40)
	if m.worker.GroupMembers()[0].Paced {
		t.Error("6 s after the copy, the report still tells of paced writes")
	}
}

// A node goes on with its installation after its replica was removed from the group.
func TestCopyToANodeWithoutAMemberSlowsNoWriter(t *testing.T) {
	m := copying(t)
	m.tickAsLeader(10) // the copy of the member stalls
	m.worker.CopyProgress(0, 9, 0, math.MaxInt64)
	wantDone(t, m.askMany(40), 40)
}

// A damaged member stores the new entries while it fetches its copy. If it lags, it still has no copy.
func TestDamagedMemberThatLagsDoesNotReplay(t *testing.T) {
	m := copying(t)
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(m.term()),
		Index: new(m.meta(0).Applied), Vote: new(uint64(replica.Damaged)),
	})
	for range 4 {
		m.progress(0.5)
		m.askMany(32)
	}
	m.tickAsLeader(7)
	if g := m.worker.GroupMembers()[0]; len(g.Replaying) > 0 {
		t.Errorf("the report tells that the member has its copy: %+v", g)
	}
}

// slowCopy lets ticks pass in which the copy reports progress that is worth no write.
func (m *testNode) slowCopy(ticks int) {
	for range ticks {
		m.progress(0)
		m.tickAsLeader(1)
	}
}

// Clients renew ephemeral keys by ordinary puts.
func TestEphemeralKeyOutlastsASlowCopy(t *testing.T) {
	m := copying(t)
	renew := func() *answer {
		c := command.Command{Kind: command.KindPut, Key: []byte("ephemeral"), TTL: 2000}
		return m.ask(&worker.Op{Kind: worker.Write, Data: command.Append(nil, &c)})
	}
	renew()
	others := m.askMany(40)
	m.slowCopy(10)
	renewed := renew()
	m.slowCopy(15) // past the first deadline
	if !m.exists("ephemeral") {
		t.Error("the key has expired while its renewal waited")
	}
	renewed.want(t, nil)
	wantDone(t, others, 7)
}

// A node asks again for a waiter every few seconds. Without that the leader cancels the waiter.
func TestWaiterKeepsItsPlaceDuringASlowCopy(t *testing.T) {
	m := copying(t)
	first := acquire(2, 600_000, 600_000)
	m.ask(acquire(1, 600_000, 0))
	m.ask(first)
	m.askMany(40)
	m.worker.CancelAcquire(0, first.Acquire)
	again := acquire(2, 600_000, 600_000)
	c, err := command.Decode(again.Data)
	if err != nil {
		t.Fatal(err)
	}
	c.Lease.Retried = true
	again.Data = command.Append(nil, &c)
	m.ask(again)
	m.slowCopy(80)
	if n := m.worker.Status()[0].ClientLockWaiters; n != 1 {
		t.Errorf("the lock has %d waiters", n)
	}
}

// A sick member slows no writer, so nothing holds writers to the budget of its copy. The leader must then give the copy up: each entry that
// it keeps takes memory.
func TestLogForASickMemberKeepsToItsBudget(t *testing.T) {
	m := copying(t)
	m.worker.Advise([]ring.NodeID{other.Node()}, nil)
	has := m.meta(0).Applied
	for range 100 {
		m.acknowledge(has) // it replays one entry for every 16 that are written
		has++
		m.progress(0)
		wantDone(t, m.askMany(16), 16)
		m.tickAsLeader(3)
	}
	if kept := m.log.LastIndex(0) + 1 - m.log.FirstIndex(0); kept > 4*copyEntries {
		t.Errorf("the leader keeps %d entries for a copy whose budget is %d", kept, copyEntries)
	}
}

// sized returns a put whose value has so many bytes.
func sized(bytes int) *worker.Op { return put(0, "k", strings.Repeat("v", bytes)) }

// Smaller writes overtake a queue of large ones, but do not take more than those get.
func TestSmallerWritesOvertakeLargerOnes(t *testing.T) {
	m := copying(t)
	var large, smaller []*answer
	for range 16 {
		large = append(large, m.ask(sized(64<<10)))
	}
	for range 8 {
		smaller = append(smaller, m.ask(sized(15<<10)))
	}
	m.progress(0) // the first ones need not wait until a large write leaves the queue
	wantDone(t, large, 8)
	wantDone(t, smaller, 3)
	m.progress(4.0 / copyEntries) // pays for those three, and for one large write
	wantDone(t, large, 9)
	wantDone(t, smaller, 6)
}

// All writes have one size, so none overtakes. A quarter of the budget is worth 16 of them.
func TestSmallWritesLeaveAfterHalfASecond(t *testing.T) {
	m := copying(t)
	var small []*answer
	for range 40 {
		small = append(small, m.ask(sized(100)))
	}
	m.slowCopy(2)
	wantDone(t, small, 8)
	m.slowCopy(3)
	wantDone(t, small, 24) // more would keep the copy from finishing
}

func TestRenewalOfAnEphemeralKeyNeverWaits(t *testing.T) {
	m := copying(t)
	m.askMany(40)
	c := command.Command{
		Kind: command.KindPut, Key: []byte("e"), Value: make([]byte, 4<<10), TTL: 1000, ContentType: "text/plain" + keyformat.HolderParameter + "a",
	}
	renewal := m.ask(&worker.Op{Kind: worker.Write, Data: command.Append(nil, &c)})
	m.progress(0)
	renewal.want(t, nil)
}

// The writers have used a quarter of their credit during the transfer. The replay is slow, but the rest is still theirs.
func TestReplayKeepsTheUnusedCredit(t *testing.T) {
	m := copying(t)
	m.copyEntries = 1 << 20
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	has := m.meta(0).Applied
	m.progress(1)
	m.askMany(400)
	m.tickAsLeader(6)
	for i := range uint64(3) {
		m.acknowledge(has + i)
		m.tickAsLeader(1)
	}
	var answers []*answer
	for range 24 {
		answers = append(answers, m.ask(sized(1<<20)))
		m.settle()
		m.followerAnswers()
	}
	wantDone(t, answers, 24)
}

// The log has six entries of 1 MiB, and then 400 of 4 KiB. Their mean size says nothing about the part that the member has replayed.
func TestReplayEarnsByTheSizesOfItsEntries(t *testing.T) {
	const largeEntries, smallEntries = 6, 400
	m := copying(t)
	m.copyEntries = 1 << 20
	m.diskRoom = func() int64 { return 0 } // the budget is 16 MiB
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	askLarge := func(n int) (answers []*answer) {
		for range n {
			answers = append(answers, m.ask(sized(1<<20)))
			m.progress(0)
		}
		return answers
	}
	has := m.meta(0).Applied
	replay := func(entries uint64) {
		has += entries
		m.acknowledge(has)
		m.slowCopy(2)
	}
	m.progress(3.0 / 8) // with the first credit, writers have 8 MiB
	askLarge(largeEntries)
	m.askMany(smallEntries)
	m.slowCopy(6)
	replay(0)

	// The first of these writes makes the leader compact its log before the next tick has counted the replayed entries.
	m.acknowledge(has + largeEntries)
	answers := askLarge(10)
	wantDone(t, answers, 1) // the credit is -0.6 MiB
	replay(largeEntries)    // writers earn 3 MiB
	wantDone(t, answers, 4)
	replay(smallEntries / 4) // they earn 0.2 MiB
	wantDone(t, answers, 4)
}

// copyingWith is copying with another budget.
func copyingWith(t *testing.T, entries uint64, room int64) *testNode {
	m := followerWithData(t)
	m.logBytes, m.copyEntries = 64<<10, entries
	m.diskRoom = func() int64 { return room }
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	m.lead()
	m.progress(0)
	return m
}

// The disk is large, so the budget is one of entries, and the copy earns 1,000 a second. 1 MiB of small writes would be 9,000 entries.
func TestOvertakingWritesDoNotStarveALargeOne(t *testing.T) {
	const budget, perTick = 1 << 15, 100
	m := copyingWith(t, budget, 100<<30)
	writers := make([]*answer, 32)
	writeUntilAllWait := func() {
		for asked := true; asked; m.progress(0) {
			asked = false
			for i, a := range writers {
				if a == nil || a.times > 0 {
					writers[i], asked = m.ask(sized(100)), true
				}
			}
		}
	}
	writeUntilAllWait()
	for i := range 3 {
		large, began := m.ask(sized(1<<20)), m.now
		for large.times == 0 {
			m.progress(float64(perTick) / budget)
			m.tickAsLeader(1)
			writeUntilAllWait()
		}
		if waited := m.now - began; large.err != nil || waited > time.Second {
			t.Fatalf("large write %d was answered after %v: %v", i, waited, large.err)
		}
	}
}

// The header of an entry is larger than these commands. If writers earned it but did not pay for it, the member would never catch up.
func TestReplayOfTinyEntriesEarnsHalfAsMany(t *testing.T) {
	const replayed = 200
	m := copyingWith(t, 1<<22, 0) // the budget is 16 MiB
	askTiny := func(n int) (answers []*answer) {
		for range n {
			answers = append(answers, m.ask(sized(1)))
		}
		m.progress(0)
		return answers
	}
	has := m.meta(0).Applied
	askTiny(2000)
	for range 480 { // most of the first credit
		m.ask(sized(4<<10 - 16))
	}
	m.slowCopy(7)
	m.acknowledge(has)
	m.slowCopy(1)
	answers := askTiny(10_000)
	done := func() (n int) {
		for _, a := range answers {
			n += a.times
		}
		return n
	}
	m.acknowledge(has + 1000) // pays for the writes that have overtaken
	m.slowCopy(1)
	before := done()
	m.acknowledge(has + 1000 + replayed)
	m.slowCopy(1)
	if got := done() - before; got < replayed/2-1 || got > replayed/2+1 {
		t.Errorf("a replay of %d entries has admitted %d writes of the same size", replayed, got)
	}
}

// A vacuum may cut the log between a member's acknowledgement and the tick that credits writers with the sizes of those entries.
func TestCutLogWaitsUntilAReplayIsCredited(t *testing.T) {
	m := copyingWith(t, 1<<20, 0) // the budget is 16 MiB
	askLarge := func(n int) (answers []*answer) {
		for range n {
			answers = append(answers, m.ask(sized(1<<20)))
			m.progress(0)
		}
		return answers
	}
	has := m.meta(0).Applied
	m.progress(3.0 / 8) // with the first credit, writers have 8 MiB
	askLarge(6)
	m.askMany(400)
	m.slowCopy(6)
	m.acknowledge(has)
	m.slowCopy(2)
	answers := askLarge(10)
	wantDone(t, answers, 1)
	if err := m.worker.Sync(); err != nil {
		t.Fatal(err)
	}

	m.acknowledge(has + 6)
	cut := map[ring.PartitionID]uint64{0: has + 6}
	m.worker.CutLog(cut)
	m.slowCopy(1)
	wantDone(t, answers, 4) // writers have earned 3 MiB
	if !m.worker.CutLog(cut) {
		t.Error("the log was not cut after the tick")
	}
}
