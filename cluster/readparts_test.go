package cluster

import (
	"fmt"
	"testing"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
)

// Each node reads all partitions at once, but for the one in which a transaction holds a key. It reads no value that is overwritten.
func TestReadParts(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		parts := make([]command.PartKeys, nodes[0].Ring().Partitions())
		for i, missing := 0, len(parts); missing > 0; i++ {
			key := fmt.Appendf(nil, "k%d", i)
			if p := nodes[0].Ring().Partition(key); parts[p].Keys == nil {
				parts[p], missing = command.PartKeys{Partition: p, Keys: [][]byte{key}}, missing-1
			}
		}
		locked := prepare(t, nodes[0], 1, string(parts[0].Keys[0]), "new")
		defer locked.commit()
		round := 0
		for _, n := range nodes {
			eventually(t, func() (unread error) { // a part may be left out while leaders move
				round++
				want := fmt.Sprint(round)
				for _, part := range parts[1:] { // followers learn of the last of these commits only after the read has begun
					put(t, n, string(part.Keys[0]), want)
				}
				sets, err := n.txns.ReadParts(t.Context(), parts)
				if err != nil || sets[0] != nil {
					t.Fatalf("the locked key was read as %v, %v", sets[0], err)
				}
				for i, set := range sets[1:] {
					if set == nil {
						unread = fmt.Errorf("partition %d was not read", i+1)
					} else if got := string(set.Items[0].Value); got != want {
						t.Fatalf("partition %d has %q, want %q", i+1, got, want)
					}
				}
				return unread
			})
		}
	})
}
