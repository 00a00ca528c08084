package worker_test

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	trioGroups = 48
	trioWrites = 8 // that each node proposes in a turn
)

// BenchmarkReplicated measures puts through the workers of all replicas: three nodes with disks in memory. Each leads a third
// of the groups and proposes 8 puts of 256 bytes a turn.
func BenchmarkReplicated(b *testing.B) {
	nodes := newTrio(b)
	for range 10 { // elections
		trioRound(b, nodes)
	}
	c := command.Command{Kind: command.KindPut, Key: []byte("k"), Value: make([]byte, 256)}
	answered := 0
	done := func(op *worker.Op) {
		if answered++; op.Err != nil {
			b.Fatal(op.Err)
		}
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i := range b.N {
		at := i % len(nodes)
		p := ring.PartitionID(i * 7 % (trioGroups / 3) * 3)
		nodes[at].worker.Submit(&worker.Op{
			Group: p + ring.PartitionID(at), Kind: worker.Write, Data: command.Append(nil, &c), Done: done,
		})
		if (i+1)%(trioWrites*len(nodes)) == 0 {
			trioRound(b, nodes)
		}
	}
	for range 5 {
		trioRound(b, nodes)
	}
	if answered != b.N {
		b.Fatalf("%d of %d are answered", answered, b.N)
	}
}

// trioNode is one of three nodes. frame has the encoded messages to it.
type trioNode struct {
	worker *worker.Worker
	others map[ring.NodeID]*trioNode
	frame  []byte
	now    time.Duration
}

func newTrio(b testing.TB) []*trioNode {
	all := make(map[ring.NodeID]*trioNode)
	var nodes []*trioNode
	for id := ring.NodeID(1); id <= 3; id++ {
		n := &trioNode{others: all}
		all[id], nodes = n, append(nodes, n)
		n.open(b, id)
	}
	for p := range ring.PartitionID(trioGroups) {
		at := int(p) % 3
		nodes[at].worker.Deliver(p, &raftpb.Message{
			Type: raftpb.MsgTimeoutNow.Enum(), To: new(uint64(trioID(at))), From: new(uint64(trioID((at + 1) % 3))), Term: new(uint64(1)),
		})
	}
	return nodes
}

func trioID(i int) replica.ID { return replica.MakeID(ring.NodeID(i+1), 1) }

// open starts a node with a replica of every group.
func (n *trioNode) open(b testing.TB, id ring.NodeID) {
	b.Helper()
	log, err := raftlog.Open(memfs.New(), dir, raftlog.Options{ID: 1, SegmentBytes: 1 << 20})
	if err != nil {
		b.Fatal(err)
	}
	engine, err := memdb.NewDisk().Open(memdb.Options{})
	if err != nil {
		b.Fatal(err)
	}
	conf := replica.EncodeConf(&raftpb.ConfState{Voters: []uint64{uint64(trioID(0)), uint64(trioID(1)), uint64(trioID(2))}})
	var lb raftlog.Batch
	view, eb := engine.View(), engine.Batch()
	defer view.Close()
	for p := range ring.PartitionID(trioGroups) {
		part, err := storage.OpenPartition(view, p)
		if err == nil {
			err = part.SetConf(10, 1, conf)
		}
		if err == nil {
			err = part.Flush(eb)
		}
		if err != nil {
			b.Fatal(err)
		}
		lb.Reset(p, 10, 1)
		lb.SetHardState(p, raftlog.HardState{Replica: uint64(trioID(int(id) - 1)), Term: 1, Commit: 10})
	}
	if err := eb.Commit(); err != nil {
		b.Fatal(err)
	}
	if err := log.Write(&lb, true); err != nil {
		b.Fatal(err)
	}
	n.worker, err = worker.Open(worker.Config{
		Node: id, Log: log, Engine: engine, Outbox: n, States: noListener{}, BatchDelay: 10 * time.Millisecond,
	}, 0)
	if err != nil {
		b.Fatal(err)
	}
}

// trioRound delivers the messages and takes a turn of every node.
func trioRound(b testing.TB, nodes []*trioNode) {
	for _, n := range nodes {
		payload := n.frame
		for len(payload) > 0 {
			_, body, rest, err := wire.NextEnvelope(payload)
			if err != nil {
				b.Fatal(err)
			}
			payload = rest
			group, m, err := wire.DecodeRaft(slices.Clone(body))
			if err != nil {
				b.Fatal(err)
			}
			n.worker.Deliver(ring.PartitionID(group), m)
		}
		n.frame = n.frame[:0]
		n.now += 2 * time.Millisecond
		if err := n.worker.Turn(n.now); err != nil {
			b.Fatal(err)
		}
	}
}

// Send, Flush and SendSnapshot are the worker's Outbox.
func (n *trioNode) Send(to ring.NodeID, p ring.PartitionID, m *raftpb.Message) bool {
	other := n.others[to]
	other.frame = wire.AppendRaftEnvelope(other.frame, uint16(p), m)
	return true
}

func (n *trioNode) Flush() {}

func (n *trioNode) SendSnapshot(s worker.OutgoingSnapshot) { s.View.Close() }

// noListener is a worker.StateListener that does nothing.
type noListener struct{}

func (noListener) ReplicasChanged([]worker.ReplicaState) {}
func (noListener) ReplicaRemoved(ring.PartitionID)       {}
