package gossip

import (
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// nameless answers as release 0.8.0 does: without its name.
type nameless struct{ delegate }

func (nameless) LocalState(bool) []byte { return nil }

// Production runs 0.8.0, and has dialed the empty node x at a reused address. x has since formed a test cluster, as it should. A new node is
// sent to production through an alias. It must not take the test cluster for one that its Join leads to.
func TestReleasedMemberBehindAnAliasLeadsOnlyToItsCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) })
		host := memnet.New(1, 100*time.Microsecond).Host(netip.MustParseAddr("127.0.0.1"))
		start := func(meta func() Meta, bind string, join ...string) *Gossip {
			g, err := configure(Config{Network: host, Bind: bind, Join: join, Meta: meta})
			if err != nil {
				t.Fatal(err)
			}
			if meta().Name == "n1" {
				g.listCfg.Delegate = nameless{delegate{g}}
			}
			if err := g.start(); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = g.Close() })
			return g
		}
		var formed atomic.Bool
		x := start(func() Meta {
			if formed.Load() {
				return Meta{UUID: [16]byte{2}, Name: "x", Cluster: [16]byte{2}, Node: 1}
			}
			return Meta{UUID: [16]byte{2}, Name: "x"}
		}, "127.0.0.1:7002")
		production := start(func() Meta { return Meta{UUID: [16]byte{1}, Name: "n1", Cluster: [16]byte{1}, Node: 1} }, "127.0.0.1:7001", x.Addr())
		time.Sleep(5 * time.Second)
		formed.Store(true)
		if err := x.UpdateMeta(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Minute)

		const alias = "127.0.0.1:7000"
		host.Balance(t, alias, production.Addr())
		added := start(func() Meta { return Meta{UUID: [16]byte{3}, Name: "n2"} }, "127.0.0.1:7003", alias)
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(500 * time.Millisecond) {
			for _, m := range added.Joinable() {
				if m.Cluster == [16]byte{2} {
					t.Fatalf("after %v, %s of the test cluster is joinable", time.Since(began), m.Name)
				}
			}
		}
	})
}
