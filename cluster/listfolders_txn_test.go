package cluster

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// Two nodes list each folder once, in both directions. A folder stays if transactions delete its first and last key, goes with its only
// key, and comes with a new one.
func TestFoldersWithLockedKeys(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		for _, key := range []string{"a/1", "a/2", "a/3", "a/4", "a/5", "a/6", "b/1", "c"} {
			put(t, nodes[0], key, "v")
		}
		open := []prepared{
			prepare(t, nodes[0], 1, "a/1", ""), prepare(t, nodes[0], 2, "a/6", ""), prepare(t, nodes[0], 3, "b/1", ""), prepare(t, nodes[0], 4, "d/1", "v"),
		}
		listed := make(chan []string, len(nodes))
		for i, n := range nodes {
			go func() {
				l := listing.List{Limit: 100, MaxBytes: 1 << 20, Delimiter: "/", Reverse: i == 1}
				page, err := n.List(t.Context(), l)
				if err != nil {
					t.Error(err)
				}
				var names []string
				for _, it := range page.Items {
					names = append(names, string(it.Key[:1])+"="+string(it.Value))
				}
				if l.Reverse {
					slices.Reverse(names)
				}
				listed <- names
			}()
		}
		waiting(t, nodes, 2)
		for _, p := range open {
			p.commit()
		}
		for range nodes {
			if got := <-listed; !slices.Equal(got, []string{"a=", "c=v", "d="}) {
				t.Errorf("listed %q", got)
			}
		}
	})
}
