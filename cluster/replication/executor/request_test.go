package executor

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/locktable"
)

type closedView struct {
	engine.View
	closed int
}

func (v *closedView) Close() { v.closed++ }

// The answer to an abandoned request closes its view.
func TestAbandonedRequestsLeaveNoView(t *testing.T) {
	for _, c := range []struct {
		stage  uint32
		closed int
	}{{pending, 0}, {abandoned, 1}} {
		r, ok := newRequest().(*request)
		if !ok {
			t.Fatal("no request")
		}
		v := &closedView{}
		r.e = &Executor{loop: &loop{}}
		r.stage.Store(c.stage)
		r.Op.View = v
		r.Op.Done(&r.Op)
		if v.closed != c.closed || len(r.ended) != 1-c.closed {
			t.Errorf("stage %d: closed %d times, %d answers", c.stage, v.closed, len(r.ended))
		}
	}
}

// Abandoned reads are forgotten: those of a group that cannot serve must not fill the queue for all others.
func TestAbandonedReadsAreForgotten(t *testing.T) {
	e := New(Config{Tick: time.Second, StartTime: time.Now()})
	e.started.Store(true)
	e.reads.ticking = true // no goroutine ticks
	const serving, silent, self = 7, 8, 1
	stand := func(s readindex.ReplicaState) {
		s.Replica, s.Term, s.Leading, s.Voters = self, 1, true, []uint64{self}
		e.reads.ReplicasChanged([]worker.ReplicaState{{ReplicaState: s, Locks: new(locktable.Filter)}})
	}
	stand(readindex.ReplicaState{Group: serving, Serving: true})
	stand(readindex.ReplicaState{Group: silent})
	var gone atomic.Bool
	groups := slices.Repeat([]GroupRead{{Partition: silent, Tags: []int{0}, Abandoned: &gone}}, maxWaitingOps/2)
	e.ConfirmReads(groups, func(g *GroupRead) { t.Errorf("a group has ended: %v", g.Err) })
	gone.Store(true)
	for range maxWaitingOps / 2 {
		q := e.newRequest(silent, worker.Read)
		q.confirmOnly = true
		if err := e.reads.begin(q); err != nil {
			t.Fatal(err)
		}
		q.stage.Store(abandoned)
	}
	if _, err := e.ConfirmRead(t.Context(), serving); !errors.Is(err, router.ErrOverloaded) {
		t.Fatalf("a read too many: %v", err)
	}
	e.reads.change(func() { e.reads.index.Cancel(isAbandoned) })
	if _, err := e.ConfirmRead(t.Context(), serving); err != nil || e.reads.index.Pending() > 0 {
		t.Errorf("after they were forgotten: %v, and %d are pending", err, e.reads.index.Pending())
	}
}
