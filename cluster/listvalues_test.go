package cluster

import (
	"bytes"
	"fmt"
	"math"
	"runtime"
	"slices"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

const omittedValue = 384 << 10 // more than a node sends before it is asked for

// putLarge puts one large value into every partition and returns the keys in order.
func putLarge(t testing.TB, n *Node) (names []string) {
	t.Helper()
	seen := make(map[ring.PartitionID]bool)
	for i := 0; len(seen) < n.Ring().Partitions(); i++ {
		key := fmt.Sprintf("large/%04d", i)
		if p := n.Ring().Partition([]byte(key)); !seen[p] {
			seen[p] = true
			names = append(names, key)
			if _, _, err := n.Write(t.Context(), keys.Write{Key: []byte(key), Value: valueOf(key)}); err != nil {
				t.Fatal(err)
			}
		}
	}
	return names
}

func valueOf(key string) []byte { return bytes.Repeat([]byte(key[len(key)-4:]), omittedValue/4) }

func list(t testing.TB, n *Node, l listing.List) listing.Page {
	t.Helper()
	page, err := n.List(t.Context(), l)
	if err != nil {
		t.Fatal(err)
	}
	for _, it := range page.Items {
		if !bytes.Equal(it.Value, valueOf(string(it.Key))) {
			t.Fatalf("%s has a value of %d bytes that is not its own", it.Key, len(it.Value))
		}
	}
	return page
}

// allocated is how many bytes a call of each function takes from the heap: the least of several calls, since the node allocates for
// itself meanwhile. The functions take turns, because it also moves the values to other files.
func allocated(calls ...func()) []uint64 {
	var before, after runtime.MemStats
	least := slices.Repeat([]uint64{math.MaxUint64}, len(calls))
	for range 16 {
		for i, f := range calls {
			runtime.ReadMemStats(&before)
			f()
			runtime.ReadMemStats(&after)
			least[i] = min(least[i], after.TotalAlloc-before.TotalAlloc)
		}
	}
	return least
}

// A page of one item reads one value, not one of each partition.
func TestListingsReadOnlyWhatTheySend(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, emptyCluster(t).config("n1"))
		ready(t, n)
		keys := putLarge(t, n)
		least := allocated(func() {
			if _, err := n.Get(t.Context(), []byte(keys[0]), false); err != nil {
				t.Fatal(err)
			}
		}, func() {
			if page := list(t, n, listing.List{Limit: 1, MaxBytes: 4 << 20}); len(page.Items) != 1 || string(page.Items[0].Key) != keys[0] {
				t.Fatalf("%d items", len(page.Items))
			}
		})
		if one, page := least[0], least[1]; page > 3*one {
			t.Fatalf("a listing of one value of %d allocates %d bytes, a get %d", len(keys), page, one)
		}
	})
}

// A page has all keys of its range in order, also if one partition holds most of them.
func TestListingsOfUnevenPartitions(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, emptyCluster(t).config("n1"))
		ready(t, n)
		var want []string
		for i := range 120 {
			key := fmt.Sprintf("k%03d", i)
			if i%4 > 0 {
				key += "{same}"
			}
			want = append(want, key)
			if _, _, err := n.Write(t.Context(), keys.Write{Key: []byte(key), Value: []byte("v")}); err != nil {
				t.Fatal(err)
			}
		}
		for _, limit := range []int{1, 50, 119, 120, 1000} {
			var got []string
			for l := (listing.List{Limit: limit, MaxBytes: 1 << 20}); ; {
				page, err := n.List(t.Context(), l)
				if err != nil {
					t.Fatal(err)
				}
				for _, it := range page.Items {
					got = append(got, string(it.Key))
				}
				if l.Start = page.Next; l.Start == nil {
					break
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("pages of %d: got %q, want %q", limit, got, want)
			}
		}
	})
}

// Values that the leaders omit are in the page, also if many listings wait for memory.
func TestListingsOfLargeValues(t *testing.T) {
	tier.Long(t)
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		keys := putLarge(t, nodes[0])
		var wg sync.WaitGroup
		for i := range 24 {
			wg.Go(func() {
				found, want := 0, keys
				if i%4 > 1 {
					want = slices.Clone(keys)
					slices.Reverse(want)
				}
				for l := (listing.List{Limit: []int{1, 3, 100}[i%3], MaxBytes: 16 << 20, Reverse: i%4 > 1}); ; {
					page, err := nodes[i%2].List(t.Context(), l)
					if err != nil {
						t.Error(err)
						return
					}
					for _, it := range page.Items {
						if found >= len(keys) || string(it.Key) != want[found] || !bytes.Equal(it.Value, valueOf(want[found])) {
							t.Errorf("item %d is %s with %d bytes", found, it.Key, len(it.Value))
							return
						}
						found++
					}
					if page.Next == nil {
						break
					}
					if l.Reverse {
						l.End = page.Next
					} else {
						l.Start = page.Next
					}
				}
				if found != len(keys) {
					t.Errorf("%d of %d keys", found, len(keys))
				}
			})
		}
		wg.Wait()
	})
}

func BenchmarkListOneLargeValue(b *testing.B) {
	n := start(b, clusterOnSockets(b).config("n1"))
	ready(b, n)
	putLarge(b, n)
	b.ReportAllocs()
	for b.Loop() {
		list(b, n, listing.List{Limit: 1, MaxBytes: 4 << 20})
	}
}
