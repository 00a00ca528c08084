package keys

import (
	"context"
	"errors"
	"testing"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

const testPartition = fakenode.LargePartition

func configOf(n *fakenode.Node) Config {
	return Config{
		Router: n.Router, Executor: n, Engine: n.Engine(),
		DiskUsage: func() (usage worker.DiskUsage) { return usage }, Corrupt: func(ring.PartitionID, error) {},
	}
}

// largeStore is the store of a node that leads the test partition.
func largeStore(t *testing.T) *Store {
	t.Helper()
	e := fakenode.LargeReplica(t)
	return NewStore(Config{
		Router: router.New(func() ring.NodeID { return 1 }), Engine: e, Executor: viewing{engine: e},
		Corrupt: func(p ring.PartitionID, err error) { t.Logf("partition %d: %v", p, err) },
	})
}

// In a replica that is removed or replaced, an absent key means nothing.
func TestReadOfRemovedReplica(t *testing.T) {
	t.Parallel()
	for name, change := range fakenode.Removals(t) {
		t.Run(name, func(t *testing.T) {
			var notLeader *replica.NotLeaderError
			s := largeStore(t)
			change(s.cfg.Engine.(engine.Engine))
			for _, key := range []string{"absent", "k63"} { // while a damaged replica is replaced, it shows overwritten values
				if it, err := s.getStale(t.Context(), testPartition, []byte(key)); !errors.As(err, &notLeader) {
					t.Errorf("stale get of %s: %d bytes, %v", key, len(it.Value), err)
				}
			}
		})
	}
}

func TestReadOfReplica(t *testing.T) {
	s := largeStore(t)
	for _, stale := range []bool{false, true} {
		it, err := s.getLocal(t.Context(), testPartition, getRequest{[]byte("k1"), stale})
		if err != nil || len(it.Value) != fakenode.LargeValue {
			t.Errorf("get, stale %t: %d bytes, %v", stale, len(it.Value), err)
		}
		if _, err := s.getLocal(t.Context(), testPartition, getRequest{[]byte("absent"), stale}); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("get, stale %t: %v", stale, err)
		}
	}
}

// viewing confirms every read of keys, and gives a view of its engine.
type viewing struct {
	Executor
	engine executor.Engine
}

func (viewing) Damaged(ring.PartitionID) bool { return false }

func (viewing) Suspended() bool { return false }

func (viewing) Started() bool { return true }

func (viewing) Clock(ring.PartitionID) (command.Millis, bool) { return 1, true }

func (e viewing) View(context.Context, ring.PartitionID, [][]byte, [][]byte) (engine.View, error) {
	return e.engine.View(), nil
}

func (e viewing) FollowerView(context.Context, ring.PartitionID, ...[]byte) (engine.View, command.Millis, bool) {
	return e.engine.View(), 1, true
}

func (e viewing) ViewAll(context.Context, []executor.KeysRead, func()) engine.View {
	return e.engine.View()
}

func TestEveryReadReportsDamage(t *testing.T) {
	key := []byte("k1")
	keys := [][]byte{key}
	cfg := largeStore(t).cfg
	b := cfg.Engine.(engine.Engine).Batch()
	if err := errors.Join(b.Set(layout.AppendItemKey(nil, testPartition, key), []byte{0xff}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	reported := false
	cfg.Corrupt = func(_ ring.PartitionID, err error) { reported = reported || errors.Is(err, engine.ErrCorrupt) }
	s, x, ctx := &Store{cfg: cfg}, &Txns{cfg: cfg}, t.Context()
	for name, read := range map[string]func(){
		"get at the leader":  func() { _, _ = s.getLocal(ctx, testPartition, getRequest{key: key}) },
		"stale get":          func() { _, _ = s.getStale(ctx, testPartition, key) },
		"get at a follower":  func() { _, _, _ = s.GetAsFollower(ctx, testPartition, key) },
		"keys at the leader": func() { _, _ = x.readKeysLocal(ctx, testPartition, readKeysRequest{keys: keys}) },
		"keys at a follower": func() { _, _, _ = x.ReadKeysAsFollower(ctx, testPartition, keys) },
		"parts":              func() { _, _ = x.readPartsLocal(ctx, 0, []command.PartKeys{{Partition: testPartition, Keys: keys}}) },
	} {
		reported = false
		if read(); !reported {
			t.Errorf("%s has met a damaged item, and has not reported it", name)
		}
	}
}

// A damaged replica may show overwritten values. It answers only if no other node leads, and for the tokens of its own node.
func TestStaleReadsOfADamagedReplica(t *testing.T) {
	n := fakenode.New(t, nil, nil)
	for i, c := range []struct {
		p                ring.PartitionID
		leader           ring.NodeID
		damaged, refused bool
	}{{0, 2, true, true}, {0, 2, false, false}, {0, 1, true, false}, {ring.MetaPartition, 2, true, false}} {
		n.AllDamaged = c.damaged
		n.Router.Learn(c.p, c.leader, uint64(i+2))
		if _, err := NewStore(configOf(n)).getStale(t.Context(), c.p, []byte("absent")); errors.Is(err, replica.ErrDropped) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The router repeats Transact, so that must take no command that may be applied only once.
func TestTransactTakesOnlyCommandsOfTransactions(t *testing.T) {
	n := fakenode.New(t, nil, nil) // it applies nothing
	x := &Txns{cfg: configOf(n)}
	prepare := command.Append(nil, &command.Command{Kind: command.KindPrepare, Txn: &command.Txn{Prepare: &command.Prepare{}}})
	for _, cmd := range [][]byte{
		prepare[:1], (&Write{Key: []byte("k")}).command(), command.Append(nil, &command.Command{Kind: command.KindPurge, Limit: 1}),
	} {
		if _, err := x.transactLocal(t.Context(), 0, cmd); !errors.Is(err, router.ErrMalformed) {
			t.Errorf("%x: %v", cmd, err)
		}
	}
}
