package keys

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// lateLeader confirms a follower's read only at one try.
type lateLeader struct {
	Executor
	engine           engine.Engine
	late             bool
	tries, confirmAt int
}

func (l *lateLeader) LeaderLate(ring.PartitionID) bool { return l.late }

func (l *lateLeader) FollowerView(context.Context, ring.PartitionID, ...[]byte) (engine.View, command.Millis, bool) {
	if l.tries++; l.tries != l.confirmAt {
		return nil, 0, false
	}
	return l.engine.View(), 1, true
}

// storeBehind returns a follower of leader that has a value of this size for the key "k".
func storeBehind(t *testing.T, leader *lateLeader, size int) *Store {
	t.Helper()
	e := memdb.New()
	v, b := e.View(), e.Batch()
	defer v.Close()
	part, err := storage.OpenPartition(v, testPartition)
	if err != nil {
		t.Fatal(err)
	}
	put := command.Command{Kind: command.KindPut, Key: []byte("k"), Value: make([]byte, size)}
	if _, err := part.Apply(b, 1, 1, command.Append(nil, &put)); err != nil || part.Flush(b) != nil || b.Commit() != nil {
		t.Fatal("the put failed:", err)
	}
	leader.engine = e
	return &Store{cfg: Config{Engine: e, Executor: leader}}
}

func TestOnlyLargeGetsWaitForALateLeader(t *testing.T) {
	for name, c := range map[string]struct {
		size      int
		leader    lateLeader
		tries     int
		readsHere bool
	}{
		"large":             {largeValue, lateLeader{late: true, confirmAt: 3}, 3, true},
		"never confirmed":   {largeValue, lateLeader{late: true}, largeGetTries, false},
		"small":             {largeValue - 1, lateLeader{late: true, confirmAt: 1}, 0, false},
		"a punctual leader": {largeValue, lateLeader{confirmAt: 1}, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := storeBehind(t, &c.leader, c.size)
			item, ok, err := s.getLargeAsFollower(t.Context(), testPartition, []byte("k"))
			if err != nil || ok != c.readsHere || ok && len(item.Value) != c.size || c.leader.tries != c.tries {
				t.Errorf("%s: read %d bytes here (%t, %v) after %d tries, want %d tries", name, len(item.Value), ok, err, c.leader.tries, c.tries)
			}
		})
	}
}

func TestLargeGetLeavesTimeToAskTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = 100 * time.Millisecond
		s, began := storeBehind(t, &lateLeader{late: true}, largeValue), time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		if _, ok, _ := s.getLargeAsFollower(ctx, testPartition, []byte("k")); ok || time.Since(began) > timeout/2 {
			t.Errorf("the follower took %v of %v; it has read the value: %t", time.Since(began), timeout, ok)
		}
	})
}
