package workload

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

const redisWorkers = 2

// redisClients uses the registers and the bank through the Redis port. Its requests join their histories, beside those over HTTP.
type redisClients struct {
	*run
	registers *registers
	bank      *bank
}

func (*redisClients) setUp(context.Context, *worker) error                        { return nil }
func (*redisClients) readAll(context.Context, *worker) error                      { return nil }
func (*redisClients) sawSnapshot(map[string][]byte, time.Duration, time.Duration) {}
func (*redisClients) check()                                                      {}

func (r *redisClients) step(ctx context.Context, c *worker) {
	r.withRedis(ctx, c, func(conn *redisConn) {
		for i := 0; i < 3 && conn.broken == nil; i++ {
			pick(c.rng, r.pipeline, r.pipeline, r.pipeline, r.transferIfUnchanged, r.transferByScript, r.audit)(conn, c)
		}
	})
}

// withRedis connects to the Redis port of some node, and calls use if that succeeds.
func (r *run) withRedis(ctx context.Context, c *worker, use func(*redisConn)) {
	sock, err := r.DialRedis(ctx, c.rng)
	if err != nil {
		sleep(ctx, 10*time.Millisecond) // clients without a pause would spin while the nodes are down
		return
	}
	defer sock.Close()
	defer context.AfterFunc(r.ctx, func() { _ = sock.Close() })()
	deadline, _ := ctx.Deadline()
	_ = sock.SetDeadline(deadline)
	conn := &redisConn{run: r, out: sock, in: bufio.NewReader(sock)}
	if r.RedisPassword != "" {
		if _, err := conn.do("AUTH", r.RedisPassword); err != nil { // a node that has just joined may not know the tokens yet
			sleep(ctx, 10*time.Millisecond)
			return
		}
	}
	use(conn)
}

// pipeline sends up to three commands on registers at once. The port merges their writes.
func (r *redisClients) pipeline(conn *redisConn, c *worker) {
	var ops []*registerOp
	var commands [][]string
	for range 1 + c.rng.IntN(3) {
		key, id := r.registers.next(c)
		op, command := &registerOp{kind: pick(c.rng, "get", "get", "put", "put", "put if", "delete"), key: key, began: r.Now()}, []string{"GET", key}
		switch value := string(valueOf(id, 32)); op.kind {
		case "put":
			op.value, command = id, []string{"SET", key, value}
		case "put if":
			op.value, command = id, []string{"SET", key, value, "NX"}
		case "delete":
			command[0] = "DEL"
		}
		ops, commands = append(ops, op), append(commands, command)
	}
	conn.send(commands...)
	for _, op := range ops {
		reply, err := conn.receive()
		switch {
		case err != nil:
		case op.kind == "get" && reply != nil:
			op.value = r.registers.read(op.key, []byte(reply.(string)))
		case op.kind == "put if" && reply == nil:
			op.refused, err = true, client.ErrConditionFailed
		case op.kind != "get":
			r.Add(CountRedisWrites, 1)
		}
		r.registers.record(c, op, err)
	}
}

func (r *redisClients) transferIfUnchanged(conn *redisConn, c *worker) {
	r.bank.transfer(c, "transfer by WATCH", func(t *transfer) error {
		_, err := conn.do("WATCH", t.from, t.to)
		reply, readErr := conn.do("MGET", t.from, t.to)
		if err = errors.Join(err, readErr); err != nil {
			_, _ = conn.do("UNWATCH")
			return errors.New(err.Error()) // nothing was sent that writes
		}
		var balances [2]int64
		for i, balance := range reply.([]any) {
			balances[i], _ = strconv.ParseInt(fmt.Sprint(balance), 10, 64)
		}
		if balances[0] < t.amount {
			_, _ = conn.do("UNWATCH")
			return client.ErrConditionFailed
		}
		queued := [][]string{{"MULTI"}, {"SET", t.from, fmt.Sprint(balances[0] - t.amount)}, {"SET", t.to, fmt.Sprint(balances[1] + t.amount)}}
		for _, key := range t.counters {
			queued = append(queued, []string{"INCR", key})
		}
		conn.send(append(queued, []string{"EXEC"})...)
		for range queued {
			_, _ = conn.receive()
		}
		return r.unlessNull(conn.receive())
	})
}

const transferScript = `
	if tonumber(redis.call("GET", KEYS[1])) < tonumber(ARGV[1]) then return false end
	redis.call("DECRBY", KEYS[1], ARGV[1])
	redis.call("INCRBY", KEYS[2], ARGV[1])
	for i = 3, #KEYS do redis.call("INCR", KEYS[i]) end
	return 1`

func (r *redisClients) transferByScript(conn *redisConn, c *worker) {
	r.bank.transfer(c, "transfer by script", func(t *transfer) error {
		eval := []string{"EVAL", transferScript, fmt.Sprint(2 + len(t.counters)), t.from, t.to}
		return r.unlessNull(conn.do(slices.Concat(eval, t.counters, []string{fmt.Sprint(t.amount)})...))
	})
}

// unlessNull returns the error of a transfer, which is refused if its reply is null.
func (r *redisClients) unlessNull(reply any, err error) error {
	if err == nil && reply == nil {
		return client.ErrConditionFailed
	}
	if err == nil {
		r.Add(CountRedisWrites, 1)
	}
	return err
}

func (r *redisClients) audit(conn *redisConn, c *worker) {
	const maxKeys = 512 // of one audit
	if len(r.bank.keys) > maxKeys || c.rng.IntN(1+r.Accounts/100) > 0 {
		return
	}
	began, least := r.Now(), r.bank.committed.Load()
	reply, err := conn.do(append([]string{"MGET"}, r.bank.keys...)...)
	if r.request(c, "audit by MGET", began, err, "%.200s", fmt.Sprint(reply)); err != nil {
		return
	}
	values := map[string][]byte{}
	for i, value := range reply.([]any) {
		values[r.bank.keys[i]] = fmt.Append(nil, value)
	}
	r.bank.checkSums(values, least)
}

// redisConn is a client of RESP2 that repeats nothing.
type redisConn struct {
	*run
	out    io.Writer
	in     *bufio.Reader
	broken error
}

func (c *redisConn) do(args ...string) (any, error) {
	c.send(args)
	return c.receive()
}

func (c *redisConn) send(commands ...[]string) {
	var b []byte
	for _, args := range commands {
		b = fmt.Appendf(b, "*%d\r\n", len(args))
		for _, arg := range args {
			b = fmt.Appendf(b, "$%d\r\n%s\r\n", len(arg), arg)
		}
	}
	if c.broken == nil {
		_, c.broken = c.out.Write(b)
	}
}

// receive returns nil, a string or a slice. Its error is an ErrUnknownOutcome unless the port has said that nothing happened.
func (c *redisConn) receive() (reply any, err error) {
	if c.broken == nil {
		reply, c.broken = c.read()
	}
	if c.broken != nil {
		return nil, fmt.Errorf("%w: %w", client.ErrUnknownOutcome, c.broken)
	}
	refusal, ok := reply.(error)
	if !ok {
		return reply, nil
	}
	switch code, _, _ := strings.Cut(refusal.Error(), " "); code {
	case "UNKNOWN":
		return nil, fmt.Errorf("%w: %w", client.ErrUnknownOutcome, refusal)
	case "ABORTED", "EXECABORT":
	default:
		c.Fail("a valid Redis command is refused: %v", refusal)
	}
	return nil, refusal
}

func (c *redisConn) read() (any, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return nil, err
	}
	text := strings.TrimSuffix(line[1:], "\r\n")
	switch n, _ := strconv.Atoi(text); {
	case line[0] == '-':
		return errors.New(text), nil
	case line[0] != '$' && line[0] != '*':
		return text, nil
	case n < 0:
		return nil, nil
	case line[0] == '$':
		b := make([]byte, n+2)
		_, err := io.ReadFull(c.in, b)
		return string(b[:n]), err
	default:
		elems := make([]any, n)
		for i := 0; i < n && err == nil; i++ {
			elems[i], err = c.read()
		}
		return elems, err
	}
}
