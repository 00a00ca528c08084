package systemtest

import (
	"io"
	"net"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// aliasOf returns another address at which the TCP port target can be reached, as through a balancer or a published port.
func aliasOf(t *testing.T, target string) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
			out, err := net.Dial("tcp", target)
			if err != nil {
				_ = in.Close()
				continue
			}
			go pass(in, out)
			go pass(out, in)
		}
	}()
	return ln.Addr().String()
}

// Two empty nodes reach a released node only through an alias. They must not take each other for it.
func TestNodesJoinAReleasedClusterThroughAnAlias(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 3)
	f.Use(fleet.Released(t), 0)
	alias := aliasOf(t, f.Nodes[0].Gossip)
	f.Nodes[1].Join, f.Nodes[2].Join = alias, alias
	f.StartReady(0)
	f.Start(1)
	f.Start(2)
	f.Ready(1, 2)
}

// The released n1 has the address of n2 in its --join, and keeps dialing it. n2 is sent to n3, which starts later.
func TestReleasedClusterDrawsInNoNode(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 3)
	f.Use(fleet.Released(t), 0)
	f.StartReady(0)
	if err := f.Nodes[0].Stop(); err != nil {
		t.Fatal(err)
	}
	f.Nodes[0].Join, f.Nodes[1].Join, f.Nodes[2].Join = f.Nodes[1].Gossip, f.Nodes[2].Gossip, ""
	f.Start(1)
	f.StartReady(0)
	f.Eventually("n2 says that it waits", func() bool { return strings.Contains(f.Nodes[1].Log.String(), "no member of a cluster has answered") })
	f.Start(2)
	f.Ready(1, 2)
	c := f.ClientOf(1)
	defer c.Close()
	cluster, err := c.Cluster(t.Context())
	if err != nil || len(cluster.Nodes) != 2 || cluster.Nodes[1].Name != "n3" {
		t.Errorf("the cluster of n2 has %+v, %v", cluster.Nodes, err)
	}
}
