package cluster

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
)

// A Redis port needs the details of a read set, and the ports of the other nodes.
func TestNodeServesItsRedisPort(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r, key := rosterAt(t, feature.Oldest), []byte("k")
		_, p, err := r.running[1].Write(t.Context(), keys.Write{Key: key, ContentType: "a/b", TTL: time.Hour})
		r.must("write", err)
		time.Sleep(10 * time.Second) // the partition's clock goes on without an entry
		for _, n := range r.running {
			set, err := n.txns.ReadKeys(t.Context(), p, [][]byte{key}, nil)
			r.must("read", err)
			if !set.Detailed || len(n.ports.OtherPorts()) != 1 {
				t.Errorf("details: %v, ports to ask: %v", set.Detailed, n.ports.OtherPorts())
			}
			if it := set.Items[0]; string(it.ContentType) != "a/b" || (it.ExpiresAt-set.Clock+500)/1000 != 3590 {
				t.Errorf("got %+v at clock %d", it, set.Clock)
			}
		}
	})
}
