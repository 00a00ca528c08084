package keys

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
	"github.com/ringkv/ringkv/storage/writeback"
)

const (
	testPartition = 7
	testKeys      = 64
	testValue     = 64 << 10 // bytes: an installation takes several steps
)

// confirming confirms every read. before runs at that moment: what it changes happens between the confirmation and the read.
type confirming struct {
	Executor
	before func()
}

func (c confirming) ConfirmAll(context.Context, []ring.PartitionID) (executor.Leaderships, error) {
	c.before()
	return executor.Leaderships{}, nil
}

func (confirming) Locks(context.Context, *executor.Leaderships, []byte, []byte) ([]executor.LockedPartition, error) {
	return nil, nil
}

// confirmedStore is the store of a node that leads the test partition, with testKeys keys. Each of its reads is confirmed, and
// before changes the engine then.
func confirmedStore(t *testing.T, before func(engine.Engine)) *Lister {
	t.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	e := writeback.New(tables)
	t.Cleanup(func() { _ = e.Close() })
	v := e.View()
	part, err := storage.OpenPartition(v, testPartition)
	v.Close()
	if err != nil {
		t.Fatal(err)
	}
	b := e.Batch()
	for i := range testKeys {
		put := command.Command{Kind: command.KindPut, Key: fmt.Appendf(nil, "k%d", i), Value: make([]byte, testValue)}
		if _, err := part.Apply(b, uint64(i+1), 1, command.Append(nil, &put)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(part.Flush(b), b.Commit()); err != nil {
		t.Fatal(err)
	}
	return NewLister(NewStore(Config{
		Router: router.New(func() ring.NodeID { return 1 }), Engine: e, Executor: confirming{before: func() { before(e) }},
		Corrupt: func(p ring.PartitionID, err error) { t.Logf("partition %d: %v", p, err) },
	}))
}

// drop removes the test partition's replica, step by step, up to so many steps.
func drop(t *testing.T, e engine.Engine, steps int) {
	t.Helper()
	d := snapshot.NewDropper(e, testPartition)
	for done := false; !done && steps > 0; steps-- {
		var err error
		if done, err = d.Step(); err != nil {
			t.Error(err)
			return
		}
	}
}

// beginInstall begins to install a snapshot in the test partition, with what it holds.
func beginInstall(t *testing.T, e engine.Engine, steps int) {
	t.Helper()
	v := e.View()
	var b bytes.Buffer
	err := snapshot.Write(v, testPartition, &b)
	v.Close()
	if err != nil {
		t.Error(err)
		return
	}
	in, err := snapshot.NewInstaller(e, testPartition, &b, "snapshot")
	for range steps {
		if err == nil {
			_, err = in.Step()
		}
	}
	if err != nil {
		t.Error(err)
	}
}

var firstItems = scanRequest{List: List{Limit: 10, MaxBytes: 8 << 20}, partitions: []ring.PartitionID{testPartition}}

// Between the confirmation of the leadership and the read, the replica is removed or a snapshot is installed. Then an absent
// key means nothing, and the next leader must be asked.
func TestReadOfRemovedReplica(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(e engine.Engine){
		"removed":           func(e engine.Engine) { drop(t, e, 1000) },
		"partly removed":    func(e engine.Engine) { drop(t, e, 2) },
		"install is marked": func(e engine.Engine) { beginInstall(t, e, 1) },
		"install begins":    func(e engine.Engine) { beginInstall(t, e, 2) },
		"install goes on":   func(e engine.Engine) { beginInstall(t, e, 4) },
	} {
		t.Run(name, func(t *testing.T) {
			var notLeader *replica.NotLeaderError
			s := confirmedStore(t, change).store
			change(s.cfg.Engine.(engine.Engine))
			for _, key := range []string{"absent", "k63"} { // while a damaged replica is replaced, it shows overwritten values
				if it, err := s.getStale(t.Context(), testPartition, []byte(key)); !errors.As(err, &notLeader) {
					t.Errorf("stale get of %s: %d bytes, %v", key, len(it.Value), err)
				}
			}
			resp, err := confirmedStore(t, change).scanLocal(t.Context(), firstItems)
			if err != nil || len(resp.notLed) != 1 || len(resp.Items) != 0 {
				t.Errorf("scan: %d items, not led %v, %v", len(resp.Items), resp.notLed, err)
			}
		})
	}
}

func TestReadOfReplica(t *testing.T) {
	l := confirmedStore(t, func(engine.Engine) {})
	l.store.cfg.Executor = viewing{engine: l.cfg.Engine}
	for _, stale := range []bool{false, true} {
		if it, err := l.store.getLocal(t.Context(), testPartition, getRequest{[]byte("k1"), stale}); err != nil || len(it.Value) != testValue {
			t.Errorf("get, stale %t: %d bytes, %v", stale, len(it.Value), err)
		}
		if _, err := l.store.getLocal(t.Context(), testPartition, getRequest{[]byte("absent"), stale}); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("get, stale %t: %v", stale, err)
		}
	}
	resp, err := l.scanLocal(t.Context(), firstItems)
	if err != nil || len(resp.notLed) != 0 || len(resp.Items) != 10 {
		t.Errorf("scan: %d items, not led %v, %v", len(resp.Items), resp.notLed, err)
	}
}

func (confirming) Damaged(ring.PartitionID) bool { return false }
func (confirming) ClientsWait() bool             { return false }

// viewing confirms every read of keys, and gives a view of its engine.
type viewing struct {
	confirming
	engine executor.Engine
}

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
	cfg := confirmedStore(t, func(engine.Engine) {}).cfg
	b := cfg.Engine.(engine.Engine).Batch()
	if err := errors.Join(b.Set(layout.AppendItemKey(nil, testPartition, key), []byte{0xff}), b.Commit()); err != nil {
		t.Fatal(err)
	}
	reported := false
	cfg.Level = func() feature.Level { return feature.Newest }
	cfg.Executor = viewing{engine: cfg.Engine}
	cfg.Corrupt = func(_ ring.PartitionID, err error) { reported = reported || errors.Is(err, engine.ErrCorrupt) }
	s, x, ctx := &Store{cfg: cfg}, &Txns{cfg: cfg}, t.Context()
	for name, read := range map[string]func(){
		"get at the leader":  func() { _, _ = s.getLocal(ctx, testPartition, getRequest{key: key}) },
		"stale get":          func() { _, _ = s.getStale(ctx, testPartition, key) },
		"get at a follower":  func() { _, _, _ = s.GetAsFollower(ctx, testPartition, key) },
		"keys at the leader": func() { _, _ = x.readKeysLocal(ctx, testPartition, readKeysRequest{keys: keys}) },
		"keys at a follower": func() { _, _, _ = x.ReadKeysAsFollower(ctx, testPartition, keys) },
		"parts":              func() { _, _ = x.readPartsLocal(ctx, 0, []PartKeys{{testPartition, keys}}) },
	} {
		reported = false
		if read(); !reported {
			t.Errorf("%s has met a damaged item, and has not reported it", name)
		}
	}
}

// Older builds know no step of a snapshot, and would not pause.
func TestSnapshotNeedsItsLevel(t *testing.T) {
	r := &Lister{cfg: Config{Level: func() feature.Level { return feature.Snapshots - 1 }}}
	if _, err := r.snapshot(t.Context(), nil, List{Limit: 1, Snapshot: true}); !errors.Is(err, ErrUpgradePending) {
		t.Error(err)
	}
}

// A damaged replica may show overwritten values. It answers only if no other node leads, and for the tokens of its own node.
func TestStaleReadsOfADamagedReplica(t *testing.T) {
	n := newListedNode(t, nil, nil)
	for i, c := range []struct {
		p                ring.PartitionID
		leader           ring.NodeID
		damaged, refused bool
	}{{0, 2, true, true}, {0, 2, false, false}, {0, 1, true, false}, {ring.MetaPartition, 2, true, false}} {
		n.damaged = c.damaged
		n.lister.cfg.Router.Learn(c.p, c.leader, uint64(i+2))
		if _, err := n.lister.store.getStale(t.Context(), c.p, []byte("absent")); errors.Is(err, replica.ErrDropped) != c.refused {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// The router repeats Transact, so that must take no command that may be applied only once.
func TestTransactTakesOnlyCommandsOfTransactions(t *testing.T) {
	n := newListedNode(t, nil, nil) // it applies nothing
	x := &Txns{cfg: n.lister.cfg}
	prepare := command.Append(nil, &command.Command{Kind: command.KindPrepare, Txn: &command.Txn{Prepare: &command.Prepare{}}})
	for _, cmd := range [][]byte{
		prepare[:1], (&Write{Key: []byte("k")}).command(), command.Append(nil, &command.Command{Kind: command.KindPurge, Limit: 1}),
	} {
		if _, err := x.transactLocal(t.Context(), 0, cmd); !errors.Is(err, router.ErrMalformed) {
			t.Errorf("%x: %v", cmd, err)
		}
	}
}
