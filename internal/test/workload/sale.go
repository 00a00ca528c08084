package workload

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/serial"
)

const (
	salePrefix  = "sale/"
	emptyWallet = salePrefix + "empty-wallet/" // begins those that give no credit
)

// sale sends crowds of buyers to a few stocks. It checks that nothing is oversold, lost or doubled. It has no lane: see Workload.Rush.
type sale struct {
	*run
	rng    *rand.Rand // of the goroutine that calls rush
	crowds atomic.Int64
	book   orderBook
}

// cart is the shape of an order.
type cart struct {
	articles     int
	besideWallet bool // the key of the order is in the wallet's partition, so the order has one partition less
}

// habit is one way to place orders.
type habit func(context.Context, *worker)

func (*sale) setUp(context.Context, *worker) error { return nil }
func (*sale) check()                               {}

func (s *sale) step(ctx context.Context, c *worker) { s.drawHabit(c.rng)(ctx, c) }

// rush starts a crowd, and returns in the midst of it. Most of its buyers have the same habit, because nodes adapt to what a hot key gets.
func (s *sale) rush(clients []*worker, buyers *sync.WaitGroup) {
	s.crowds.Add(1)
	size, usual, percentOthers := pick(s.rng, 8, 12, 16, 40), s.drawHabit(s.rng), pick(s.rng, 0, 0, 10, 50)
	rounds := max(3, pick(s.rng, 48, 120)/size)
	midst, reached := context.WithCancel(s.ctx)
	defer reached()
	var untilMidst atomic.Int64
	untilMidst.Store(int64(size + s.rng.IntN(size*(rounds-2))))
	closing := s.Now() + 10*time.Second
	for i := range size {
		c := clients[i%len(clients)].fork()
		buyers.Go(func() {
			for round := 0; round < rounds && s.Now() < closing; round++ {
				limit := pick(c.rng, 3*time.Second, 7*time.Second, 7*time.Second)
				if c.rng.IntN(16) == 0 {
					limit = 4 * s.shortLimit(c.rng)
				}
				ctx, cancel := context.WithTimeout(s.ctx, s.limit(limit))
				if c.rng.IntN(100) < percentOthers {
					s.step(ctx, c)
				} else {
					usual(ctx, c)
				}
				cancel()
				if untilMidst.Add(-1) == 0 {
					reached()
				}
			}
		})
	}
	sleep(midst, time.Second)
}

func (s *sale) drawHabit(rng *rand.Rand) habit {
	shape := cart{articles: pick(rng, 1, 1, 1, 2, 3), besideWallet: rng.IntN(2) == 0}
	var opts []client.TxnOption
	if rng.IntN(4) == 0 {
		opts = append(opts, client.Protocol(pick(rng, api.Protocol2PC, api.Protocol3PC)))
	}
	if rng.IntN(2) == 0 {
		opts = append(opts, client.ExactlyOnce())
	}
	switch way := rng.IntN(10); {
	case way == 0:
		return func(ctx context.Context, c *worker) { s.readAndWrite(ctx, c, s.draw(c, shape), opts) }
	case way <= 3 && s.DialRedis != nil:
		return func(ctx context.Context, c *worker) { s.overRedis(ctx, c, shape) }
	default:
		return func(ctx context.Context, c *worker) { s.add(ctx, c, s.draw(c, shape), opts) }
	}
}

// draw begins an order of the first article, or of several of four, two of which share a tag. Restocks about make up for the sales, so that
// a stock is often near 0. Every fourth crowd gets new articles, because each order without an answer weakens checkAnswers.
func (s *sale) draw(c *worker, shape cart) *order {
	chosen := []int{0}
	if shape.articles > 1 {
		chosen = c.rng.Perm(4)[:shape.articles]
	}
	var stocks []string
	for _, i := range chosen {
		stocks = append(stocks, fmt.Sprintf("%sstock/{%d.%d}%d", salePrefix, s.crowds.Load()/4, i%3, i))
	}
	by, wallet := pick[int64](c.rng, -1, -1, -1, -2, 4), salePrefix+"wallet/"
	if by < 0 && c.rng.IntN(16) == 0 { // a calm key refuses, so the hot one must not commit
		wallet = emptyWallet
	}
	wallet += strconv.Itoa(c.rng.IntN(10_000))
	var tag string
	if shape.besideWallet {
		tag = wallet
	}
	return s.book.begin(stocks, by, wallet, tag, s.Now())
}

// record ends an order. left has the answer's level of each stock, if there is an answer.
func (s *sale) record(c *worker, kind string, o *order, left []int64, err error) {
	s.book.end(o, outcomeOf(err), left, s.Now())
	if err == nil {
		s.Add(CountOrders, 1)
	}
	if outcomeOf(err) == serial.Aborted && (errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrOverloaded)) {
		c = c.exempt() // a healthy cluster may refuse a part of a crowd
	}
	s.request(c, kind, o.began, err, "%v leaves %v", o, left)
}

// level parses a stock, which is empty if it is absent.
func (s *sale) level(value string) int64 {
	n, err := strconv.ParseInt(cmp.Or(value, "0"), 10, 64)
	if err != nil || n < 0 {
		s.Fail("a stock is %q", value)
	}
	return n
}

func (o *order) credit() []client.Bound {
	if o.cannotPay() {
		return []client.Bound{client.AtLeast(0)}
	}
	return nil
}

// add places an order by one request.
func (s *sale) add(ctx context.Context, c *worker, o *order, opts []client.TxnOption) {
	txn := client.NewTxn(opts...)
	for _, stock := range o.stocks {
		txn.Add(stock, o.by, client.AtLeast(0))
	}
	res, err := c.Transact(ctx, txn.Add(o.wallet, -1, o.credit()...).Put(o.key, []byte("1")))
	var left []int64
	if err == nil && !res.Lost {
		for i := range o.stocks {
			left = append(left, s.level(string(res.Results[i].Value)))
		}
	}
	s.record(c, "order", o, left, err)
}

func (s *sale) readAndWrite(ctx context.Context, c *worker, o *order, opts []client.TxnOption) {
	left := make([]int64, len(o.stocks))
	err := c.Txn(ctx, func(tx *client.Tx) error {
		values, err := tx.GetAll(ctx, o.stocks...)
		if err != nil {
			return err
		}
		for i, stock := range o.stocks {
			left[i] = s.level(string(values[i])) + o.by
			tx.Put(stock, fmt.Append(nil, left[i]))
		}
		if slices.Min(left) < 0 {
			return client.ErrConditionFailed
		}
		tx.Add(o.wallet, -1, o.credit()...)
		tx.Put(o.key, []byte("1"))
		return nil
	}, opts...)
	s.record(c, "interactive order", o, left, err)
}

// orderScript gets the keys of the order, the wallet and the stocks; then the amount, and whether the wallet is empty.
const orderScript = `
	if ARGV[2] == "true" then return false end
	for i = 3, #KEYS do
		if tonumber(redis.call("GET", KEYS[i]) or 0) + tonumber(ARGV[1]) < 0 then return false end
	end
	local left = {}
	for i = 3, #KEYS do left[i-2] = redis.call("INCRBY", KEYS[i], ARGV[1]) end
	redis.call("DECR", KEYS[2])
	redis.call("SET", KEYS[1], "1")
	return left`

// commands returns the Redis commands of an order. The last reply begins with the levels of the stocks, or is null. MULTI cannot test a
// stock, so it only restocks.
func (o *order) commands() [][]string {
	by := fmt.Sprint(o.by)
	if o.by < 0 {
		eval := []string{"EVAL", orderScript, fmt.Sprint(2 + len(o.stocks)), o.key, o.wallet}
		return [][]string{slices.Concat(eval, o.stocks, []string{by, fmt.Sprint(o.cannotPay())})}
	}
	commands := [][]string{{"MULTI"}}
	for _, stock := range o.stocks {
		commands = append(commands, []string{"INCRBY", stock, by})
	}
	return append(commands, []string{"DECR", o.wallet}, []string{"SET", o.key, "1"}, []string{"EXEC"})
}

// overRedis places one order, or a pipeline of three.
func (s *sale) overRedis(ctx context.Context, c *worker, shape cart) {
	s.withRedis(ctx, c, func(conn *redisConn) {
		var commands [][]string
		orders := make([]*order, pick(c.rng, 1, 1, 1, 3))
		for i := range orders {
			orders[i] = s.draw(c, shape)
			commands = append(commands, orders[i].commands()...)
		}
		conn.send(commands...)
		for _, o := range orders {
			left, err := s.receive(conn, o)
			s.record(c.exempt(), "order at the Redis port", o, left, err)
		}
	})
}

func (s *sale) receive(conn *redisConn, o *order) (left []int64, err error) {
	var reply any
	for range o.commands() {
		reply, err = conn.receive()
	}
	if reply == nil {
		return nil, cmp.Or(err, client.ErrConditionFailed)
	}
	for _, level := range reply.([]any)[:len(o.stocks)] {
		left = append(left, s.level(fmt.Sprint(level)))
	}
	return left, nil
}

// readAll reads a snapshot, because an order of unknown outcome may still commit.
func (s *sale) readAll(ctx context.Context, c *worker) error {
	if s.crowds.Load() == 0 {
		return nil
	}
	began, values := s.Now(), map[string][]byte{}
	for item, err := range c.List(ctx, client.ListOptions{Prefix: salePrefix, Snapshot: true}) {
		if err != nil {
			return err
		}
		values[item.Key] = item.Value
	}
	s.sawSnapshot(values, began, s.Now())
	return nil
}

func (s *sale) sawSnapshot(values map[string][]byte, began, end time.Duration) {
	if err := s.book.compare(values, began, end); err != nil {
		s.Fail("%v", err)
	}
}
