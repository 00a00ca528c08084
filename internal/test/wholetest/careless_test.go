//go:build unix

package wholetest

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// careless is a client that sends as much as it can.
type careless struct {
	kind           string
	bytes, callers int
	limit          int64
	lostPartition  bool // its keys have no majority
	fsync          time.Duration
}

var (
	// connectionKinds want more connections than the node has.
	connectionKinds = []string{"lock waiter", "busy pool", "forgotten watch"}
	carelessKinds   = append([]string{"put", "get", "list", "transaction", "batched put", "batched transaction", "redis"}, connectionKinds...)
)

// stuckLocks is the number of locks for which the lock waiters wait.
const stuckLocks = 8

// drawCareless takes the kinds in turn, so that a few seeds have them all.
func drawCareless(n uint64) careless {
	rng := seed.New(n, "careless")
	c := careless{
		kind:          carelessKinds[n%uint64(len(carelessKinds))],
		bytes:         pick(rng, 100, 32<<10, 256<<10, 1<<20, 1<<20),
		callers:       pick(rng, 10, 200, 200, 2000),
		limit:         pick(rng, int64(0), 300, 1500),
		lostPartition: rng.IntN(4) == 0,
		fsync:         pick(rng, 5*time.Millisecond, 5*time.Millisecond, 40*time.Millisecond),
	}
	c.callers = min(c.callers, 512<<20/c.bytes) // each keeps copies of its value in the memory of this process
	if slices.Contains(connectionKinds, c.kind) {
		c.bytes = 100
		c.callers = budget.New(512<<20).Connections + pick(rng, 0, 100, 1000)
	}
	return c
}

func TestCarelessClientHarmsOnlyItself(t *testing.T) {
	tier.Search(t)
	for n := range seed.Series(t, 2*len(carelessKinds)) {
		t.Run(fmt.Sprint(n), drawCareless(n).test)
	}
}

func TestRedisWritesToALostPartitionLeaveMemoryToOthers(t *testing.T) {
	tier.Long(t)
	careless{kind: "redis", bytes: 1 << 20, callers: 200, lostPartition: true, fsync: 5 * time.Millisecond}.test(t)
}

// test gives the nodes 512 MiB and a twentieth of a core, so callers that never pause saturate them in virtual time.
func (c careless) test(t *testing.T) {
	t.Logf("%+v", c)
	s := distantShape(5, 32, 300*time.Microsecond)
	s.tls = true
	s.cores = 0.05
	s.memory = 512 << 20
	s.fsync = c.fsync
	playScript(t, s, c.play)
}

func (c careless) play(w *world) {
	const ttl, lasts = 3 * time.Second, 6 * time.Second
	has, ctx := slices.Contains[[]string], w.within(patience)
	healthy := "{" + w.keyWhere(func(_ string, replicas []string) bool { return !has(replicas, "n4") && !has(replicas, "n5") }) + "}"
	own := "{" + w.keyWhere(func(_ string, replicas []string) bool { return has(replicas, "n4") && has(replicas, "n5") }) + "}"
	token, other := w.createToken("careless", c.limit), w.createToken("shop", 0)
	for key, size := range map[string]int{own + "read": c.bytes, healthy + "photo": 300 << 10} {
		_, err := w.nodes[0].admin.Put(ctx, key, letters(size))
		w.must(err)
	}
	w.pass(2 * time.Second)

	program := w.clientOfToken(1, token, true)
	key, err := program.PutEphemeral(ctx, healthy+"web", nil, ttl)
	w.must(err)
	lock, err := program.Lock(ctx, healthy+"leader", client.LockTTL(ttl))
	w.must(err)
	for i := range stuckLocks {
		_, err := program.Lock(ctx, fmt.Sprint(own, "stuck", i), client.LockTTL(10*time.Minute))
		w.must(err)
	}
	w.checkOtherToken(other, healthy) // the node learns the token before its partition may be lost
	if c.lostPartition {
		w.kill(w.nodes[3], false)
		w.kill(w.nodes[4], false)
	}
	if has(connectionKinds, c.kind) {
		defer repeatRequests(w, c.callers, c.connectionHolder(w, token, own, healthy))()
		w.must(w.await(func() error {
			if text := w.healthText(w.nodes[0]); !strings.Contains(text, "n1 refused connections to the client careless.") {
				return fmt.Errorf("health does not name the client: %s", text)
			}
			return nil
		}))
	} else {
		defer repeatRequests(w, c.callers, c.sender(w, token, own))()
	}
	var others sync.WaitGroup
	for range lasts / time.Second * 2 {
		others.Go(func() { w.checkOtherToken(other, healthy) })
		time.Sleep(time.Second / 2)
	}
	others.Wait()
	select {
	case <-key.Done():
		w.fail("the careless client has lost its ephemeral key: %v", key.Err())
	case <-lock.Lost():
		w.fail("the careless client has lost its lock")
	default:
	}
}

// letters returns a value that does not grow in JSON.
func letters(size int) []byte { return bytes.Repeat([]byte("x"), size) }

func (w *world) createToken(name string, limit int64) string {
	token, err := w.nodes[0].admin.CreateToken(w.within(patience), api.TokenRequest{Name: name, ReadAll: true, WriteAll: true, MaxWork: limit})
	w.must(err)
	return token.Token
}

// clientOfToken returns a client of the first node that never retries. Unless it is direct, it batches its calls.
func (w *world) clientOfToken(host int, token string, direct bool) *client.Client {
	return w.newClient(w.net.Host(clientIP(host)), client.Config{Nodes: []string{w.nodes[0].http()}, Token: token, Direct: direct, MaxAttempts: 1})
}

// checkOtherToken sends small and large requests for healthy keys on a new connection. Each has 2 s.
func (w *world) checkOtherToken(token, prefix string) {
	c, err := client.New(client.Config{
		Nodes: []string{w.nodes[0].http()}, Token: token, Direct: true, MaxAttempts: 1,
		Network: w.net.Host(clientIP(2)), TLS: secret.ClientTLS([]secret.Secret{w.secret}),
	})
	w.must(err)
	defer c.Close()
	check := func(what string, request func(context.Context) error) {
		ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Second)
		defer cancel()
		if err := request(ctx); err != nil {
			w.fail("another token's %s: %v", what, err)
		}
	}
	check("transfer", func(ctx context.Context) error {
		_, err := c.Transact(ctx, client.NewTxn().Add(prefix+"from", -1).Add(prefix+"to", 1))
		return err
	})
	check("large get", func(ctx context.Context) error {
		_, err := c.Get(ctx, prefix+"photo")
		return err
	})
	check("large put", func(ctx context.Context) error {
		_, err := c.Put(ctx, prefix+"upload", make([]byte, 300<<10))
		return err
	})
}

// sender returns what each caller repeats. It pauses after a failure, as Retry-After asks. Reads take almost no virtual time, so
// readers also pause as if they shared a link of 128 MiB a second.
func (c careless) sender(w *world, token, prefix string) func(context.Context, int) {
	sdk := w.clientOfToken(1, token, !strings.HasPrefix(c.kind, "batched"))
	value, conns := letters(c.bytes), make([]net.Conn, c.callers)
	return func(ctx context.Context, i int) {
		key := fmt.Sprint(prefix, "w", i)
		var err error
		switch c.kind {
		case "put", "batched put":
			_, err = sdk.Put(ctx, key, value)
		case "get":
			_, err = sdk.Get(ctx, prefix+"read")
		case "list":
			for _, failed := range sdk.List(ctx, client.ListOptions{Prefix: prefix + "read"}) {
				err = failed
			}
		case "transaction", "batched transaction":
			_, err = sdk.Transact(ctx, client.NewTxn().Put(key, value).Add(prefix+"count", 1))
		case "redis":
			if conns[i] == nil {
				conns[i] = w.dialRedisWith(ctx, token)
			}
			err = redisCommand(conns[i], []byte("SET"), []byte(key), value)
		default:
			panic(c.kind)
		}
		if err != nil {
			time.Sleep(time.Second)
		} else if c.kind == "get" || c.kind == "list" {
			time.Sleep(time.Duration(c.callers*c.bytes) * time.Second / (128 << 20))
		}
	}
}

// connectionHolder is sender for callers that each keep a connection in use. They begin one after the other, a millisecond apart.
func (c careless) connectionHolder(w *world, token, own, healthy string) func(context.Context, int) {
	conns, addr := make([]net.Conn, c.callers), w.nodes[0].http()
	if c.kind == "forgotten watch" {
		addr = w.nodes[0].addr(redisPort)
	}
	began := time.Now()
	return func(ctx context.Context, i int) {
		if conns[i] == nil {
			time.Sleep(time.Until(began.Add(time.Duration(i) * time.Millisecond)))
			conns[i] = w.dialTLS(ctx, addr)
		}
		var err error
		switch c.kind {
		case "lock waiter":
			body := fmt.Sprintf(`{"owner":"w%d","ttl":"10s","wait":"10m"}`, i)
			err = sendOn(ctx, conns[i], token, http.MethodPost, fmt.Sprint(api.PathLocks, "/", url.PathEscape(own), "stuck", i%stuckLocks), body)
		case "busy pool":
			err = sendOn(ctx, conns[i], token, http.MethodGet, "/v1/kv/"+url.PathEscape(own)+"read", "")
		case "forgotten watch":
			if err = redisCommand(conns[i], []byte("AUTH"), []byte(token)); err != nil {
				break
			}
			if redisCommand(conns[i], []byte("WATCH"), []byte(healthy+"watched")) == nil {
				<-ctx.Done()
			}
		default:
			panic(c.kind)
		}
		if err != nil {
			_ = conns[i].Close()
			conns[i] = nil
		}
		time.Sleep(800 * time.Millisecond) // too short for the connection to count as idle
	}
}

// sendOn sends an HTTP request, and reads the response. It returns an error only if the connection is broken.
func sendOn(ctx context.Context, conn net.Conn, token, method, path, body string) error {
	r, err := http.NewRequestWithContext(ctx, method, "https://node"+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	if err := r.Write(conn); err != nil {
		return err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// dialTLS returns a connection of the careless client that ends with ctx.
func (w *world) dialTLS(ctx context.Context, addr string) net.Conn {
	plain, err := w.net.Host(clientIP(1)).Dial(w.t.Context(), addr)
	w.must(err)
	context.AfterFunc(ctx, func() { _ = plain.Close() })
	return tls.Client(plain, secret.ClientTLS([]secret.Secret{w.secret}))
}

// dialRedisWith returns a connection to the first node that ends with ctx.
func (w *world) dialRedisWith(ctx context.Context, token string) net.Conn {
	conn := w.dialTLS(ctx, w.nodes[0].addr(redisPort))
	if err := redisCommand(conn, []byte("AUTH"), []byte(token)); err != nil && ctx.Err() == nil {
		w.fail("AUTH: %v", err)
	}
	return conn
}

// redisCommand returns an error unless the reply is OK.
func redisCommand(conn net.Conn, args ...[]byte) error {
	request := net.Buffers{fmt.Appendf(nil, "*%d\r\n", len(args))}
	for _, arg := range args {
		request = append(request, fmt.Appendf(nil, "$%d\r\n", len(arg)), arg, []byte("\r\n"))
	}
	if _, err := request.WriteTo(conn); err != nil {
		return err
	}
	reply, err := bufio.NewReader(conn).ReadString('\n')
	if err == nil && reply != "+OK\r\n" {
		return fmt.Errorf("the reply is %q", reply)
	}
	return err
}
