package keyspace_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// halvesStore has two partitions. Transactions in the second are aborted, once one in the first has begun.
type halvesStore struct {
	keyspace.Store

	first error // of a transaction in the first partition
	begun chan struct{}
}

func (halvesStore) Partition(key []byte) ring.PartitionID { return ring.PartitionID(key[0] % 2) }
func (halvesStore) WriteMemory(int64) int64               { return 0 }

func (s halvesStore) Transact(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
	if s.Partition(r.Then[0].Key) == 1 {
		<-s.begun
		return nil, api.ErrUnavailable
	}
	close(s.begun)
	time.Sleep(time.Second) // so the abort is the first error
	return &txn.Outcome{Results: []command.OpResult{{Exists: true}}}, s.first
}

func TestDeletionThatFailsPartWayIsUnknown(t *testing.T) { synctest.Test(t, deletePartWay) }

func deletePartWay(t *testing.T) {
	t.Helper()
	var keys [][]byte
	for i := range 600 {
		keys = append(keys, []byte{byte(i), byte(i >> 8)})
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for first, want := range map[error]keyspace.Code{nil: keyspace.Unknown, api.ErrUnknownOutcome: keyspace.Unknown, api.ErrUnavailable: keyspace.Aborted} {
		_, err := keyspace.New(halvesStore{first: first, begun: make(chan struct{})}).DeleteMany(budget.NewContext(ctx, nil), keys)
		if err == nil || keyspace.AsError(err, false).Code != want {
			t.Errorf("the first piece gets %v: the command gets %v, want %s", first, err, want)
		}
	}
}

// slowStore has two partitions. A transaction takes a second.
type slowStore struct {
	halvesStore

	begun *[2]atomic.Int64 // transactions in each partition
}

func (s slowStore) Transact(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
	s.begun[s.Partition(r.Then[0].Key)].Add(1)
	time.Sleep(time.Second)
	return &txn.Outcome{}, nil
}

func TestDeletionWorksInAllPartitionsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var keys [][]byte
		for i := range 100 * keyspace.MaxKeys {
			keys = append(keys, []byte{byte(i), byte(i >> 8)})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		store, ended := slowStore{begun: new([2]atomic.Int64)}, make(chan error)
		go func() {
			_, err := keyspace.New(store).DeleteMany(budget.NewContext(ctx, nil), keys)
			ended <- err
		}()
		synctest.Wait()
		if a, b := store.begun[0].Load(), store.begun[1].Load(); a != 25 || b != 25 {
			t.Errorf("the partitions have got %d and %d of the first transactions, want 25 each", a, b)
		}
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}
