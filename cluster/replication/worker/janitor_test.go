package worker_test

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// soleLeader returns a node that has only partition 0, and leads it.
func soleLeader(t *testing.T) *testNode {
	m := followerWithData(t)
	for led := false; !led; {
		m.tickAsLeader(1)
		m.worker.Led(func(ring.PartitionID, uint64) { led = true })
	}
	return m
}

// applyAll has the leader apply commands.
func (m *testNode) applyAll(commands int, each func(i int) *command.Command) {
	m.t.Helper()
	var last *answer
	for i := range commands {
		last = m.ask(&worker.Op{Kind: worker.Write, Data: command.Append(nil, each(i))})
	}
	m.settle()
	m.followerAnswers()
	last.want(m.t, nil)
}

// roundTrip lets a tick pass in ten turns beside requests. Then the follower answers what it has got so far.
func (m *testNode) roundTrip() {
	m.t.Helper()
	m.worker.Tick(m.now)
	for range 10 {
		m.now += 10 * time.Millisecond
		m.worker.NoteReads()
		m.settle()
	}
	msgs := m.sent
	m.sent = nil
	for _, msg := range msgs {
		m.answerAsFollower(msg)
	}
	m.settle()
}

// roundTripsUntil fails the test unless so many round trips leave nothing.
func (m *testNode) roundTripsUntil(most int, left func() int) {
	m.t.Helper()
	before := left()
	for range most {
		m.roundTrip()
	}
	if after := left(); before == 0 || after > 0 {
		m.t.Errorf("%d of %d are left after %d round trips", after, before, most)
	}
}

func (m *testNode) recordsIn(bucket layout.Bucket) (n int) {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	start, end := layout.BucketRange(0, bucket)
	err := v.Scan(start, end, true, func(_, _ []byte) (bool, error) {
		n++
		return true, nil
	})
	if err != nil {
		m.t.Fatal(err)
	}
	return n
}

// restoreRecords restores so many records into partition 0, which is faster than writing each.
func (m *testNode) restoreRecords(records int, add func(dst []byte, i int) []byte) {
	const perEntry = 1024
	steps := []command.Restore{{Step: command.RestoreBegin}}
	for from := 0; from < records; from += perEntry {
		load := command.Restore{Step: command.RestoreLoad}
		for i := from; i < min(from+perEntry, records); i++ {
			load.Records = add(load.Records, i)
		}
		steps = append(steps, load)
	}
	steps = append(steps, command.Restore{Step: command.RestoreFinish})
	m.applyAll(1, func(int) *command.Command { return &command.Command{Kind: command.KindDelete, Key: []byte("k")} })
	m.applyAll(len(steps), func(i int) *command.Command {
		steps[i].ID = 1
		return &command.Command{Kind: command.KindRestore, Restore: &steps[i]}
	})
}

func appendBriefKey(dst []byte, i int) []byte {
	return command.AppendRestoredItem(dst, &command.RestoredItem{Key: fmt.Append(nil, i), Version: 1, TTL: 1})
}

func appendBriefResponse(dst []byte, i int) []byte {
	r := command.RestoredResponse{Response: []byte("r"), TTL: 1}
	copy(r.Hash[:], fmt.Sprint(i))
	return command.AppendRestoredResponse(dst, &r)
}

func TestOnePartitionExpiresManyKeysInARoundTrip(t *testing.T) {
	m := soleLeader(t)
	m.restoreRecords(12*storage.MaxExpire, appendBriefKey)
	m.roundTripsUntil(7, func() int {
		live, _ := m.keysIn(0)
		return live
	})
}

func TestOnePartitionRemovesManyIdempotencyKeysInARoundTrip(t *testing.T) {
	m := soleLeader(t)
	m.restoreRecords(40*storage.MaxGC, appendBriefResponse)
	m.roundTripsUntil(5, func() int { return m.recordsIn(layout.BucketIdempotencyKey) })
}

func TestOnePartitionExpiresManyLocksInARoundTrip(t *testing.T) {
	m := soleLeader(t)
	m.applyAll(81*lease.MaxExpire, func(i int) *command.Command {
		l := command.Lease{Name: fmt.Append(nil, i), Waiter: waiterID(uint64(i + 1)), Owner: "o", TTL: 100}
		return &command.Command{Kind: command.KindAcquireLease, Lease: &l}
	})
	m.now += time.Second
	m.roundTripsUntil(3, func() int { return m.recordsIn(layout.BucketLease) })
}

// The keys have waited for hours, so the pace allows as many purges as a turn may propose.
func TestOnePartitionPurgesManyKeysInARoundTrip(t *testing.T) {
	m := soleLeader(t)
	m.restoreRecords(8*storage.MaxExpire, appendBriefKey)
	m.now += 100 * time.Hour
	m.roundTripsUntil(12, func() int { return m.recordsIn(layout.BucketItem) })
}

// The only voter verifies each command before it proposes it, so it proposes one after the other. It does not wait for ticks.
func TestOnlyVoterRemovesIdempotencyKeysUpToALoss(t *testing.T) {
	var lost []byte
	m := newTestNode(t)
	m.losses = &knownLosses{}
	m.wrapEngine = func(e engine.Engine) engine.Engine { return lossyEngine{e, &lost} }
	m.bootstrap()
	m.open()
	m.settle()
	m.restoreRecords(3*storage.MaxGC, appendBriefResponse)
	lost = layout.IdempotencyKey(0, [16]byte{'9', '9'}) // the last one
	m.passTime(100 * time.Millisecond)
	if left := m.recordsIn(layout.BucketIdempotencyKey); left != storage.MaxGC {
		t.Errorf("%d are left, want those of the third command", left)
	}
	m.askAndSettle(put(0, "k", "still writable"))
}

// answerAsFollower answers a message of node 2 to replica 1.1 like a follower, which agrees to everything except to lead.
func (m *testNode) answerAsFollower(msg *raftpb.Message) {
	answer, ok := map[raftpb.MessageType]raftpb.MessageType{
		raftpb.MsgPreVote: raftpb.MsgPreVoteResp, raftpb.MsgVote: raftpb.MsgVoteResp,
		raftpb.MsgApp: raftpb.MsgAppResp, raftpb.MsgHeartbeat: raftpb.MsgHeartbeatResp,
	}[msg.GetType()]
	if !ok || msg.GetTo() != uint64(leader) {
		return
	}
	m.worker.Deliver(0, &raftpb.Message{
		Type: answer.Enum(), To: new(uint64(follower)), From: new(uint64(leader)), Term: new(msg.GetTerm()),
		Index: new(msg.GetIndex() + uint64(len(msg.GetEntries()))), Context: msg.GetContext(),
	})
}
