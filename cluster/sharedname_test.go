package cluster

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// roundRobin is a name that leads to several machines, as Docker gives it to the containers of a service. Dials at one instant share a
// lookup, so they all reach the same machine.
type roundRobin struct {
	mu       sync.Mutex
	machines []int
	dialedAt time.Time
	next     int
}

const roundRobinName = "node.test"

func (r *roundRobin) add(i int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.machines = append(r.machines, i)
}

func (r *roundRobin) pick() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now := time.Now(); now.After(r.dialedAt) {
		r.dialedAt = now
		r.next++
	}
	return hostOf(r.machines[r.next%len(r.machines)])
}

// use makes a node resolve the name.
func (r *roundRobin) use(c Config) Config {
	dial := c.dial
	c.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if port, ok := strings.CutPrefix(addr, roundRobinName); ok {
			addr = r.pick() + port
		}
		return dial(ctx, network, addr)
	}
	c.lookupHost = func(_ context.Context, host string) (found []string, _ error) {
		if host != roundRobinName {
			return []string{host}, nil
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		for _, i := range r.machines {
			found = append(found, hostOf(i))
		}
		return found, nil
	}
	return c
}

// start starts a node on machine i that advertises the name, and joins the node on machine 1.
func (r *roundRobin) start(m *machines, name string, i int) *Node {
	r.add(i)
	c := r.use(m.node(name, i, 1))
	c.Advertise = roundRobinName
	return start(m.t, c)
}

// Three containers with one name start together. None may be admitted because the name has happened to lead to it.
func TestNodesThatShareANameAreAllRefused(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m, name := newMachines(t), &roundRobin{}
		first := m.run(name.use(m.node("first", 1)))
		var nodes []*Node
		for i, container := range []string{"a", "b", "c"} {
			nodes = append(nodes, name.start(m, container, 2+i))
		}
		time.Sleep(25 * time.Second)
		if members := first.router.State().Nodes; len(members) != 1 {
			t.Errorf("members: %+v", members)
		}
		m.ends(nodes[0], takenAddress, "--advertise")
	})
}

// The first container is admitted before the others get its name. It must get its replicas while they run.
func TestMemberWorksAlthoughOthersTakeItsName(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m, name := newMachines(t), &roundRobin{}
		c := name.use(m.node("first", 1))
		c.Partitions = 16
		dial := c.dial
		var first *Node
		c.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			if port, ok := strings.CutPrefix(addr, roundRobinName); ok && first.peers.Connected(2) {
				addr = hostOf(3) + port
			}
			return dial(ctx, network, addr)
		}
		first = m.run(c)
		a := name.start(m, "a", 2)
		m.wait("a is admitted", a.proc.IsMember)
		b := name.start(m, "b", 3)
		ready(t, a)
		if b.Err() != nil {
			t.Error("a is ready only after b has stopped")
		}
		m.ends(b, takenAddress, "--advertise")
	})
}
