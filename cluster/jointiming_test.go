package cluster

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// The second node joins through a TCP balancer that has both nodes.
func TestSecondNodeJoinsThroughARoundRobinBalancer(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		first := m.run(m.node("n1", 1))
		m.net.Host(netip.MustParseAddr(hostOf(50))).Balance(t, gossipOf(50), gossipOf(1), gossipOf(2))
		second := start(t, m.node("n2", 2, 50))
		sameCluster(t, first, second)
	})
}

// Production has a member n3 at machine 3, and dials it all the time. An empty n3 starts there just as two others of its --join propose.
func TestInvitedNodeListensBeforeItVotes(t *testing.T) {
	tier.Long(t)
	for delay := 5400 * time.Millisecond; delay <= 5600*time.Millisecond; delay += 40 * time.Millisecond {
		t.Run(fmt.Sprint(delay), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				m := newMachines(t)
				m.run(m.node("n1", 1))
				m.run(m.node("n2", 2, 1))
				old := m.run(m.node("n3", 3, 1))
				time.Sleep(10 * time.Second)
				m.must("close", old.Close())
				time.Sleep(20 * time.Second)
				forming := func(name string, i int) *Node {
					c := m.node(name, i, 3, 5, 6)
					c.Expect = 2
					return start(t, c)
				}
				forming("a", 5)
				forming("b", 6)
				time.Sleep(delay)
				empty := forming("n3", 3)
				time.Sleep(20 * time.Second)
				if empty.ClusterID() == "" {
					return
				}
				if me, _ := empty.router.State().Node(empty.ID()); me.Meta.Epoch() == 1 {
					t.Errorf("n3 is an initial member of the new cluster %s, although %s invites it", empty.ClusterID(), old.ClusterID())
				}
			})
		})
	}
}

func TestTwentyDistantNodesForm(t *testing.T) {
	tier.Long(t)
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		var all []int
		for i := 1; i <= 20; i++ {
			all = append(all, i)
			for j := 1; j < i; j++ {
				m.net.SetDistance(netip.MustParseAddr(hostOf(i)), netip.MustParseAddr(hostOf(j)), 100*time.Millisecond)
			}
		}
		var nodes []*Node
		for _, i := range all {
			c := m.node(fmt.Sprint("n", i), i, all...)
			c.Expect, c.Tick = 20, 0
			nodes = append(nodes, start(t, c))
			time.Sleep(700 * time.Millisecond)
		}
		sameCluster(t, nodes...)
	})
}
