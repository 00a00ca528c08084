package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// cables are the connections between the nodes of a testCluster, by dialing node and address.
type cables struct {
	mu    sync.Mutex // guards what follows
	cut   map[cable]bool
	conns map[cable][]net.Conn
}

type cable struct{ from, to string } // the name of a node, the peer address of another

func newCables() *cables {
	return &cables{cut: make(map[cable]bool), conns: make(map[cable][]net.Conn)}
}

// plug has a node use the cables.
func (c *cables) plug(cfg *Config) {
	from, dial := cfg.Name, cfg.dial
	cfg.dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dial(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		by := cable{from, addr}
		if c.cut[by] {
			return nil, errors.Join(errors.New("the cable is cut"), conn.Close())
		}
		c.conns[by] = append(c.conns[by], conn)
		return conn, nil
	}
}

// between breaks the connections of two nodes and prevents new ones, or allows them again.
func (c *cables) between(a, b *Node, cut bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, by := range []cable{{a.cfg.Name, b.peerAddr()}, {b.cfg.Name, a.peerAddr()}} {
		c.cut[by] = cut
		for _, conn := range c.conns[by] {
			_ = conn.Close()
		}
		delete(c.conns, by)
	}
}

// cutCluster is three nodes of which the first and the last cannot reach each other.
func cutCluster(t *testing.T) (*testCluster, *cables) {
	t.Helper()
	net := newCables()
	c := newTestCluster(t, 3, net.plug, func(cfg *Config) {
		cfg.OnTxn = func(_ context.Context, _ ring.NodeID, body []byte) ([]byte, error) { return body, nil }
	})
	a, b := c.nodes[0], c.nodes[2]
	net.between(a, b, true)
	c.wait("both ends have noticed", func() bool { return !a.peers.Connected(b.ID()) && !b.peers.Connected(a.ID()) })
	return c, net
}

// keyOf returns a key with a prefix, in a partition whose preferred leader is a node.
func (c *testCluster) keyOf(prefix string, leader *Node) string {
	c.t.Helper()
	s := leader.router.State()
	for i := range 1000 {
		key := fmt.Sprintf("%s%d", prefix, i)
		if p, err := leader.router.Partition([]byte(key)); err == nil && s.Placement[p][0].Node() == leader.ID() {
			return key
		}
	}
	c.t.Fatalf("%s leads nothing", leader.cfg.Name)
	return ""
}

// Two nodes that cannot reach each other serve the keys that the other leads, through the third.
func TestRequestsAcrossACut(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c, _ := cutCluster(t)
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		for _, ends := range [][2]int{{0, 2}, {2, 0}} {
			at, leader := c.nodes[ends[0]], c.nodes[ends[1]]
			for kind, request := range requestKinds {
				wg.Go(func() {
					if err := request(ctx, at, c.keyOf(kind+"/", leader)); err != nil {
						t.Errorf("%s at %s: %v", kind, at.cfg.Name, err)
					}
				})
			}
		}
		wg.Wait()
	})
}

// requestKinds are requests of each kind, with a key that no other request uses.
var requestKinds = map[string]func(ctx context.Context, at *Node, key string) error{
	"key": func(ctx context.Context, at *Node, key string) error {
		_, _, err := at.Write(ctx, keys.Write{Key: []byte(key), Value: []byte("v")})
		if err != nil {
			return err
		}
		it, err := at.Get(ctx, []byte(key), false)
		if err == nil && string(it.Value) != "v" {
			err = fmt.Errorf("read %q", it.Value)
		}
		return err
	},
	"listing": func(ctx context.Context, at *Node, key string) error {
		if _, _, err := at.Write(ctx, keys.Write{Key: []byte(key)}); err != nil {
			return err
		}
		page, err := at.List(ctx, listing.List{Start: []byte(key), End: []byte(key + "0"), Limit: 10, MaxBytes: 1 << 20})
		if err == nil && len(page.Items) != 1 {
			err = fmt.Errorf("%d items", len(page.Items))
		}
		return err
	},
	"transaction": transactAcross,
	"lock": func(ctx context.Context, at *Node, key string) error {
		l, err := at.AcquireLock(ctx, keys.LockRequest{Name: []byte(key), Owner: "o", TTL: time.Minute, Wait: time.Minute})
		if err != nil {
			return err
		}
		if _, err := at.ReadLock(ctx, []byte(key)); err != nil {
			return err
		}
		return at.ReleaseLock(ctx, []byte(key), l.Token)
	},
	"watch": func(ctx context.Context, at *Node, key string) error {
		w, err := at.OpenWatch(ctx, watch.Request{Prefix: []byte(key)})
		if err != nil {
			return err
		}
		defer w.Close()
		if _, _, err := at.Write(ctx, keys.Write{Key: []byte(key)}); err != nil {
			return err
		}
		e, err := w.Next(ctx, time.Minute)
		if err == nil && (e == nil || string(e.Key) != key) {
			err = fmt.Errorf("event %+v", e)
		}
		return err
	},
	"question to a coordinator": func(ctx context.Context, at *Node, key string) error {
		p, err := at.router.Partition([]byte(key))
		if err != nil {
			return err
		}
		b, err := at.txns.AskTxn(ctx, at.router.State().Placement[p][0].Node(), []byte("running?"))
		if err == nil && string(b) != "running?" {
			err = fmt.Errorf("answer %q", b)
		}
		return err
	},
	"moves": func(ctx context.Context, at *Node, _ string) error {
		_, err := at.members.Moves(ctx)
		return err
	},
}

// transactAcross sends what a coordinator sends for a transaction, the first command without waiting.
func transactAcross(ctx context.Context, at *Node, key string) error {
	p, err := at.router.Partition([]byte(key))
	if err != nil {
		return err
	}
	if _, err := at.txns.ReadKeys(ctx, p, [][]byte{[]byte(key)}, nil); err != nil {
		return err
	}
	c := command.Txn{ID: command.TxnID{Node: at.ID(), Incarnation: 1, Seq: 1}, Attempt: 1, Primary: p}
	prepare := c
	prepare.Prepare = &command.Prepare{
		Protocol: command.Auto, Participants: []ring.PartitionID{p}, Partitions: 4,
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(key), Value: []byte("v")}},
	}
	until, _ := ctx.Deadline()
	done := make(chan error, 1)
	at.txns.BeginTransact(p, command.Append(nil, &command.Command{Kind: command.KindPrepare, Txn: &prepare}), until, func(_ command.Result, err error) {
		done <- err
	})
	if err := <-done; err != nil {
		return fmt.Errorf("prepare: %w", err)
	}
	c.Decision = command.DecideThen
	if _, err := at.txns.Transact(ctx, p, command.Append(nil, &command.Command{Kind: command.KindCommit, Txn: &c})); err != nil {
		return fmt.Errorf("commit: %w", err)
	}
	st, err := at.txns.TxnState(ctx, p, c.ID)
	if err == nil && st.State != command.TxnCommitted {
		err = fmt.Errorf("state %v", st.State)
	}
	return err
}

// The node that reaches both others gets all leaderships, so that every replica gets all entries, and transfers them back when the
// connection is repaired.
func TestLeadersYieldToWhoReachesMore(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c, net := cutCluster(t)
		middle := c.nodes[1]
		c.wait("the middle leads all", func() bool {
			for p := range ring.PartitionID(4) {
				if middle.router.Leader(p) != middle.ID() {
					return false
				}
			}
			return true
		})
		net.between(c.nodes[0], c.nodes[2], false)
		c.wait("leaders where they belong", c.settled)
	})
}
