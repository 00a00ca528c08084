package cluster

import (
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

const takenAddress = "peer address is taken"

// Three containers with one name start together. That name leads to the last one, so the admitted one may get no stream.
func TestOnlyOneNodeIsAdmittedAtAnAddress(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		m.shared = func(int) int { return 4 }
		first := m.run(m.node("first", 1))
		more := func(name string, i int) *Node {
			c := m.node(name, i, 1)
			c.Advertise = sharedHost
			return start(t, c)
		}
		a, b := more("a", 2), more("b", 3)
		m.wait("one is admitted", func() bool { return a.proc.IsMember() || b.proc.IsMember() })
		if a.proc.IsMember() {
			a, b = b, a
		}
		c := more("c", 4)
		m.ends(a, takenAddress, b.cfg.Name, "--advertise")
		m.ends(c, takenAddress, b.cfg.Name, "--advertise")
		if nodes := first.router.State().Nodes; len(nodes) != 2 {
			t.Errorf("members: %+v", nodes)
		}
	})
}

// sharing starts a node on machine i that advertises sharedHost, and joins the node on machine 1.
func (m *machines) sharing(name string, i int) *Node {
	c := m.node(name, i, 1)
	c.Advertise = sharedHost
	return start(m.t, c)
}

// Three containers with one name run before the first node does.
func TestNodeIsRefusedIfItsAddressLeadsToAnother(t *testing.T) {
	t.Parallel()
	var dials atomic.Int64
	for name, c := range map[string]struct {
		shared   func(from int) int
		admitted []string
	}{
		"the name leads to the last one": {func(int) int { return 4 }, []string{"c"}},
		"the name leads to each in turn": {func(int) int { return 2 + int(dials.Add(1)%3) }, nil},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				m := newMachines(t)
				m.shared = c.shared
				nodes := []*Node{m.sharing("a", 2), m.sharing("b", 3), m.sharing("c", 4)}
				first := m.run(m.node("first", 1))
				time.Sleep(25 * time.Second)
				for _, n := range nodes {
					if want := slices.Contains(c.admitted, n.cfg.Name); n.proc.IsMember() != want {
						t.Errorf("%s is a member: %v, want %v", n.cfg.Name, !want, want)
					}
				}
				select {
				case <-nodes[0].Done():
					m.says(nodes[0].Err(), takenAddress, sharedHost+":7947 leads to node", "--advertise")
				case <-time.After(time.Minute):
					t.Error("a still runs")
				}
				if got := m.wrongAddress(first); got != nil {
					t.Errorf("health has %+v", got)
				}
			})
		})
	}
}

// wrongAddress returns the problem about a wrong address in the health at n, or nil.
func (m *machines) wrongAddress(n *Node) *health.Problem {
	m.t.Helper()
	report, err := n.Health(m.t.Context())
	m.must("health", err)
	if i := slices.IndexFunc(report.Problems, func(p health.Problem) bool { return p.Code == "wrong_address" }); i >= 0 {
		return &report.Problems[i]
	}
	return nil
}

// The first container is admitted before the others with its name start.
func TestHealthNamesAnAddressThatLeadsToAnotherNode(t *testing.T) {
	t.Parallel()
	var dials atomic.Int64
	for name, c := range map[string]struct {
		before, after func() int
		lasts         bool // after the other containers have stopped
	}{
		"the name leads to the last one": {func() int { return 3 }, func() int { return 3 }, true},
		"the name leads to each in turn": {func() int { return 2 }, func() int { return 2 + int(dials.Add(1)%2) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T) {
				m := newMachines(t)
				var both atomic.Bool
				m.shared = func(int) int {
					if both.Load() {
						return c.after()
					}
					return c.before()
				}
				first := m.run(m.node("first", 1))
				a := m.sharing("a", 2)
				m.wait("a is admitted", a.proc.IsMember)
				time.Sleep(5 * time.Second)
				both.Store(true)
				b := m.sharing("b", 3)
				time.Sleep(10 * time.Second)
				const want = "The peer address of a, " + sharedHost + ":7947, has led to another node, b."
				if p := m.wrongAddress(first); p == nil || p.Summary != want || !strings.Contains(p.Steps[0].Text, "--advertise") {
					t.Fatalf("the problem is %+v, want %q", p, want)
				}
				m.ends(b, takenAddress)
				time.Sleep(20 * time.Second)
				if p := m.wrongAddress(first); (p != nil) != c.lasts {
					t.Errorf("after b has stopped, the problem is %+v", p)
				}

				m.must("close", a.Close())
				corrected := m.move(a.cfg, 2, 1)
				corrected.Advertise = ""
				m.run(corrected)
				m.wait("the problem to end", func() bool { return m.wrongAddress(first) == nil })
			})
		})
	}
}

// The stream has found the member, but later connections lead to a node that gossip does not know. So only snapshots fail.
func TestHealthNamesAnAddressThatMisleadsSnapshots(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		var first *Node
		m.shared = func(int) int {
			if first.peers.Connected(2) {
				return 3
			}
			return 2
		}
		first = m.run(m.node("first", 1))
		m.run(m.node("other", 3))
		m.wait("a is admitted", m.sharing("a", 2).proc.IsMember)
		time.Sleep(10 * time.Second)
		if p := m.wrongAddress(first); p == nil || p.Subject != "a" {
			t.Errorf("the problem is %+v, want one about a", p)
		}
	})
}

func TestContainerThatAdvertisesLoopbackIsRefused(t *testing.T) {
	t.Parallel()
	for name, advertised := range map[string]string{"so does the member": "127.0.0.1", "the member does not": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				m := newMachines(t)
				log := &nodeLog{}
				first, second := m.node("first", 1), m.node("second", 2, 1)
				first.Advertise, second.Advertise, second.Logger = advertised, "127.0.0.1", log.logger()
				m.run(first)
				m.ends(start(t, second), takenAddress, `"first"`, "--advertise")
				if log.contains("--join must") {
					t.Errorf("the log blames --join:\n%s", log)
				}
			})
		})
	}
}

// If both advertise 127.0.0.1 for gossip too, each takes the other for dead again and again. Here the link fails instead.
func TestRefusalLastsWhileGossipLosesTheMember(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		first, second := m.node("first", 1), m.node("second", 2, 1)
		first.Advertise, second.Advertise = "127.0.0.1", "127.0.0.1"
		m.run(first)
		n := start(t, second)
		time.Sleep(5 * time.Second)
		m.net.SetLink(netip.MustParseAddr(hostOf(1)), netip.MustParseAddr(hostOf(2)), memnet.Link{Cut: true})
		m.keepRunning(n) // the member may be a former process of this node
		m.net.Heal()
		m.wait("gossip has the member again", func() bool { return n.formation.KnownCluster() != "" })
		time.Sleep(time.Second)
		m.says(n.Err(), takenAddress)
	})
}

func TestAddressesPassToOtherNodes(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		n1 := m.run(m.node("n1", 1))
		n2, n3 := m.run(m.node("n2", 2, 1)), m.run(m.node("n3", 3, 1))
		active := func(n *Node) {
			m.wait(n.cfg.Name+" has its replicas", func() bool { me, _ := n1.router.State().Node(n.ID()); return me.State == meta.Active })
		}
		active(n2)
		active(n3)

		m.must("close", n2.Close())
		m.must("close", n3.Close())
		n2, n3 = start(t, m.move(n2.cfg, 3, 1)), start(t, m.move(n3.cfg, 2, 1)) // they swap
		ready(t, n2, n3)

		for _, name := range []string{"n3", "n4"} { // a lost disk, with the old name and with a new one
			m.hosts[2].PowerOff()
			m.must("close", n3.Close())
			delete(m.hosts, 2)
			n3 = m.run(m.node(name, 2, 1))
			active(n3)
		}

		m.must("close", n2.Close())
		moved := m.move(n2.cfg, 3, 1)
		moved.Advertise = hostOf(1)
		m.ends(start(t, moved), takenAddress, `"n1"`, "--advertise")
	})
}

// n2 is down while n3 takes its address. Neither can be refused.
func TestMembersWarnOfASharedAddress(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		log := &nodeLog{}
		first, second, third := m.node("n1", 1), m.node("n2", 2, 1), m.node("n3", 3, 1)
		first.Replicas, first.Weight = 1, 1000
		second.Advertise, third.Advertise, third.Logger = sharedHost, sharedHost, log.logger()
		var at atomic.Int64
		m.shared = func(int) int { return int(at.Load()) }
		at.Store(2)
		m.run(first)
		m.must("close", m.run(second).Close())
		at.Store(3)
		m.keepRunning(m.run(third))
		const warning = "another member has this node's peer address: give each node its own --advertise"
		if log.contains(warning) {
			t.Errorf("it warns of a dead member:\n%s", log)
		}
		start(t, second)
		m.wait("the warning", func() bool { return log.contains(warning) })
	})
}

func TestNodesWithOneAddressFormNoCluster(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		m.shared = func(from int) int { return 3 - from }
		log := &nodeLog{}
		var nodes []*Node
		for i, name := range []string{"a", "b"} {
			c := m.node(name, i+1, 1, 2)
			c.Expect, c.Advertise, c.Logger = 2, sharedHost, log.logger()
			nodes = append(nodes, start(t, c))
		}
		time.Sleep(20 * time.Second)
		if len(clustersOf(nodes)) > 0 || !log.contains("both have the peer address "+sharedHost+":7947; give each its own --advertise") {
			t.Errorf("clusters %v:\n%s", clustersOf(nodes), log)
		}
	})
}
