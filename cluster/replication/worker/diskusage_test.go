package worker_test

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// entryAt21 returns an entry that a leader of term 4 may send at index 21.
func entryAt21(kind command.Kind) *raftpb.Entry {
	e := &raftpb.Entry{Index: new(uint64(21)), Term: new(uint64(4))}
	if kind != command.KindInvalid {
		e.Data = command.Append(nil, &command.Command{Kind: kind, Key: []byte("k"), Limit: 1})
	}
	return e
}

// A follower drops entries for which its disk has no space, as if they had been lost.
func TestFollowerOnAFullDisk(t *testing.T) {
	for _, c := range []struct {
		name  string
		space worker.DiskUsage
		kind  command.Kind // KindInvalid: the empty entry of a new leader
		taken bool
	}{
		{"low, put", worker.Low, command.KindPut, true},
		{"tight, put", worker.Tight, command.KindPut, false},
		{"tight, delete", worker.Tight, command.KindDelete, true},
		{"tight, expire", worker.Tight, command.KindExpire, true},
		{"tight, new leader", worker.Tight, command.KindInvalid, true},
		{"full, delete", worker.Full, command.KindDelete, false},
		{"full, new leader", worker.Full, command.KindInvalid, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := followerWithData(t)
			m.worker.SetDiskUsage(c.space, []ring.NodeID{2})
			msg := appendFrom(4, 20, 3, 0, 20)
			msg.Entries = []*raftpb.Entry{entryAt21(c.kind)}
			m.worker.Deliver(0, msg)
			m.settle()
			if got := m.log.LastIndex(0) == 21; got != c.taken {
				t.Errorf("accepted: %t", got)
			}
			m.worker.SetDiskUsage(worker.Normal, nil)
			m.worker.Deliver(0, msg)
			m.settle()
			if m.log.LastIndex(0) != 21 {
				t.Error("not accepted with free space again")
			}
		})
	}
}

// An installation pauses between two steps while the disk is full.
func TestInstallWaitsForSpace(t *testing.T) {
	m := followerWithData(t)
	m.deliverSnapshot("second", 40, 6)
	if err := m.turn(); err != nil { // starts the installation
		t.Fatal(err)
	}
	m.worker.SetDiskUsage(worker.Full, []ring.NodeID{2})
	m.settle()
	if got := m.snapshots["second"]; got == nil {
		t.Fatal("installed on a full disk")
	}
	m.worker.SetDiskUsage(worker.Normal, nil)
	m.settle()
	if got := m.get(0, "k"); got != "second" {
		t.Errorf("with free space again: %q", got)
	}
}
