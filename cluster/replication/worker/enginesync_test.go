package worker_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

func (m *testNode) meta(p ring.PartitionID) layout.Meta {
	m.t.Helper()
	v := m.engine.View()
	defer v.Close()
	meta, err := layout.ReadMeta(v, p)
	if err != nil {
		m.t.Fatal(err)
	}
	return meta
}

func TestBootstrapIsDurable(t *testing.T) {
	m := newTestNode(t)
	m.rng = rand.New(worstCase{})
	m.bootstrap()
	m.powerCut()
	m.open()
	m.settle()
	a := m.ask(put(0, "k", "v"))
	m.settle()
	a.want(t, nil)
}

// Writes only wait for the log. It keeps all entries until the engine has synced them.
func TestLogKeepsEntriesUntilEngineSync(t *testing.T) {
	for ticks := 1; ticks < 45; ticks++ {
		m := newTestNode(t)
		m.keepEntries = 1
		m.bootstrap()
		m.open()
		m.settle()
		for i := range ticks {
			a := m.ask(put(0, fmt.Sprint(i), "v"))
			m.settle()
			a.want(t, nil)
			m.passTime(100 * time.Millisecond)
		}
		before := m.meta(0)
		m.rng = rand.New(worstCase{})
		m.powerCut()
		if lag := before.Applied - m.meta(0).Applied; lag > 10+2 {
			t.Fatalf("after %d ticks: the engine lost %d entries, of more than a second", ticks, lag)
		}
		m.open()
		m.settle()
		for i := range ticks {
			if got := m.get(0, fmt.Sprint(i)); got != "v" {
				t.Fatalf("after %d ticks: key %d is %q", ticks, i, got)
			}
		}
	}
}

// addNode adds a second node to the cluster, so that the leader of every group adds a replica there.
func (m *testNode) addNode() {
	m.t.Helper()
	next, _, err := m.worker.State().Admit(meta.JoinRequest{
		ClusterID: "c", UUID: "v", Name: "b", HTTP: "h", Peer: "p", Gossip: "g", Weight: 1,
	}, func(ring.NodeID) bool { return true })
	if err != nil {
		m.t.Fatal(err)
	}
	value, err := next.Encode()
	if err != nil {
		m.t.Fatal(err)
	}
	a := m.ask(put(ring.MetaPartition, meta.Key, string(value)))
	m.settle()
	a.want(m.t, nil)
}

// A node must not forget a configuration that is in use. Otherwise the members of an older one could elect it, here the node
// alone.
func TestConfigurationIsDurableBeforeItIsUsed(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	m.addNode()
	m.passTime(400 * time.Millisecond)
	learners := func() []uint64 {
		conf, err := replica.DecodeConf(m.meta(0).Conf)
		if err != nil {
			t.Fatal(err)
		}
		return conf.GetLearners()
	}
	want := learners()
	if len(want) == 0 {
		t.Fatal("no learner was added, so the test shows nothing")
	}
	m.rng = rand.New(worstCase{})
	m.powerCut()
	if got := learners(); !slices.Equal(got, want) {
		t.Fatalf("learners %v after the power cut, %v before", got, want)
	}
}

// changeAddress submits a cluster state in which the node has another gossip address.
func (m *testNode) changeAddress() *answer {
	m.t.Helper()
	moved := *m.worker.State()
	moved.Nodes = slices.Clone(moved.Nodes)
	moved.Nodes[0].Gossip = "elsewhere"
	value, err := moved.Encode()
	if err != nil {
		m.t.Fatal(err)
	}
	return m.ask(put(ring.MetaPartition, meta.Key, string(value)))
}

// After a crash a node looks for the others at the addresses that its engine has.
func TestNewAddressIsDurableWhenItIsReported(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	a := m.changeAddress()
	m.settle()
	a.want(t, nil)
	want := m.meta(ring.MetaPartition).Applied
	m.rng = rand.New(worstCase{})
	m.powerCut()
	if got := m.meta(ring.MetaPartition).Applied; got != want {
		t.Errorf("the engine has entry %d after the power cut, want %d", got, want)
	}
}

// failingSync is an engine whose Sync returns err.
type failingSync struct {
	engine.Engine
	err error
}

func (e *failingSync) Sync() error { return e.err }

// A failed sync is final, also if its cause is damage. It is no damage of the metadata replica.
func TestFailedSyncOfNewAddressIsFinal(t *testing.T) {
	m, e := newTestNode(t), &failingSync{}
	m.wrapEngine = func(inner engine.Engine) engine.Engine { e.Engine = inner; return e }
	m.bootstrap()
	m.open()
	m.settle()
	e.err = fmt.Errorf("%w: %w", engine.ErrFailed, engine.ErrCorrupt)
	m.changeAddress()
	if err := m.turn(); !errors.Is(err, engine.ErrFailed) || m.worker.Damaged(ring.MetaPartition) {
		t.Errorf("the turn returned %v; the metadata replica is damaged: %t", err, m.worker.Damaged(ring.MetaPartition))
	}
}

// Data of a deleted replica does not return in a new one.
func TestDeletionIsDurableBeforeNewReplica(t *testing.T) {
	m := followerWithData(t)
	if err := m.worker.DestroyReplica(0, follower); err != nil {
		t.Fatal(err)
	}
	m.settle()
	successor := follower + 1
	m.worker.Deliver(0, &raftpb.Message{
		Type: raftpb.MsgHeartbeat.Enum(), To: new(uint64(successor)), From: new(uint64(leader)), Term: new(uint64(9)),
	})
	if s, _ := m.log.HardState(0); s.Removed || s.Replica != uint64(successor) {
		t.Fatalf("no new replica was created, so the test shows nothing: %+v", s)
	}
	m.rng = rand.New(worstCase{})
	m.powerCut()
	if err := m.tryOpen(2); err != nil {
		t.Fatal(err)
	}
	if got := m.meta(0).Applied; got != 0 {
		t.Errorf("the new replica starts at index %d of the deleted one", got)
	}
}

// A deletion that a power loss has undone is repeated.
func TestDeletionIsRepeatedAfterCrash(t *testing.T) {
	for s := range seed.Series(t, 20) {
		m := followerWithData(t)
		if err := m.worker.DestroyReplica(0, follower); err != nil {
			t.Fatal(err)
		}
		m.settle()
		m.rng = rand.New(rand.NewPCG(s, 1))
		m.powerCut()
		if err := m.tryOpen(2); err != nil {
			t.Fatal(err)
		}
		m.settle()
		v := m.engine.View()
		left, err := layout.Partitions(v)
		v.Close()
		if err != nil || len(left) > 0 {
			t.Fatalf("seed %d: partitions %v remain, %v", s, left, err)
		}
	}
}

// Within a second the engine has stored, durably, the last durable record of the log, votes included.
func TestEngineMarksTheLog(t *testing.T) {
	m := followerWithData(t)
	m.worker.Deliver(0, vote(leader, 5))
	m.settle()
	voted := m.log.Durable()
	m.passTime(1100 * time.Millisecond)
	m.rng = rand.New(worstCase{})
	m.powerCut()
	v := m.engine.View()
	defer v.Close()
	if got, err := layout.DurableLogRecord(v); err != nil || got < voted {
		t.Errorf("mark %d, %v; the vote is in record %d", got, err, voted)
	}
}

func TestFailedDeletionIsFinal(t *testing.T) {
	m := followerWithData(t)
	m.failAfter = 0
	if err := m.worker.DestroyReplica(0, follower); !errors.Is(err, errDisk) {
		t.Fatalf("the deletion returned %v", err)
	}
	m.worker.Deliver(0, vote(leader, 5))
	if err := m.turn(); !errors.Is(err, errDisk) {
		t.Errorf("the turn returned %v", err)
	}
}
