package systemtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// tlsPoolSize is the size of each pool. It exceeds the four attempts that go-redis makes by default.
const tlsPoolSize = 10

// TestPoolsWithTLSRetryAScript shows that a rolling restart fails no script if go-redis may retry once for each pooled connection. The
// default of three retries is not enough, because each attempt can take another closed connection from the pool.
//
// With RESP3, go-redis checks a connection that has been idle for 5 s. These pools use RESP2, so that no result depends on that time.
func TestPoolsWithTLSRetryAScript(t *testing.T) {
	tier.Search(t)
	p := startTLSPools(t)
	remedy := redis.Options{Protocol: 2, MaxRetries: tlsPoolSize}
	p.keepBusy(p.connect(remedy), countByScript)
	idle := p.fill(p.connect(remedy), countByScript)
	control := p.fill(p.connect(redis.Options{Protocol: 2}), countByScript)

	for node := range p.Nodes {
		p.restart(node)
		p.awaitServer(node)
	}

	p.checkNoFailure(idle, countByScript)
	if _, err := countByScript(t.Context(), control, "control"); !isClosedConnection(err) {
		t.Errorf("a script with the default retries got %v, want the error of a closed connection", err)
	}
}

// TestPoolsWithTLSLeaveADrainedNode shows that a rolling restart fails no MULTI if each node is out of the balancer for ConnMaxLifetime
// before it stops. A pool without that setting keeps its connections to the node, and fails.
func TestPoolsWithTLSLeaveADrainedNode(t *testing.T) {
	tier.Search(t)
	p := startTLSPools(t)
	remedy := redis.Options{ConnMaxLifetime: 2 * time.Second}
	p.keepBusy(p.connect(remedy), countByMulti)
	idle := p.fill(p.connect(remedy), countByMulti)
	control := p.fill(p.connect(redis.Options{}), countByMulti)

	for node := range p.Nodes {
		p.setServer(node, "drain")
		p.awaitCalls(2) // A lifetime begins only after the handshake, which may still be running.
		p.Pause(remedy.ConnMaxLifetime)
		p.awaitCalls(2) // A call may have taken its connection just before that expired.
		p.restart(node)
		p.setServer(node, "ready")
		p.awaitServer(node)
	}

	p.checkNoFailure(idle, countByMulti)
	if _, err := countByMulti(t.Context(), control, "control"); !isClosedConnection(err) {
		t.Errorf("a MULTI without ConnMaxLifetime got %v, want the error of a closed connection", err)
	}
}

// redisCounter increments a key, and returns the new count.
type redisCounter func(ctx context.Context, c *redis.Client, key string) (int64, error)

func countByScript(ctx context.Context, c *redis.Client, key string) (int64, error) {
	return redis.NewScript(`return redis.call("INCR", KEYS[1])`).Run(ctx, c, []string{key}).Int64()
}

func countByMulti(ctx context.Context, c *redis.Client, key string) (int64, error) {
	multi := c.TxPipeline()
	count := multi.Incr(ctx, key)
	_, err := multi.Exec(ctx)
	return count.Val(), err
}

// isClosedConnection reports whether a call has met the end of its connection, or the reset that follows it.
func isClosedConnection(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

// tlsPools is go-redis clients in this process, which reach three secured nodes through HAProxy.
type tlsPools struct {
	*pools
	addr  string // Clients connect to this address.
	admin string // HAProxy takes commands at this address.
}

// startTLSPools starts the nodes and HAProxy. It adds a socket for commands to the shipped configuration, which has none.
func startTLSPools(t *testing.T) *tlsPools {
	p := &tlsPools{pools: newPools(newSecuredFleet(t, 3))}
	p.StartAll()
	addrs := freeport.Addrs(t, 2)
	p.addr = addrs[0]
	p.admin = addrs[1]
	edits := map[string]string{
		"\nglobal\n":                 "\nglobal\n    stats socket ipv4@" + p.admin + " level admin\n",
		"127.0.0.1:6379":             p.addr,
		"# default-server":           "default-server",
		"/etc/haproxy/ringkv-ca.pem": p.ca,
	}
	for i, n := range p.Nodes {
		_, port, _ := net.SplitHostPort(n.HTTP)
		edits[fmt.Sprintf("10.0.0.%d:6379 port 8080", i+1)] = n.Redis + " port " + port
	}
	shipped, err := os.ReadFile("../../../deploy/haproxy/haproxy.cfg")
	if err != nil {
		t.Fatal(err)
	}
	config := string(shipped)
	for old, edited := range edits {
		if !strings.Contains(config, old) {
			t.Fatalf("the configuration lacks %q", old)
		}
		config = strings.ReplaceAll(config, old, edited)
	}
	file := filepath.Join(t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(p.ca, []byte(p.Ringkv("ca")), 0o600); err != nil {
		t.Fatal(err)
	}
	p.run("haproxy", "-db", "-f", file)
	for node := range p.Nodes {
		p.awaitServer(node)
	}
	return p
}

// command sends one command to HAProxy, and returns the reply.
func (p *tlsPools) command(line string) (string, error) {
	conn, err := net.Dial("tcp", p.admin)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	if _, err := fmt.Fprintln(conn, line); err != nil {
		return "", err
	}
	reply, err := io.ReadAll(conn)
	return strings.TrimSpace(string(reply)), err
}

// setServer sets the state of a node in HAProxy. In the state drain it keeps its connections, and gets no new ones.
func (p *tlsPools) setServer(node int, state string) {
	p.T.Helper()
	reply, err := p.command("set server redis/" + p.Nodes[node].Name + " state " + state)
	if reply != "" || err != nil {
		p.T.Fatalf("set the state %s: %q, %v", state, reply, err)
	}
}

// awaitServer waits until HAProxy gives new connections to a node, and its latest check has passed.
func (p *tlsPools) awaitServer(node int) {
	p.T.Helper()
	p.Eventually("HAProxy uses the node", func() bool {
		stats, _ := p.command("show stat")
		for line := range strings.Lines(stats) {
			if strings.HasPrefix(line, "redis,"+p.Nodes[node].Name+",") {
				return strings.Contains(line, ",UP,") && strings.Contains(line, ",L7OK,")
			}
		}
		return false
	})
}

// restart stops and starts a node, and waits until all busy callers have worked after that.
func (p *tlsPools) restart(node int) {
	p.T.Helper()
	if err := p.Nodes[node].Stop(); err != nil {
		p.T.Fatal(err)
	}
	p.StartReady(node)
	p.awaitCalls(10)
}

// connect returns a client of the balancer. Apart from the size of its pools, it has the given options.
func (p *tlsPools) connect(options redis.Options) *redis.Client {
	options.Addr = p.addr
	options.PoolSize = tlsPoolSize
	options.PipelinePoolSize = tlsPoolSize // MULTI uses this second pool.
	options.TLSConfig, options.Password = fleet.Credentials()
	c := redis.NewClient(&options)
	p.T.Cleanup(func() { _ = c.Close() })
	return c
}

// record makes one call, and prints its result as awaitCalls and checkCounts expect it.
func (p *tlsPools) record(c *redis.Client, count redisCounter, key string) {
	n, err := count(p.T.Context(), c, key)
	if err != nil {
		fmt.Fprintln(&p.out, key, "error", err)
		return
	}
	fmt.Fprintln(&p.out, key, n)
}

// keepBusy starts one caller for each connection of the pool. They run until the test ends.
func (p *tlsPools) keepBusy(c *redis.Client, count redisCounter) {
	p.fill(c, count)
	var callers sync.WaitGroup
	p.T.Cleanup(callers.Wait)
	for i := range tlsPoolSize {
		callers.Go(func() {
			for p.T.Context().Err() == nil {
				p.record(c, count, fmt.Sprint("busy:", i))
				p.Pause(20 * time.Millisecond)
			}
		})
	}
	p.callers += tlsPoolSize
	p.awaitCalls(10)
}

// fill sends bursts of calls until the pool of c is full, and returns c.
func (p *tlsPools) fill(c *redis.Client, count redisCounter) *redis.Client {
	p.T.Helper()
	p.Eventually("the pool is full", func() bool {
		var burst sync.WaitGroup
		for i := range tlsPoolSize {
			burst.Go(func() { _, _ = count(p.T.Context(), c, fmt.Sprint("fill:", i)) })
		}
		burst.Wait()
		stats := c.PoolStats()
		return max(stats.IdleConns, stats.PipelineStats.IdleConns) >= tlsPoolSize
	})
	return c
}

// checkNoFailure uses a pool that was idle during the restarts. Then it checks that each call of that pool and of the busy one has
// succeeded and has counted once.
func (p *tlsPools) checkNoFailure(idle *redis.Client, count redisCounter) {
	p.T.Helper()
	for range tlsPoolSize {
		p.record(idle, count, "idle:0")
	}
	for pool, failed := range p.checkCounts() {
		p.T.Errorf("%d calls of the %s pool have failed", failed, pool)
	}
}
