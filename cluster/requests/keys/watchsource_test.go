package keys

import (
	"context"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/command"
)

// withLocks has a locked key and a locked range, and notes the keys that reads wait for.
type withLocks struct {
	Executor
	awaited []string
}

func (*withLocks) ConfirmAll(context.Context, []ring.PartitionID) (executor.Leaderships, error) {
	return executor.Leaderships{}, nil
}

func (*withLocks) Locks(context.Context, *executor.Leaderships, []byte, []byte) ([]executor.LockedPartition, error) {
	return []executor.LockedPartition{{Partition: testPartition, Keys: [][]byte{[]byte("key")}, Ranges: [][]byte{[]byte("{range}")}}}, nil
}

func (e *withLocks) ConfirmKeyRead(_ context.Context, _ ring.PartitionID, key []byte) (command.Millis, error) {
	e.awaited = append(e.awaited, string(key))
	return 1, nil
}

// Otherwise a new watch would report changes that were acknowledged before it began.
func TestNewWatchWaitsForKeysAndRanges(t *testing.T) {
	changes, err := changelog.Open(t.TempDir(), changelog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = changes.Close() })
	changes.SetApplied(testPartition, 5)
	e := &withLocks{}
	s := &WatchSource{cfg: Config{Executor: e}, changes: changes}
	index, err := s.appliedIndexLocal(t.Context(), testPartition, struct{}{})
	if index != 5 || err != nil || !slices.Equal(e.awaited, []string{"key", "{range}"}) {
		t.Errorf("index %d, %v, after waiting for %q", index, err, e.awaited)
	}
}

// A watch that began at the index of a deposed leader would report changes that were acknowledged before.
func TestWatchStartsOnlyAtConfirmedIndexes(t *testing.T) {
	changes, err := changelog.Open(t.TempDir(), changelog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = changes.Close() })
	for p := range ring.PartitionID(fakenode.Partitions - 1) {
		changes.SetApplied(p, 5)
	}
	n := fakenode.New(t, nil, nil)
	s := NewWatchSource(configOf(n), changes, nil, nil)
	if index, err := s.appliedIndexLocal(t.Context(), fakenode.Partitions-1, struct{}{}); err == nil {
		t.Errorf("a removed replica has the index %d", index)
	}
	n.ExecutorFault = router.ErrOverloaded
	for n.Failing = 1; n.Failing <= 3; n.Failing++ { // the partition, the confirmation, the locks
		n.Calls.Store(0)
		if index, err := s.appliedIndexLocal(t.Context(), 1, struct{}{}); err == nil {
			t.Errorf("call %d fails, and the index is %d", n.Failing, index)
		}
		n.Calls.Store(0)
		if indexes, err := s.appliedIndexesLocal(t.Context(), 0, []ring.PartitionID{1}); err == nil && indexes[0] != 0 {
			t.Errorf("call %d fails, and the indexes are %v", n.Failing, indexes)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if indexes, err := s.AppliedIndexes(ctx); err == nil {
		t.Errorf("a partition has no index, and the indexes are %v", indexes)
	}
}
