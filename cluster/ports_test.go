package cluster

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
)

// TestRedisWaitsForItsFeatureLevel: an older build can neither decode the details of a read set nor answer a port.
func TestRedisWaitsForItsFeatureLevel(t *testing.T) {
	for _, level := range []feature.Level{feature.ItemReads - 1, feature.ItemReads} {
		inVirtualTime(t, func(t *testing.T) {
			r := newRoster(t, 2)
			s := r.firstState(2)
			s.Nodes[0].Incarnation, s.Nodes[1].Incarnation = 1, 1 // they have run an older build, so the level does not rise at once
			r.foundAt(s, level)
			r.start(1, 2)
			r.awaitReady()
			key, want := []byte("k"), level >= feature.ItemReads
			_, p, err := r.running[1].Write(t.Context(), keys.Write{Key: key, ContentType: "a/b", TTL: time.Hour})
			r.must("write", err)
			time.Sleep(10 * time.Second) // the partition's clock goes on without an entry
			for _, n := range r.running {
				set, err := n.ReadKeys(t.Context(), p, [][]byte{key}, nil)
				r.must("read", err)
				if set.Detailed != want || (len(n.OtherPorts()) == 1) != want {
					t.Errorf("level %d: details: %v, ports to ask: %v", level, set.Detailed, n.OtherPorts())
				}
				if it := set.Items[0]; want && (string(it.ContentType) != "a/b" || (it.ExpiresAt-set.Clock+500)/1000 != 3590) {
					t.Errorf("got %+v at clock %d", it, set.Clock)
				}
			}
		})
	}
}
