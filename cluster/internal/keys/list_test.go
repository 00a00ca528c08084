package keys

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/executor"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/replica"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/changelog"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

const listedPartitions = 4

var listedGroups = []ring.PartitionID{0, 1, 2, 3, ring.MetaPartition}

// listedNode is the executor and the change log of a node that leads all partitions.
type listedNode struct {
	Executor
	t      *testing.T
	lister *Lister

	// Transactions hold the keys that differ. They have committed, and a read that waits for a key sees that.
	before, after             map[string]string
	engineBefore, engineAfter engine.Engine

	refuses func(ring.PartitionID) bool // the node does not lead a partition now
	damaged bool                        // all its replicas are

	calls                      atomic.Int64 // of the executor and of views
	failing                    int64        // the number of the call that fails
	executorFault, engineFault error
}

func newListedNode(t *testing.T, before, after map[string]string) *listedNode {
	r := router.New(func() ring.NodeID { return 1 })
	r.SetState(&meta.State{Partitions: listedPartitions})
	for _, p := range listedGroups {
		r.Learn(p, 1, 1)
	}
	n := &listedNode{t: t, before: before, after: after, refuses: func(ring.PartitionID) bool { return false }}
	n.engineBefore, n.engineAfter = engineWith(t, r.Ring(), before), engineWith(t, r.Ring(), after)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	n.lister = NewLister(NewStore(Config{
		Router: r, Executor: n, Engine: faultyEngine{n}, Changes: n, Level: func() feature.Level { return feature.Snapshots },
		Context: t.Context(), Go: tasks.Go, DiskUsage: func() (usage worker.DiskUsage) { return usage }, Corrupt: func(ring.PartitionID, error) {},
	}))
	return n
}

// engineWith returns an engine with a replica of each partition, and a complete key index.
func engineWith(t *testing.T, r *ring.Ring, items map[string]string) engine.Engine {
	t.Helper()
	e := memdb.New()
	err := storage.CreateIndex(e)
	for _, p := range listedGroups {
		v := e.View()
		part, failure := storage.OpenPartition(v, p)
		if v.Close(); failure != nil {
			t.Fatal(failure)
		}
		index := uint64(0)
		apply := func(c command.Command) {
			b := e.Batch()
			index++
			_, failure := part.Apply(b, index, 1, command.Append(nil, &c))
			err = errors.Join(err, failure, part.Flush(b), b.Commit())
		}
		apply(command.Command{Kind: command.KindDelete, Key: []byte("absent")})
		for key, value := range items {
			if token := strings.HasPrefix(key, meta.TokenPrefix); token && p == ring.MetaPartition || !token && r.Partition([]byte(key)) == p {
				apply(command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(value)})
			}
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// call counts a call, and returns fault if it is the one that fails.
func (n *listedNode) call(fault error) error {
	if n.calls.Add(1) == n.failing {
		return fault
	}
	return nil
}

func (n *listedNode) Leading(partitions []ring.PartitionID) (l executor.Leaderships) {
	for _, p := range partitions {
		err := n.call(n.executorFault)
		if n.refuses(p) {
			err = &replica.NotLeaderError{Partition: p}
		}
		if err != nil {
			l.Refused = append(l.Refused, executor.Refusal{Partition: p, Err: err})
		}
	}
	return l
}

func (n *listedNode) ConfirmAll(_ context.Context, partitions []ring.PartitionID) (executor.Leaderships, error) {
	return n.Leading(partitions), n.call(n.executorFault)
}

func (n *listedNode) Locks(context.Context, *executor.Leaderships, []byte, []byte) ([]executor.LockedPartition, error) {
	if err := n.call(n.executorFault); err != nil {
		return nil, err
	}
	locked, all := make([]executor.LockedPartition, listedPartitions), maps.Clone(n.before)
	maps.Copy(all, n.after)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if p := n.lister.cfg.Router.Ring().Partition([]byte(key)); n.before[key] != n.after[key] {
			locked[p].Partition, locked[p].Keys = p, append(locked[p].Keys, []byte(key))
		}
	}
	return slices.DeleteFunc(locked, func(l executor.LockedPartition) bool { return l.Keys == nil }), nil
}

func (n *listedNode) View(context.Context, ring.PartitionID, [][]byte, [][]byte) (engine.View, error) {
	if err := n.call(n.executorFault); err != nil {
		return nil, err
	}
	return faultyView{n.engineAfter.View(), n}, nil
}

func (n *listedNode) Damaged(ring.PartitionID) bool { return n.damaged }
func (*listedNode) ClientsWait() bool               { return false }
func (*listedNode) HurryPurges()                    {}
func (*listedNode) Through(ring.PartitionID) uint64 { return 1 }

func (*listedNode) Read(ring.PartitionID, uint64, int) (change.History, error) {
	return change.History{}, nil
}

type faultyEngine struct{ n *listedNode }

func (e faultyEngine) View() engine.View { return faultyView{e.n.engineBefore.View(), e.n} }

type faultyView struct {
	engine.View
	n *listedNode
}

func (v faultyView) Get(key []byte) ([]byte, error) {
	if err := v.n.call(v.n.engineFault); err != nil {
		return nil, err
	}
	return v.View.Get(key)
}

func (v faultyView) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if err := v.n.call(v.n.engineFault); err != nil {
		return err
	}
	return v.View.Scan(start, end, keysOnly, fn)
}

func (v faultyView) ScanReverse(start, end []byte, fn func(key, value []byte) (bool, error)) error {
	if err := v.n.call(v.n.engineFault); err != nil {
		return err
	}
	return v.View.ScanReverse(start, end, fn)
}

// listAll reads all pages of a listing. Unless that fails, they must have each committed key or its folder, in order and with its value.
func (n *listedNode) listAll(ctx context.Context, l List) error {
	n.t.Helper()
	what := fmt.Sprintf("%+v, call %d fails with %v or %v", l, n.failing, n.executorFault, n.engineFault)
	name := func(key []byte) string { return cmp.Or(string(l.folders().Of(key)), string(key)) }
	var got, want []string
	for _, key := range slices.Sorted(maps.Keys(n.after)) {
		want = append(want, name([]byte(key)))
	}
	if want = slices.Compact(want); l.Reverse {
		slices.Reverse(want)
	}
	if l.Stream != nil {
		defer l.Stream.Close()
	}
	for more := true; more; {
		budget.Of(ctx).Release()
		page, err := n.lister.List(ctx, l)
		if err != nil {
			return err
		}
		for _, it := range page.Items {
			value, found := n.after[string(it.Key)]
			whole := !l.KeysOnly && l.folders().Of(it.Key) == nil
			if !found || whole && string(it.Value) != value || l.KeysOnly && it.Size != len(value) || len(page.Items) > l.Limit {
				n.t.Fatalf("%s: %s has %.10q and size %d, in a page of %d", what, it.Key, it.Value, it.Size, len(page.Items))
			}
			got = append(got, name(it.Key))
		}
		l, more = l.from(page.Next), page.Next != nil
	}
	if l.Delimiter != "" { // the next page may begin in the last folder
		got = slices.Compact(got)
	}
	if !slices.Equal(got, want) {
		n.t.Fatalf("%s: listed %q, want %q", what, got, want)
	}
	return nil
}

// unevenKeys returns keys of all partitions, of which one has more than a scan asks for at first. Transactions change some.
func unevenKeys() (before, after map[string]string) {
	before = map[string]string{"large": strings.Repeat("old", 12<<10), "large and free": strings.Repeat("old", 12<<10), "only/deleted": "old"}
	for i := range 70 {
		before[fmt.Sprintf([]string{"a%02d", "b/%02d", "{t}%02d", "{t}%02d", "{t}%02d", "{t}%02d", "{t}%02d"}[i%7], i)] = fmt.Sprint(i)
	}
	after = maps.Clone(before)
	after["a07"], after["a08"], after["only created/x"], after["{t}69"], after["large"] = "new", "new", "new", "new", strings.Repeat("new", 12<<10)
	for _, key := range []string{"a00", "b/01", "only/deleted", "{t}68"} {
		delete(after, key)
	}
	return before, after
}

// forEachListing calls test with each way to list, at a node with unevenKeys.
func forEachListing(t *testing.T, limits []int, test func(n *listedNode, l List)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		before, after := unevenKeys()
		locked, free := newListedNode(t, before, after), newListedNode(t, after, after)
		for _, l := range []List{
			{}, {KeysOnly: true}, {Continued: true}, {Short: true}, {Delimiter: "/"}, {Delimiter: "/", Continued: true},
			{Snapshot: true}, {Snapshot: true, Stream: new(SnapshotStream)},
		} {
			n := locked
			if l.Snapshot { // a locked range has no moment
				n = free
			}
			for i := range 2 * len(limits) {
				l.Limit, l.MaxBytes, l.Reverse = limits[i/2], 1<<20, i%2 == 1
				test(n, l)
			}
		}
	})
}

func TestListingWaitsForEveryPartition(t *testing.T) {
	forEachListing(t, []int{1, 45, 66}, func(n *listedNode, l List) {
		n.refuses = func(ring.PartitionID) bool { return false }
		if err := n.listAll(n.t.Context(), l); err != nil {
			n.t.Fatalf("%+v: %v", l, err)
		}

		elected := time.Now().Add(time.Second)
		n.refuses = func(p ring.PartitionID) bool { return time.Now().Before(elected) && p%2 == 1 }
		if err := n.listAll(n.t.Context(), l); err != nil || time.Now().Before(elected) {
			n.t.Fatalf("%+v: ends %v after the election: %v", l, time.Since(elected), err)
		}

		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		defer cancel()
		n.refuses = func(p ring.PartitionID) bool { return p == 2 }
		if _, err := n.lister.List(ctx, l); !errors.Is(err, router.ErrUnavailable) {
			n.t.Fatalf("%+v: a partition has no leader: %v", l, err)
		}
	})
}

// One call of the executor or the engine fails: each of the first ones in turn, and then some of the later ones.
func TestListingIsCompleteOrFails(t *testing.T) {
	errDisk := errors.New("the disk does not answer")
	forEachListing(t, []int{9, 45}, func(n *listedNode, l List) {
		for n.failing = 1; ; n.failing += 1 + n.failing/8 {
			n.calls.Store(0)
			n.executorFault, n.engineFault = &replica.NotLeaderError{}, engine.ErrCorrupt
			if err := n.listAll(n.t.Context(), l); err != nil && (l.Stream == nil || !errors.Is(err, engine.ErrCorrupt)) { // a stream has one view
				n.t.Fatalf("%+v: no second attempt after call %d: %v", l, n.failing, err)
			}
			if n.calls.Swap(0) < n.failing {
				return
			}
			n.executorFault, n.engineFault = router.ErrOverloaded, errDisk
			if err := n.listAll(n.t.Context(), l); err != nil && !errors.Is(err, router.ErrOverloaded) && !errors.Is(err, errDisk) {
				n.t.Fatalf("%+v, call %d: %v", l, n.failing, err)
			}
		}
	})
}

// A page whose only key was deleted goes on to the next key, and one whose only key could not be read must not.
func TestListingOfOneLockedKeyAtATime(t *testing.T) {
	n := newListedNode(t, map[string]string{"a": "old", "b": "old", "c": "old"}, map[string]string{"a": "new", "b": "old"})
	n.executorFault = worker.ErrLocked
	for n.failing = range int64(40) {
		n.calls.Store(0)
		if err := n.listAll(t.Context(), List{Limit: 1, MaxBytes: 1 << 20}); err != nil && !errors.Is(err, worker.ErrLocked) {
			t.Errorf("call %d: %v", n.failing, err)
		}
	}
}

// The locked values are four times the pool. A page needs few of them, or none.
func TestListingOfLockedValuesTakesMemoryOnlyForItsPage(t *testing.T) {
	after := map[string]string{}
	for i := range 64 {
		after[fmt.Sprint("k", i)] = strings.Repeat("v", 64<<10)
	}
	n := newListedNode(t, map[string]string{}, after)
	for _, l := range []List{{KeysOnly: true}, {}, {Continued: true}} {
		l.Limit, l.MaxBytes = 100, 256<<10
		if err := n.listAll(budget.NewContext(t.Context(), budget.NewPool(1<<20)), l); err != nil {
			t.Errorf("%+v: %v", l, err)
		}
	}
}

func TestListingKeepsNoMemoryDuringAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items := map[string]string{}
		for i := range 32 {
			items[fmt.Sprint("k", i)] = strings.Repeat("v", 8<<10)
		}
		n := newListedNode(t, items, items)
		for _, snapshot := range []bool{false, true} {
			pool, elected := budget.NewPool(1<<20), time.Now().Add(3*time.Second)
			n.refuses = func(p ring.PartitionID) bool { // once the listing has read something
				return time.Now().Before(elected) && p == 2 && (!snapshot || n.calls.Load() > 2*listedPartitions)
			}
			n.calls.Store(0)
			var used atomic.Int64
			time.AfterFunc(2*time.Second, func() { used.Store(pool.Used()) })
			err := n.listAll(budget.NewContext(t.Context(), pool), List{Limit: 100, MaxBytes: 1 << 20, Snapshot: snapshot})
			if err != nil || used.Load() > 0 || time.Now().Before(elected) {
				t.Errorf("snapshot %t: kept %d bytes, and ended %v after the election: %v", snapshot, used.Load(), time.Since(elected), err)
			}
		}
	})
}

// A watch that began at the index of a deposed leader would report changes that were acknowledged before.
func TestWatchStartsOnlyAtConfirmedIndexes(t *testing.T) {
	changes, err := changelog.Open(t.TempDir(), changelog.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = changes.Close() })
	for p := range ring.PartitionID(listedPartitions - 1) {
		changes.SetApplied(p, 5)
	}
	n := newListedNode(t, nil, nil)
	s := NewWatchSource(n.lister.cfg, changes, nil, nil)
	if index, err := s.appliedIndexLocal(t.Context(), listedPartitions-1, struct{}{}); err == nil {
		t.Errorf("a removed replica has the index %d", index)
	}
	n.executorFault = router.ErrOverloaded
	for n.failing = 1; n.failing <= 3; n.failing++ { // the partition, the confirmation, the locks
		n.calls.Store(0)
		if index, err := s.appliedIndexLocal(t.Context(), 1, struct{}{}); err == nil {
			t.Errorf("call %d fails, and the index is %d", n.failing, index)
		}
		n.calls.Store(0)
		if indexes, err := s.appliedIndexesLocal(t.Context(), 0, []ring.PartitionID{1}); err == nil && indexes[0] != 0 {
			t.Errorf("call %d fails, and the indexes are %v", n.failing, indexes)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if indexes, err := s.AppliedIndexes(ctx); err == nil {
		t.Errorf("a partition has no index, and the indexes are %v", indexes)
	}
}
