package executor

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/locktable"
)

// soleLeader returns the state of a group's only voter, whose reads are confirmed without a question.
func soleLeader(p ring.PartitionID, term uint64) worker.ReplicaState {
	id := replica.MakeID(1, 1)
	return worker.ReplicaState{Locks: new(locktable.Filter), ReplicaState: readindex.ReplicaState{
		Group: p, Replica: id, Term: term, Leading: true, Leader: id, Serving: true, Commit: 1, Applied: 1, Voters: []uint64{uint64(id)},
	}}
}

// confirming returns an Executor without a worker that has these replicas.
func confirming(states ...worker.ReplicaState) *Executor {
	e := New(Config{Tick: time.Hour, StartTime: time.Now(), Router: router.New(func() ring.NodeID { return 1 })})
	e.started.Store(true)
	e.reads.ReplicasChanged(states)
	return e
}

// whenWaiting is a context that calls fn when a request that has begun waits for its result.
type whenWaiting struct {
	context.Context //nolint:containedctx // it is one
	fn              func()
}

func (c whenWaiting) Done() <-chan struct{} {
	c.fn()
	return c.Context.Done()
}

// The locks and the progress of the earlier term would say nothing about what another leader has committed in between.
func TestJointConfirmationFailsIfALeadershipChanges(t *testing.T) {
	for term, want := range map[uint64]error{1: nil, 3: readindex.ErrUnconfirmed} {
		first := soleLeader(0, 1)
		e := confirming(first, soleLeader(1, 1))
		first.Term = term
		ctx := whenWaiting{t.Context(), func() { e.reads.ReplicasChanged([]worker.ReplicaState{first}) }}
		if _, err := e.confirmJointly(ctx, []ring.PartitionID{0, 1}); !errors.Is(err, want) {
			t.Errorf("from term 1 to %d: %v, want %v", term, err, want)
		}
	}
}

func TestReplicaThatRefusesConfirmsNoRead(t *testing.T) {
	refusing, lagging := soleLeader(0, 1), soleLeader(0, 1)
	refusing.Refusal, lagging.Applied = errors.New("halted"), 0
	if _, err := confirming(refusing).ConfirmRead(t.Context(), 0); !errors.Is(err, refusing.Refusal) {
		t.Errorf("refusal before the read: %v", err)
	}
	e := confirming(lagging)
	ctx := whenWaiting{t.Context(), func() { e.reads.ReplicasChanged([]worker.ReplicaState{refusing}) }}
	if _, err := e.ConfirmRead(ctx, 0); !errors.Is(err, refusing.Refusal) {
		t.Errorf("refusal while the read waits: %v", err)
	}
}
