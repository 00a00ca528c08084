package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// cutNetwork carries the nodes' connections until it is cut in two, after so many writes.
type cutNetwork struct {
	mu      sync.Mutex
	left    map[string]bool // peer addresses on one side of the cut
	writes  int             // that still pass before the cut
	healed  bool
	refused chan struct{} // gets a token for each refusal, while there is room
}

var errCut = errors.New("the network is cut")

func (w *cutNetwork) pass(from, to string, write bool) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if write && w.writes > 0 {
		w.writes--
	}
	if w.healed || w.writes > 0 || w.left[from] == w.left[to] {
		return nil
	}
	select {
	case w.refused <- struct{}{}:
	default:
	}
	return errCut
}

func (w *cutNetwork) heal() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.healed = true
}

func (w *cutNetwork) dialer(from string, dial network.DialFunc) network.DialFunc {
	return func(ctx context.Context, network, to string) (net.Conn, error) {
		if err := w.pass(from, to, false); err != nil {
			return nil, err
		}
		conn, err := dial(ctx, network, to)
		return cutConn{conn, w, from, to}, err
	}
}

type cutConn struct {
	net.Conn
	network  *cutNetwork
	from, to string
}

func (c cutConn) Write(b []byte) (int, error) {
	if err := c.network.pass(c.from, c.to, true); err != nil {
		return 0, err
	}
	return c.Conn.Write(b)
}

func (c cutConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if cut := c.network.pass(c.from, c.to, false); cut != nil {
		return 0, cut
	}
	return n, err
}

// TestSixNodesCutWhileForming cuts six nodes, of which four are expected, in the middle of a proposal.
func TestSixNodesCutWhileForming(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for _, tt := range []struct{ left, writes int }{
		{3, 2}, // when few have promised
		{3, 8}, // when few have voted
		{2, 7}, // and one side may go on alone
	} {
		t.Run(fmt.Sprintf("%d nodes after %d writes", tt.left, tt.writes), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				c := emptyCluster(t)
				peers := c.addrs(6)
				w := &cutNetwork{left: map[string]bool{}, writes: tt.writes, refused: make(chan struct{}, 1)}
				for _, addr := range peers[:tt.left] {
					w.left[addr] = true
				}
				nodes := c.startSix(peers, w)
				for range 10 {
					select {
					case <-w.refused:
					case <-time.After(time.Minute):
						t.Fatal("nobody has tried to reach the other side for a minute")
					}
				}
				if ids := clustersOf(nodes); len(ids) > 1 {
					t.Errorf("while the network is cut: clusters %v", ids)
				}
				w.heal()
				ready(t, nodes...)
				if ids := clustersOf(nodes); len(ids) != 1 {
					t.Errorf("in the end: clusters %v", ids)
				}
			})
		})
	}
}

func (c *testCluster) startSix(peers []string, w *cutNetwork) (nodes []*Node) {
	c.t.Helper()
	for i, cfg := range c.together(len(peers), 4) {
		cfg.Peer, cfg.Partitions, cfg.dial = peers[i], 2, w.dialer(peers[i], cfg.dial)
		nodes = append(nodes, start(c.t, cfg))
	}
	return nodes
}

// clustersOf counts the nodes of each cluster.
func clustersOf(nodes []*Node) map[string]int {
	ids := map[string]int{}
	for _, n := range nodes {
		if id := n.proc.Identity(); id.Member() {
			ids[id.ClusterID]++
		}
	}
	return ids
}
