package gossip_test

import (
	"bytes"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
)

// TestSetKeys replaces the key of two members step by step. They see each other at each step, and a third one with the old key does
// not see the end.
func TestSetKeys(t *testing.T) {
	old, next, third := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32), bytes.Repeat([]byte{3}, 32)
	var epoch atomic.Uint64
	keyed := func(n byte, join ...string) *gossip.Gossip {
		g, err := gossip.Start(gossip.Config{
			Bind: "127.0.0.1:0", Join: join, Keys: [][]byte{old}, SyncInterval: 100 * time.Millisecond,
			Meta: func() gossip.Meta {
				m := metaOf(n, cluster(1))
				m.Epoch = epoch.Load()
				return m
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = g.Close() })
		return g
	}
	a := keyed(1)
	b := keyed(2, a.Addr())
	<-b.Searched()
	for _, keys := range [][][]byte{{old, next}, {old, third, next}, {next, old}, {next}} {
		for _, g := range []*gossip.Gossip{a, b} {
			if err := g.SetKeys(keys); err != nil {
				t.Fatal(err)
			}
			now := epoch.Add(1)
			if err := b.UpdateMeta(); err != nil {
				t.Fatal(err)
			}
			for deadline := time.Now().Add(timeout); len(a.Members()) != 2 || a.Members()[1].Epoch != now; time.Sleep(time.Millisecond) {
				if time.Now().After(deadline) {
					t.Fatalf("with %d keys, a member hears no news of the other", len(keys))
				}
			}
		}
	}
	c := keyed(3, a.Addr())
	<-c.Searched()
	if n := len(c.Members()); n != 1 {
		t.Errorf("a node with the old key sees %d members", n)
	}
	if err := a.SetKeys(nil); err == nil {
		t.Error("encryption was turned off in a running node")
	}
}
