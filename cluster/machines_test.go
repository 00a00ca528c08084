package cluster

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// machines are hosts 10.0.0.i that use the same ports, as containers do.
type machines struct {
	*testCluster
	net   *memnet.Network
	hosts map[int]*memnet.Host
	// shared returns the machine to which sharedHost leads when machine from dials it.
	shared func(from int) int
}

// sharedHost stands for a name that several machines have.
const sharedHost = "10.0.0.99"

func newMachines(t *testing.T) *machines {
	return &machines{testCluster: emptyCluster(t), net: memnet.New(1, 500*time.Microsecond), hosts: make(map[int]*memnet.Host)}
}

func hostOf(i int) string   { return fmt.Sprint("10.0.0.", i) }
func gossipOf(i int) string { return hostOf(i) + ":7946" }

// node configures a node with an empty directory on machine i, which joins the nodes on other machines.
func (m *machines) node(name string, i int, join ...int) Config {
	c := m.config(name)
	c.Partitions = 1
	return m.move(c, i, join...)
}

// move returns c for machine i.
func (m *machines) move(c Config, i int, join ...int) Config {
	if m.hosts[i] == nil {
		m.hosts[i] = m.net.Host(netip.MustParseAddr(hostOf(i)))
	}
	host := m.hosts[i]
	c.Network = host
	c.Peer, c.Gossip, c.Join = hostOf(i)+":7947", gossipOf(i), nil
	for _, other := range join {
		c.Join = append(c.Join, gossipOf(other))
	}
	c.dial = func(ctx context.Context, _, addr string) (net.Conn, error) {
		if port, ok := strings.CutPrefix(addr, sharedHost); ok {
			addr = hostOf(m.shared(i)) + port
		}
		return host.Dial(ctx, strings.Replace(addr, "127.0.0.1", hostOf(i), 1))
	}
	return c
}

// run starts a node and waits until it is ready.
func (m *machines) run(c Config) *Node {
	m.t.Helper()
	n := start(m.t, c)
	ready(m.t, n)
	return n
}

// ends waits until n has stopped by itself with an error that contains all texts, and closes it.
func (m *machines) ends(n *Node, texts ...string) {
	m.t.Helper()
	select {
	case <-n.Done():
	case <-time.After(time.Minute):
		m.t.Fatalf("%s still runs", n.cfg.Name)
	}
	m.says(n.Err(), texts...)
	m.must("close", n.Close())
}

func (m *machines) says(err error, texts ...string) {
	m.t.Helper()
	for _, text := range texts {
		if err == nil || !strings.Contains(err.Error(), text) {
			m.t.Errorf("no %q in the error: %v", text, err)
		}
	}
}

// keepRunning fails if a node stops within two rounds of gossip's rejoin loop.
func (m *machines) keepRunning(nodes ...*Node) {
	m.t.Helper()
	time.Sleep(30 * time.Second)
	for _, n := range nodes {
		m.must(n.cfg.Name+" has stopped", n.Err())
	}
}
