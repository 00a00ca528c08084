package worker_test

import (
	"errors"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/command"
)

// leadAgain lets the leader of term 6 append entries after index last without committing them. Then it makes m the leader of
// term 7, and returns a function that acknowledges all of m's entries.
func (m *testNode) leadAgain(last, lastTerm uint64, entries ...[]byte) (follow func()) {
	m.t.Helper()
	between := appendFrom(6, last, lastTerm, 0, 20)
	for i, data := range entries {
		between.Entries = append(between.Entries, &raftpb.Entry{Index: new(last + 1 + uint64(i)), Term: new(uint64(6)), Data: data})
	}
	m.worker.Deliver(0, between)
	m.settle()
	m.passTicks(2 * time.Second)
	answer := func(typ raftpb.MessageType) {
		m.worker.Deliver(0, &raftpb.Message{
			Type: typ.Enum(), To: new(uint64(follower)), From: new(uint64(other)), Term: new(uint64(7)), Index: new(m.log.LastIndex(0)),
		})
		m.settle()
	}
	answer(raftpb.MsgPreVoteResp)
	answer(raftpb.MsgVoteResp)
	return func() { answer(raftpb.MsgAppResp) }
}

// A request is canceled, and its node repeats it at the next leader, which tells the holder. The first leader is elected again
// before it has applied any of that. It must not take the holder for one that was not told.
func TestHolderToldByLeaderInBetweenIsNotAbandoned(t *testing.T) {
	for name, kept := range map[string]uint64{"the first entry is kept": 22, "the first entry is replaced": 21} {
		t.Run(name, func(t *testing.T) {
			m := newLeader(t)
			m.follow(21)
			first := acquire(1, 600_000, 600_000)
			m.askAndWait(first) // at 22
			first.Acquire.Canceled.Store(true)
			m.worker.CancelAcquire(0, first.Acquire)
			follow := m.leadAgain(kept, 5, acquire(1, 600_000, 600_000).Data)
			for range 40 {
				follow()
				m.passTicks(200 * time.Millisecond)
			}
			if _, err := m.lease(t); err != nil {
				t.Fatalf("the holder has lost it: %v", err)
			}
		})
	}
}

// A leader in between grants the lock to a waiter, and cancels it because nobody asks. The first leader is elected again, and
// still has the waiter's request. It must not answer that with the grant.
func TestGrantCanceledByLeaderInBetweenIsNotReported(t *testing.T) {
	m := newLeader(t, acquire(1, 600_000, 0).Data)
	m.follow(22)
	waits := m.askAndWait(acquire(2, 600_000, 600_000)) // at 23
	cancel := func(n uint64) []byte {
		return leaseOp(command.KindCancelLease, command.Lease{Waiter: waiterID(n)}).Data
	}
	m.leadAgain(23, 5, cancel(1), cancel(2))()
	if e := new(replica.NotLeaderError); waits.times != 1 || !errors.As(waits.err, &e) {
		t.Fatalf("answered %d times, with %+v, %v; want that its node asks again", waits.times, waits.op.Result.Lease, waits.err)
	}
}

// A holder that was not told asks again while a backup holds all proposals. The leader must not cancel it behind that request.
func TestGrantDuringHold(t *testing.T) {
	m := ready(t)
	left := acquire(1, 600_000, 600_000)
	left.Acquire.Canceled.Store(true)
	m.askAndSettle(left)
	if _, ok := m.worker.Hold(1, time.Minute); !ok {
		t.Fatal("no hold")
	}
	again := m.askAndWait(acquire(1, 600_000, 600_000))
	m.passTicks(8 * time.Second)
	m.worker.Release(1)
	m.settle()
	token := again.wantLease(t, command.LeaseGranted)
	m.passTicks(8 * time.Second)
	if l, err := m.lease(t); err != nil || l.FencingToken != token {
		t.Fatalf("the holder has lost it: %+v, %v", l, err)
	}
}
