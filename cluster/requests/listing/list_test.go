package listing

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

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/test/fakenode"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// listedNode is a fake node with its Lister.
type listedNode struct {
	*fakenode.Node
	t      *testing.T
	lister *Lister
}

func newListedNode(t *testing.T, before, after map[string]string) *listedNode {
	n := fakenode.New(t, before, after)
	var tasks sync.WaitGroup
	t.Cleanup(tasks.Wait)
	cfg := keys.Config{
		Router: n.Router, Executor: n, Engine: n.Engine(),
		DiskUsage: func() (usage worker.DiskUsage) { return usage }, Corrupt: func(ring.PartitionID, error) {},
	}
	return &listedNode{n, t, New(Config{Config: cfg, Changes: n, Context: t.Context(), Go: tasks.Go}, keys.NewStore(cfg))}
}

// listAll reads all pages of a listing. Unless that fails, they must have each committed key or its folder, in order and with its value.
func (n *listedNode) listAll(ctx context.Context, l List) error {
	n.t.Helper()
	what := fmt.Sprintf("%+v, call %d fails with %v or %v", l, n.Failing, n.ExecutorFault, n.EngineFault)
	name := func(key []byte) string { return cmp.Or(string(l.folders().Of(key)), string(key)) }
	var got, want []string
	for _, key := range slices.Sorted(maps.Keys(n.After)) {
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
			value, found := n.After[string(it.Key)]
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
		n.Refuses = func(ring.PartitionID) bool { return false }
		if err := n.listAll(n.t.Context(), l); err != nil {
			n.t.Fatalf("%+v: %v", l, err)
		}

		elected := time.Now().Add(time.Second)
		n.Refuses = func(p ring.PartitionID) bool { return time.Now().Before(elected) && p%2 == 1 }
		if err := n.listAll(n.t.Context(), l); err != nil || time.Now().Before(elected) {
			n.t.Fatalf("%+v: ends %v after the election: %v", l, time.Since(elected), err)
		}

		ctx, cancel := context.WithTimeout(n.t.Context(), time.Second)
		defer cancel()
		n.Refuses = func(p ring.PartitionID) bool { return p == 2 }
		if _, err := n.lister.List(ctx, l); !errors.Is(err, router.ErrUnavailable) {
			n.t.Fatalf("%+v: a partition has no leader: %v", l, err)
		}
	})
}

// One call of the executor or the engine fails: each of the first ones in turn, and then some of the later ones.
func TestListingIsCompleteOrFails(t *testing.T) {
	errDisk := errors.New("the disk does not answer")
	forEachListing(t, []int{9, 45}, func(n *listedNode, l List) {
		for n.Failing = 1; ; n.Failing += 1 + n.Failing/8 {
			n.Calls.Store(0)
			n.ExecutorFault, n.EngineFault = &replica.NotLeaderError{}, engine.ErrCorrupt
			if err := n.listAll(n.t.Context(), l); err != nil && (l.Stream == nil || !errors.Is(err, engine.ErrCorrupt)) { // a stream has one view
				n.t.Fatalf("%+v: no second attempt after call %d: %v", l, n.Failing, err)
			}
			if n.Calls.Swap(0) < n.Failing {
				return
			}
			n.ExecutorFault, n.EngineFault = router.ErrOverloaded, errDisk
			if err := n.listAll(n.t.Context(), l); err != nil && !errors.Is(err, router.ErrOverloaded) && !errors.Is(err, errDisk) {
				n.t.Fatalf("%+v, call %d: %v", l, n.Failing, err)
			}
		}
	})
}

// A page whose only key was deleted goes on to the next key, and one whose only key could not be read must not.
func TestListingOfOneLockedKeyAtATime(t *testing.T) {
	n := newListedNode(t, map[string]string{"a": "old", "b": "old", "c": "old"}, map[string]string{"a": "new", "b": "old"})
	n.ExecutorFault = worker.ErrLocked
	for n.Failing = range int64(40) {
		n.Calls.Store(0)
		if err := n.listAll(t.Context(), List{Limit: 1, MaxBytes: 1 << 20}); err != nil && !errors.Is(err, worker.ErrLocked) {
			t.Errorf("call %d: %v", n.Failing, err)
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
			n.Refuses = func(p ring.PartitionID) bool { // once the listing has read something
				return time.Now().Before(elected) && p == 2 && (!snapshot || n.Calls.Load() > 2*fakenode.Partitions)
			}
			n.Calls.Store(0)
			var used atomic.Int64
			time.AfterFunc(2*time.Second, func() { used.Store(pool.Used()) })
			err := n.listAll(budget.NewContext(t.Context(), pool), List{Limit: 100, MaxBytes: 1 << 20, Snapshot: snapshot})
			if err != nil || used.Load() > 0 || time.Now().Before(elected) {
				t.Errorf("snapshot %t: kept %d bytes, and ended %v after the election: %v", snapshot, used.Load(), time.Since(elected), err)
			}
		}
	})
}
