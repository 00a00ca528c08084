package membership

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// Of several changes of one entry only one succeeds, so no two processes get the same incarnation. A failed write is reported to all.
func TestCombinedChangesHaveTheirOwnResults(t *testing.T) {
	errWrite := errors.New("outcome unknown")
	for _, failure := range []error{nil, errWrite} {
		synctest.Test(t, func(t *testing.T) {
			const nodes = 10
			stored, writes := &meta.State{}, 0
			for i := range nodes {
				stored.Nodes = append(stored.Nodes, meta.Node{Weight: uint32(i)})
			}
			first := stored
			c := newCombiner(func(_ context.Context, fn func(*meta.State) (*meta.State, error)) (*meta.State, error) {
				time.Sleep(time.Second)
				next, _ := fn(stored)
				stored, writes = next, writes+1
				return next, failure
			})
			errs := make([]error, 2*nodes)
			var callers sync.WaitGroup
			for i := range errs {
				was, now := first.Nodes[i/2], first.Nodes[i/2]
				now.Incarnation++
				callers.Go(func() {
					errs[i] = c.change(t.Context(), func(s *meta.State) (*meta.State, error) { return replaceEntry(s, was, now) })
				})
			}
			callers.Wait()
			for i := range nodes {
				a, b := errs[2*i], errs[2*i+1]
				oneWins := a == nil && errors.Is(b, errEntryChanged) || b == nil && errors.Is(a, errEntryChanged)
				if failure == nil && !oneWins || failure != nil && (!errors.Is(a, failure) || !errors.Is(b, failure)) {
					t.Errorf("write: %v; the changes of node %d: %v, %v", failure, i, a, b)
				}
			}
			if writes > 2 || stored.Epoch != nodes {
				t.Errorf("%d writes, epoch %d", writes, stored.Epoch)
			}
		})
	}
}

func TestLateRecordOfAnEarlierStartIsIgnored(t *testing.T) {
	u := &meta.Upgrade{Builds: []meta.Build{{Node: 1, Incarnation: 2}}}
	if _, err := record(u, meta.Build{Node: 1, Incarnation: 1}); !errors.Is(err, meta.ErrNoChange) {
		t.Errorf("got %v", err)
	}
}
