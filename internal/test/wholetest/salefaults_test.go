//go:build unix

package wholetest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/ring"
)

const saleStock = "acct/stock"

// sale is a crowd at one stock. Each order moves one unit to the key of its buyer, so the keys of a snapshot add up to 0.
type sale struct {
	w                                *world
	plain, keyed, scripts, snapshots atomic.Int64 // successes
	unknown                          atomic.Int64 // orders
}

// start has clients send orders, scripts and snapshots to n. stop cancels no request, since its outcome would be unknown.
func (s *sale) start(n *node) (stop func()) {
	app, ctx := s.w.oneAttemptAt(n), s.w.t.Context()
	conns := make([]net.Conn, 10)
	for i := range conns {
		conn, err := s.w.desk.Dial(ctx, n.addr(redisPort))
		s.w.must(err)
		conns[i] = conn
	}
	return repeatRequests(s.w, len(conns)+7, func(_ context.Context, i int) {
		buyer := fmt.Sprint("acct/", n.name, "/", i)
		order := client.NewTxn().Add(saleStock, -1).Add(buyer, 1)
		switch {
		case i < len(conns):
			s.count(&s.scripts, orderByScript(conns[i], buyer))
		case i == len(conns):
			s.count(&s.snapshots, s.audit(ctx, app))
		case i%2 == 0:
			_, err := app.Transact(ctx, order)
			s.count(&s.plain, err)
		default:
			_, err := app.Transact(ctx, order.IdempotencyKey(fmt.Sprint(buyer, "/", time.Now().UnixNano())))
			s.count(&s.keyed, err)
		}
	})
}

func (s *sale) count(successes *atomic.Int64, err error) {
	if err == nil {
		successes.Add(1)
		return
	}
	if errors.Is(err, client.ErrUnknownOutcome) {
		s.unknown.Add(1)
	}
	time.Sleep(200 * time.Millisecond)
}

func orderByScript(conn net.Conn, buyer string) error {
	request := []byte("*5\r\n")
	for _, arg := range []string{"EVAL", "redis.call('DECR', KEYS[1]) return redis.call('INCR', KEYS[2])", "2", saleStock, buyer} {
		request = fmt.Appendf(request, "$%d\r\n%s\r\n", len(arg), arg)
	}
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	if _, err := conn.Write(request); err != nil {
		return err
	}
	switch reply, err := bufio.NewReader(conn).ReadString('\n'); {
	case err != nil:
		return errors.Join(client.ErrUnknownOutcome, conn.Close())
	case strings.HasPrefix(reply, "-UNKNOWN"):
		return client.ErrUnknownOutcome
	case reply[0] != ':':
		return errors.New(reply)
	}
	return nil
}

func (s *sale) sold() int64 { return s.plain.Load() + s.keyed.Load() + s.scripts.Load() }

// audit expects that a snapshot, if it succeeds, has no half of an order and lacks none that was acknowledged.
func (s *sale) audit(ctx context.Context, c *client.Client) error {
	var sum, bought int64
	sold := s.sold()
	for it, err := range c.List(ctx, client.ListOptions{Prefix: "acct/", Snapshot: true}) {
		if err != nil {
			return err
		}
		n, _ := strconv.ParseInt(string(it.Value), 10, 64)
		sum += n
		bought += max(n, 0)
	}
	if sum != 0 || bought < sold {
		s.w.fail("a snapshot adds up to %d, and has %d of %d orders", sum, bought, sold)
	}
	return nil
}

// awaitProgress waits until each kind of client has had 10 more successes.
func (s *sale) awaitProgress() {
	kinds := map[string]*atomic.Int64{"orders": &s.plain, "orders with idempotency keys": &s.keyed, "scripts": &s.scripts, "snapshots": &s.snapshots}
	before := make(map[string]int64)
	for kind, n := range kinds {
		before[kind] = n.Load()
	}
	if err := s.w.await(func() error {
		for kind, n := range kinds {
			if more := n.Load() - before[kind]; more < 10 {
				return fmt.Errorf("only %d %s have succeeded", more, kind)
			}
		}
		return nil
	}); err != nil {
		s.w.fail("the sale stands still: %v", err)
	}
}

// playSale plays a fault during a sale at two nodes that do not lead the stock. seller is one of them. Their scripts keep the stock
// reserved for most of the time, and their snapshots often freeze it.
func playSale(w *world, fault func(w *world, leader, seller *node)) {
	r, err := ring.New(w.shape.partitions)
	w.must(err)
	name := w.leaders(w.nodes[0])[r.Partition([]byte(saleStock))]
	leader := w.any(func(n *node) bool { return n.name == name })
	sellers := w.filter(func(n *node) bool { return n != leader })
	s := &sale{w: w}
	stops := []func(){s.start(sellers[1]), s.start(sellers[0])} // the clients of a dead node take long to stop
	s.awaitProgress()
	fault(w, leader, sellers[0])
	s.awaitProgress()
	for _, stop := range stops {
		stop()
	}
	if !w.makeWhole() {
		return
	}
	stock, err := sellers[1].admin.Get(w.within(patience), saleStock)
	w.must(err)
	if n, _ := strconv.ParseInt(string(stock.Value), 10, 64); -n < s.sold() || -n > s.sold()+s.unknown.Load() {
		w.fail("the stock is %d after %d orders and %d unknown outcomes", n, s.sold(), s.unknown.Load())
	}
}

func TestSaleOutlastsAFault(t *testing.T) {
	for _, c := range []struct {
		name            string
		nodes, replicas int
		fault           func(w *world, leader, seller *node)
	}{
		{"the only replica restarts", 3, 1, func(w *world, leader, _ *node) {
			w.kill(leader, true)
			w.pass(3 * time.Second)
			w.start(leader)
		}},
		{"one of two replicas moves", 3, 2, func(w *world, leader, _ *node) {
			leader.drained, w.changed = true, true
			w.tell(leader)
			w.makeWhole()
		}},
		{"the leader of five replicas dies", 9, 5, func(w *world, leader, _ *node) { w.kill(leader, true) }},
		{"a node that reserves and freezes dies", 3, 3, func(w *world, _, seller *node) { w.kill(seller, false) }},
		{"the disks fill", 3, 3, func(w *world, _, seller *node) {
			w.setFree(freeWhenLow)
			w.must((&sale{w: w}).audit(w.within(patience), seller.admin))
			w.mendDisks()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := distantShape(c.nodes, 4, 20*time.Millisecond)
			s.replicas = c.replicas
			playScript(t, s, func(w *world) { playSale(w, c.fault) })
		})
	}
}
