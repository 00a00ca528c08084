package server_test

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/repair/scrub"
	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/budget"
	sample "github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// fakePartition is the partition of all keys of a fakeStore.
const fakePartition ring.PartitionID = 12

// fakeStore is a Store in memory. Its keys do not expire, and it knows no consumer groups.
type fakeStore struct {
	fakeLocks
	fakeOperator
	before func(ctx context.Context, op string) error // if set, runs first; its error is the answer

	mu       sync.Mutex // guards what follows
	items    map[string]keys.Item
	revision command.Version
	lists    []listing.List
	pageSize int // if set, pages have at most as many items
}

func newFakeStore() *fakeStore { return &fakeStore{items: make(map[string]keys.Item)} }

func itemOf(key string, value []byte, version command.Version) keys.Item {
	return keys.Item{Item: storage.Item{Key: []byte(key), Value: value, Version: version}}
}

func (f *fakeStore) enter(ctx context.Context, op string) error {
	if f.before == nil {
		return nil
	}
	return f.before(ctx, op)
}

func (f *fakeStore) Get(ctx context.Context, key []byte, consistency api.Consistency) (keys.Item, error) {
	if err := f.enter(ctx, "get "+string(consistency)); err != nil {
		return keys.Item{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	item, ok := f.items[string(key)]
	if !ok {
		return keys.Item{}, api.ErrNotFound
	}
	return item, nil
}

func (f *fakeStore) Write(ctx context.Context, w keys.Write) (server.WriteResult, error) {
	if w.Delete {
		return f.delete(ctx, w)
	}
	return f.put(ctx, w)
}

// Batch runs all operations at once, and reports each when it ends. It reports every write as one that has created its key.
func (f *fakeStore) Batch(ctx context.Context, b keys.Batch, ended func(indexes []int, last bool)) {
	done := make(chan int)
	for i := range b.Ops {
		go func() {
			switch op := &b.Ops[i]; {
			case op.Err != nil:
			case op.Get:
				op.Item, op.Err = f.Get(ctx, op.Key, api.Linearizable)
			default:
				_, op.Err = f.Write(ctx, op.Write)
				op.Status = command.StatusCreated
			}
			done <- i
		}()
	}
	for left := len(b.Ops); left > 0; left-- {
		ended([]int{<-done}, left == 1)
	}
}

func (f *fakeStore) put(ctx context.Context, p keys.Write) (server.WriteResult, error) {
	if err := f.enter(ctx, "put"); err != nil {
		return server.WriteResult{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	old, exists := f.items[string(p.Key)]
	if err := judge(p.Cond, old.Version); err != nil {
		return server.WriteResult{}, err
	}
	if p.KeepTTL {
		p.TTL = old.TTL
	}
	f.revision++
	f.items[string(p.Key)] = keys.Item{
		Item: storage.Item{Key: p.Key, Value: p.Value, ContentType: p.ContentType, Version: f.revision}, TTL: p.TTL, Partition: fakePartition,
	}
	return server.WriteResult{Version: f.revision, Created: !exists, Partition: fakePartition}, nil
}

func (f *fakeStore) delete(ctx context.Context, d keys.Write) (server.WriteResult, error) {
	if err := f.enter(ctx, "delete"); err != nil {
		return server.WriteResult{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := judge(d.Cond, f.items[string(d.Key)].Version); err != nil {
		return server.WriteResult{}, err
	}
	_, existed := f.items[string(d.Key)]
	delete(f.items, string(d.Key))
	f.revision++
	if !existed {
		return server.WriteResult{Partition: fakePartition}, nil
	}
	return server.WriteResult{Version: f.revision, Partition: fakePartition}, nil
}

// judge checks a condition for a key with this version, or 0 if the key does not exist.
func judge(c command.Condition, version command.Version) error {
	exists := version != 0
	holds := (!c.IfMatchAny || exists) && (!c.IfNoneMatchAny || !exists) &&
		(c.IfMatch == nil || slices.Contains(c.IfMatch, version)) && !slices.Contains(c.IfNoneMatch, version)
	if holds {
		return nil
	}
	return &api.ConditionError{Version: api.Version(version)}
}

func (f *fakeStore) List(ctx context.Context, q listing.List) (listing.Page, error) {
	if err := f.enter(ctx, "list"); err != nil {
		return listing.Page{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.lists = append(f.lists, q)
	if f.pageSize > 0 {
		q.Limit = min(q.Limit, f.pageSize)
	}
	var res listing.Page
	size := 0
	for _, key := range slices.Sorted(maps.Keys(f.items)) {
		if key < string(q.Start) || (q.End != nil && key >= string(q.End)) {
			continue
		}
		if len(res.Items) == q.Limit || size >= q.MaxBytes {
			res.Next = []byte(key)
			break
		}
		item := f.items[key]
		item.Size = len(item.Value)
		if q.KeysOnly || len(item.Value) == 0 {
			item.Value = nil // an empty value may well come as nil over a wire
		}
		if err := budget.Of(ctx).Take(int64(len(item.Value))); err != nil {
			return listing.Page{}, err
		}
		size += len(key) + len(item.Value)
		res.Items = append(res.Items, item)
	}
	return res, nil
}

func (f *fakeStore) Cluster(ctx context.Context) (api.Cluster, error) {
	return api.Cluster{
		ClusterID: "c1", Epoch: 7, Partitions: 2, Replication: 1,
		Nodes: []api.Node{{ID: "u1", Name: "n1", State: api.NodeActive, Alive: true, HTTP: "127.0.0.1:8080", Weight: 1, Replicas: 2, Leaders: 2}},
	}, f.enter(ctx, "cluster")
}

func (f *fakeStore) Ring(ctx context.Context) (api.Ring, error) {
	return api.Ring{Epoch: 7, Hash: api.HashXXH64, Partitions: []api.Partition{
		{ID: 0, Replicas: []string{"n1"}, Leader: "n1"}, {ID: 1, Replicas: []string{"n1"}, Leader: "n1"},
	}}, f.enter(ctx, "ring")
}

func (f *fakeStore) Partition(key []byte) (ring.PartitionID, error) {
	l, err := f.Locate(key)
	return l.Partition, err
}

func (f *fakeStore) Locate(key []byte) (api.Location, error) {
	return api.Location{Key: bytes.Clone(key), Partition: fakePartition, Replicas: []string{"n1"}, Leader: "n1"}, nil
}

func (f *fakeStore) Ready(ctx context.Context) error { return f.enter(ctx, "ready") }

func (*fakeStore) ReportGroup(context.Context, string, api.GroupReport) error { return nil }
func (*fakeStore) ForgetGroup(context.Context, string) error                  { return api.ErrNotFound }

func (*fakeStore) Metrics(context.Context) []sample.Sample {
	stats := cluster.Stats{
		Groups: []worker.GroupStatus{{Partition: 3, Role: "leader", Term: 4, Commit: 90, Applied: 89, Lag: 1, Keys: 5, Bytes: 600, Expired: 7}},
		Alive:  3, Dead: 1, Epoch: 7,
		EngineDisk: 1000, LogDisk: 2000, DiskFree: 3000, DiskSpace: 2,
		Scrub:    scrub.Stats{Passes: 6, LastEnd: time.Unix(1700000000, 0), Restored: 4, Damaged: 3},
		Replicas: selfcheck.Stats{Unequal: map[ring.PartitionID]int{7: 1, ring.MetaPartition: 0}, Replaced: 2},
		Expired:  11, ExpiryOverdue: 1500 * time.Millisecond, LocksHeld: 12, LockWaiters: 13,
	}
	stats.Fsync.Bounds = []time.Duration{time.Millisecond, 10 * time.Millisecond}
	stats.Fsync.Counts = []uint64{5, 2, 1}
	stats.Fsync.Sum = 50 * time.Millisecond
	return stats.Metrics()
}

// keys returns the stored keys in order.
func (f *fakeStore) keys() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Sorted(maps.Keys(f.items))
}
