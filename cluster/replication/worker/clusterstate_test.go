package worker_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// newestPut returns a put that only builds of the newest feature level understand.
func newestPut(key, value string) *worker.Op {
	c := command.Command{Kind: command.KindPut, Level: feature.Newest, Key: []byte(key), Value: []byte(value)}
	return &worker.Op{Kind: worker.Write, Data: command.Append(nil, &c)}
}

func TestNewCommandsWaitForTheirLevel(t *testing.T) {
	m := newLeader(t)
	m.follow(21)
	m.ask(newestPut("k", "early")).want(t, replica.ErrDropped)
	if err := m.worker.Raise(feature.Newest); err != nil {
		t.Fatal(err)
	}
	write := m.ask(newestPut("k", "in time"))
	m.settle()
	m.follow(22)
	write.want(t, nil)
	if got := m.get(0, "k"); got != "in time" {
		t.Errorf("k is %q", got)
	}
}

// If a leader proposes a command before the cluster is at its level, the first replica that would apply it stops. Otherwise
// replicas would differ, since an older build ignores what it does not know.
func TestEarlyCommandStopsNode(t *testing.T) {
	m := followerWithData(t)
	early := appendFrom(4, 20, 3, 1, 21)
	early.Entries[0].Data = newestPut("k", "early").Data
	m.worker.Deliver(0, early)
	err := m.turn()
	var convicted *worker.EarlyCommandError
	if !errors.As(err, &convicted) || convicted.Index != 21 || convicted.Level != feature.Newest || convicted.Cluster != feature.Oldest {
		t.Fatalf("got %v, want an EarlyCommandError at index 21", err)
	}
	if got := m.get(0, "k"); got != "first" {
		t.Errorf("k is %q, want it unchanged", got)
	}
}

func TestLevelOfANewClusterSurvivesARestart(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	if level := m.worker.Level(); level != feature.Newest {
		t.Errorf("a new cluster is at level %d, want %d", level, feature.Newest)
	}
	m.powerCut()
	m.open()
	if level := m.worker.Level(); level != feature.Newest {
		t.Errorf("after a power cut it is at level %d, want %d", level, feature.Newest)
	}
}

func TestLevelIsAdoptedFromTheMetadataPartition(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.lead()
	u, err := (&meta.Upgrade{Level: feature.Newest + 1}).Encode()
	if err != nil {
		t.Fatal(err)
	}
	op := put(ring.MetaPartition, meta.UpgradeKey, string(u))
	op.Done = func(*worker.Op) {}
	m.worker.Submit(op)
	var tooNew *worker.NewerClusterError
	for range 10 {
		if err = m.turn(); err != nil {
			break
		}
	}
	if !errors.As(err, &tooNew) || tooNew.Level != feature.Newest+1 {
		t.Fatalf("got %v, want a NewerClusterError", err)
	}
}

// Each report of a consumer group is such a write. A new state costs its decoding, and a message to every node.
func TestOtherMetadataLeavesTheStateAlone(t *testing.T) {
	m := newTestNode(t)
	m.bootstrap()
	m.open()
	m.settle()
	before := m.worker.State()
	a := m.ask(put(ring.MetaPartition, "report", "{}"))
	m.settle()
	a.want(t, nil)
	if m.worker.State() != before {
		t.Error("the state was decoded again")
	}
	m.addNode()
	if got := len(m.worker.State().Nodes); got != len(before.Nodes)+1 {
		t.Errorf("%d nodes after one was added to %d", got, len(before.Nodes))
	}
}
