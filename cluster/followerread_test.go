package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage/engine"
)

// Every node serves the partitions that it does not lead from its own replicas, as soon as it has applied the last write.
func TestFollowersServeReads(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		served := 0
		for _, key := range c.keys() {
			_, p, err := c.nodes[0].Write(t.Context(), keys.Write{Key: []byte(key), Value: []byte(key), TTL: time.Hour})
			c.must("put "+key, err)
			for _, n := range c.nodes {
				if !n.router.Follows(p) {
					continue
				}
				served++
				var item keys.Item
				c.wait("a read at a follower", func() (ok bool) {
					item, ok, err = n.store.GetAsFollower(t.Context(), p, []byte(key))
					return ok
				})
				if err != nil || string(item.Value) != key || item.Partition != p || item.TTL <= 0 || item.TTL > time.Hour+time.Millisecond {
					t.Errorf("%s at node %d: %+v, %v", key, n.ID(), item, err)
				}
				c.wait("a read of a missing key at a follower", func() (ok bool) {
					_, ok, err = n.store.GetAsFollower(t.Context(), p, []byte("missing"))
					return ok
				})
				if !errors.Is(err, engine.ErrNotFound) {
					t.Errorf("a missing key at node %d: %v", n.ID(), err)
				}
				c.wait("several keys at a follower", func() bool {
					set, ok, _ := n.txns.ReadKeysAsFollower(t.Context(), p, [][]byte{[]byte(key), []byte("missing")})
					return ok && len(set.Items) == 2 && set.Items[0].Version == item.Version && set.Items[1].Version == 0
				})
			}
		}
		if served != 2*len(c.keys()) {
			t.Errorf("%d followers for %d partitions of three replicas", served, len(c.keys()))
		}
	})
}
