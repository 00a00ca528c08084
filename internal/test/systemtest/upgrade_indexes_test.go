package systemtest

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const storedParcels = 200

// allByDepot covers all keys. Only the parcels have the field, so the keys of the workload come first, or last if they are no JSON.
var allByDepot = api.Index{Name: "depots", AllKeys: true, Fields: []api.IndexField{{Field: "/depot", Optional: true}}}

func parcelKey(i int) string { return fmt.Sprintf("parcels/%03d", i%storedParcels) }

func parcelAt(depot int) []byte { return fmt.Appendf(nil, `{"depot":"d%d"}`, depot%17) }

func storeParcels(f *fleet.Fleet, c *client.Client) {
	f.T.Helper()
	var puts sync.WaitGroup
	for i := range storedParcels {
		puts.Go(func() {
			if _, err := c.Put(f.T.Context(), parcelKey(i), parcelAt(7*i)); err != nil {
				f.T.Error(err)
			}
		})
	}
	puts.Wait()
}

// moveParcels keeps changing the depots of every other parcel. The rest stays as the released build has written it.
func moveParcels(f *fleet.Fleet, c *client.Client) (stop func()) {
	stop = sync.OnceFunc(routine.Start(f.T.Context(), func(ctx context.Context) {
		for i := 0; routine.Sleep(ctx, briskPause); i++ {
			_, _ = c.Put(ctx, parcelKey(2*i), parcelAt(i)) // whatever its outcome, the index must equal the listing
		}
	}))
	f.T.Cleanup(stop)
	return stop
}

// keysByDepot returns the version and the depot of each item, in their order or sorted as the index must have them.
func keysByDepot(t *testing.T, items iter.Seq2[client.Item, error], sorted bool) []depotOfKey {
	t.Helper()
	var all []depotOfKey
	for item, err := range items {
		if err != nil {
			t.Fatal(err)
		}
		var parcel struct{ Depot string }
		_ = json.Unmarshal(item.Value, &parcel) // other values have no depot
		if !json.Valid(item.Value) || !fieldindex.MayBeJSON(item.ContentType) {
			parcel.Depot = "unfit" // it sorts after all depots
		}
		all = append(all, depotOfKey{item.Key, parcel.Depot, item.Version})
	}
	if sorted {
		slices.SortStableFunc(all, func(a, b depotOfKey) int { return cmp.Compare(a.depot, b.depot) })
	}
	return all
}

type depotOfKey struct {
	key, depot string
	version    api.Version
}

// wantAllByDepot requires that the index has every key once, in its order. It returns their number. No client may write meanwhile.
func wantAllByDepot(f *fleet.Fleet, c *client.Client) int {
	t := f.T
	t.Helper()
	list := func() []depotOfKey { return keysByDepot(t, c.List(t.Context(), client.ListOptions{}), true) }
	var got, want []depotOfKey
	f.Eventually("no key expires during the query", func() bool {
		want = list()
		got = keysByDepot(t, c.Query(t.Context(), allByDepot.Name, client.QueryOptions{PageSize: 100}), false)
		return slices.Equal(want, list())
	})
	if len(want) < storedParcels || !slices.Equal(got, want) {
		t.Errorf("the index has %d records, and the cluster %d keys:\n%v\n%v", len(got), len(want), got, want)
	}
	return len(want)
}

// The latest release and today's build restore today's backup with its indexes. The commands say what happens to the indexes.
func TestBackupWithIndexesInReleasedBuild(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	released, file := fleet.Released(t), filepath.Join(t.TempDir(), "parcels.backup")
	old, restored := fleet.New(t, 1), fleet.New(t, 1)
	old.Use(released, 0)
	old.Start(0)
	restored.Start(0)
	source, c := fleet.StartCluster(t, 1)
	storeParcels(source, c)
	source.Eventually("the index is created", func() bool { return c.CreateIndex(t.Context(), allByDepot) == nil })
	wantOutput := func(f *fleet.Fleet, want string, args ...string) {
		t.Helper()
		if out := f.Ringkv(args...); !strings.Contains(out, want) {
			t.Errorf("ringkv %s prints %q, want %q", args[0], out, want)
		}
	}
	wantOutput(source, ", 1 index\n", "backup", file)
	wantOutput(source, ", 1 index, taken", "backup", "verify", file)
	wantOutput(source, "restored 10 keys", "restore", file, "--prefix", "parcels/00", "--into", "copy/")
	if keys := wantAllByDepot(source, c); keys != storedParcels+10 {
		t.Errorf("the source has %d keys after the import of 10", keys)
	}

	if out, err := exec.CommandContext(t.Context(), released, "backup", "verify", file).CombinedOutput(); err != nil {
		t.Errorf("the released build does not verify the backup: %v\n%s", err, out)
	}
	old.Ready(0)
	wantOutput(old, ", 1 index\n", "restore", file)
	wantOutput(old, fmt.Sprintln(storedParcels), "count")
	wantAllByDepot(old, connect(old, client.Config{Nodes: old.Addrs()}))

	restored.Ready(0)
	restored.Ringkv("index", "create", "own", "--prefix", "parcels/", "--field", "/state")
	wantOutput(restored, ", 1 index\nthe cluster's own index own was dropped", "restore", file)
	wantAllByDepot(restored, connect(restored, client.Config{Nodes: restored.Addrs()}))
}
