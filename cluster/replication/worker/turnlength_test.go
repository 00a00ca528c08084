package worker_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// Health, the ticks of all groups and every request of the node wait for the end of a turn. So a turn must not apply a whole backlog of
// small entries.
func TestTurnThatAppliesABacklogIsShort(t *testing.T) {
	tier.Long(t)
	const entries = 400_000
	m := newTestNode(t)
	m.segmentBytes = 16 << 20
	m.openDisks()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(tables)
	defer e.Close()
	w, err := worker.Open(worker.Config{Node: 2, Log: m.log, Engine: e, Outbox: discard{}, ElectionTicks: 15, HeartbeatTicks: 5}, 0)
	if err != nil {
		t.Fatal(err)
	}
	m.worker = w
	settle := func() {
		for more := true; more; more = w.Busy() {
			if err := w.Turn(0); err != nil {
				t.Fatal(err)
			}
		}
	}
	m.deliverSnapshot("first", 20, 3)
	settle()
	rng := rand.New(rand.NewPCG(1, 1))
	for at, term := uint64(20), uint64(3); at < 20+entries; at, term = at+10_000, 4 {
		msg := appendFrom(4, at, term, 10_000, 20)
		for _, e := range msg.GetEntries() {
			e.Data = put(0, fmt.Sprintf("key/%08d", rng.IntN(1e8)), strings.Repeat("v", 16)).Data
		}
		w.Deliver(0, msg)
		settle()
	}
	w.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(follower)), From: new(uint64(leader)), Term: new(uint64(4)), Commit: new(uint64(20 + entries)),
	})
	began := w.Status()[0].Applied
	if err := w.Turn(0); err != nil {
		t.Fatal(err)
	}
	applied := w.Status()[0].Applied - began
	if applied == 0 || applied > 50_000 {
		t.Errorf("one turn applied %d entries; want 1 to 50,000", applied)
	}
}

type discard struct{}

func (discard) Send(ring.NodeID, ring.PartitionID, *raftpb.Message) bool { return true }
func (discard) Flush()                                                   {}
func (discard) SendSnapshot(s worker.OutgoingSnapshot)                   { s.View.Close() }
