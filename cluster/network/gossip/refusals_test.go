package gossip_test

import (
	"bytes"
	"log/slog"
	"testing"

	"github.com/ringkv/ringkv/cluster/network/gossip"
)

// TestDifferentSecrets shows that both sides log why they do not understand each other, and what to do.
func TestDifferentSecrets(t *testing.T) {
	keyed := func(n byte, keys [][]byte, join ...string) (*gossip.Gossip, *logRecorder) {
		log := &logRecorder{wrote: make(chan struct{}, 1)}
		g, err := gossip.Start(gossip.Config{
			Bind: "127.0.0.1:0", Join: join, Keys: keys, Meta: func() gossip.Meta { return metaOf(n, cluster(1)) },
			Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		return g, log
	}
	a, log := keyed(1, [][]byte{bytes.Repeat([]byte{1}, 32)})
	_, other := keyed(2, [][]byte{bytes.Repeat([]byte{2}, 32)}, a.Addr())
	other.await(t, "have different secrets; all nodes need the same --secret-file\" addr="+a.Addr())
	log.await(t, "have different secrets; all nodes need the same --secret-file\" from=127.0.0.1:")
	_, none := keyed(3, nil, a.Addr())
	none.await(t, "this one has no secret; start this node with --secret-file\" addr="+a.Addr())
	log.await(t, "the other one has no secret; start all nodes with --secret-file\" from=127.0.0.1:")
}
