package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/keyread"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// slowLink is a network on which each connection carries rate bytes a second. A connection breaks after cutAfter bytes, until cuts
// connections have.
type slowLink struct {
	rate     int64
	cutAfter int64
	moved    atomic.Int64 // bytes, on all connections

	mu   sync.Mutex // guards cuts
	cuts int
}

func (l *slowLink) dialer(dial network.DialFunc) network.DialFunc {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &slowConn{Conn: conn, link: l}, nil
	}
}

// cut reports whether a connection breaks after so many bytes.
func (l *slowLink) cut(moved int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cuts == 0 || moved < l.cutAfter {
		return false
	}
	l.cuts--
	return true
}

type slowConn struct {
	net.Conn
	link  *slowLink
	moved atomic.Int64
}

const slowPiece = 16 << 10

func (c *slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), slowPiece)])
	return n, errors.Join(c.pass(n), err)
}

func (c *slowConn) Write(p []byte) (written int, err error) {
	for written < len(p) && err == nil {
		var n int
		n, err = c.Conn.Write(p[written:min(len(p), written+slowPiece)])
		written += n
		err = errors.Join(c.pass(n), err)
	}
	return written, err
}

// pass takes the time that n bytes need.
func (c *slowConn) pass(n int) error {
	c.link.moved.Add(int64(n))
	if c.link.cut(c.moved.Add(int64(n))) {
		return errors.Join(errors.New("the link is cut"), c.Close())
	}
	time.Sleep(time.Duration(n) * time.Second / time.Duration(c.link.rate))
	return nil
}

const (
	largeValues = 48
	largeValue  = 64 << 10
	largeBytes  = largeValues * largeValue
)

// slowPair is a node with one large partition, and one that joins it over a slow link and gets a replica of everything.
func slowPair(t *testing.T, link *slowLink) *testCluster {
	t.Helper()
	c := emptyCluster(t)
	for i := range 2 {
		cfg := c.config(fmt.Sprint("n", i+1))
		cfg.Partitions, cfg.dial = 1, link.dialer(cfg.dial)
		cfg.stallTimeout = 300 * time.Millisecond // a copy takes several times as long
		if i > 0 {
			cfg.Join = []string{c.nodes[0].gossip.Addr()}
		}
		n := start(t, cfg)
		c.nodes = append(c.nodes, n)
		if i == 0 {
			ready(t, n)
			for k := range largeValues {
				_, _, err := n.Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "large/%d", k), Value: make([]byte, largeValue)})
				c.must("put", err)
			}
		}
	}
	return c
}

func (c *testCluster) copied() {
	c.t.Helper()
	c.wait("the copy", func() bool {
		v := c.nodes[1].engine.View()
		defer v.Close()
		_, err := keyread.ReplicaMeta(v, 0)
		return err == nil
	})
	c.must("verify the copy", c.nodes[1].scrubber.Verify(0))
}

// The first copy of a partition succeeds although it takes several StallTimeouts.
func TestLargePartitionOverASlowLink(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		link := &slowLink{rate: 2 << 20}
		slowPair(t, link).copied()
		if moved := link.moved.Load(); moved > largeBytes*3/2 {
			t.Errorf("%d bytes were sent for a partition of %d", moved, largeBytes)
		}
	})
}

// After a broken connection the copy continues: little is sent twice.
func TestCopyContinuesAfterACut(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const cuts = 4 // at most
		link := &slowLink{rate: 8 << 20, cutAfter: largeBytes / 8, cuts: cuts}
		slowPair(t, link).copied()
		if link.mu.Lock(); link.cuts == cuts {
			t.Error("no connection was cut")
		}
		link.mu.Unlock()
		if moved := link.moved.Load(); moved > largeBytes*3/2 {
			t.Errorf("%d bytes were sent for a partition of %d", moved, largeBytes)
		}
	})
}
