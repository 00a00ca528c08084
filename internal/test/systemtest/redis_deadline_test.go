package systemtest

import (
	"bufio"
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestRedisSlowPipelineCountsOnce: each SET takes a commit, so the whole pipeline would outlast the timeout of go-redis.
func TestRedisSlowPipelineCountsOnce(t *testing.T) {
	tier.Search(t)
	clients, ctx := startRedisNodes(t), t.Context()
	for key, c := range map[string]*redis.Client{"defaults": clients[0], "older timeout": clients[1].WithTimeout(3 * time.Second)} {
		pipeline := c.Pipeline()
		pipeline.Incr(ctx, key)
		for i := range 20_000 {
			pipeline.Set(ctx, "last-seen", i, 0)
		}
		if _, err := pipeline.Exec(ctx); err != nil && !redis.HasErrorPrefix(err, "ABORTED") {
			t.Errorf("%s: the pipeline has failed with %v", key, err)
		}
		if got, err := c.Get(ctx, key).Result(); got != "1" {
			t.Errorf("%s: the counter is %q, %v", key, got, err)
		}
	}
}

// TestRedisDeadlineCountsAPause: the clients keep their connections open, but might be about to give up.
func TestRedisDeadlineCountsAPause(t *testing.T) {
	tier.Search(t)
	f := fleet.New(t, 1)
	f.OpenRedisPorts()
	f.StartAll()
	node := f.Nodes[0]
	if node.Secured {
		t.Skip("a paused node completes no TLS handshake")
	}
	dial := func() *bufio.ReadWriter {
		conn, err := node.DialRedis(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = conn.Close() })
		return bufio.NewReadWriter(bufio.NewReader(conn), bufio.NewWriter(conn))
	}
	increment := func(conn *bufio.ReadWriter) {
		_, _ = conn.WriteString("*2\r\n$4\r\nINCR\r\n$1\r\nn\r\n") // Flush returns the error
		if err := conn.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(conn *bufio.ReadWriter, what, want string) {
		if got, err := conn.ReadString('\n'); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q and error %v, want %s", what, got, err, want)
		}
	}
	open := dial()
	increment(open)
	expect(open, "before the pause", ":1")

	node.Signal(syscall.SIGSTOP)
	f.Pause(time.Second) // the signal takes effect
	waiting := dial()
	increment(open)
	increment(waiting)
	f.Pause(2600 * time.Millisecond)
	node.Signal(syscall.SIGCONT)
	expect(open, "an open connection", "-ABORTED the pipeline has reached its deadline")
	expect(waiting, "a connection that has waited to be accepted", "-ABORTED the pipeline has reached its deadline")

	increment(open)
	expect(open, "after the pause", ":2")
}

// TestRedisMillionSets imports as the manual of Redis advises. The import takes far longer than the deadline of a pipeline.
func TestRedisMillionSets(t *testing.T) {
	tier.Search(t)
	if _, err := exec.LookPath("redis-cli"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs the package redis-tools")
	}
	const keys = 1_000_000
	c := startRedisNodes(t)[0]
	if c.Options().TLSConfig != nil {
		t.Skip("redis-cli is not given the credentials of secured nodes")
	}
	var input bytes.Buffer
	for i := range keys {
		fmt.Fprintf(&input, "*3\r\n$3\r\nSET\r\n$11\r\nkey:%07d\r\n$7\r\n%07d\r\n", i, i)
	}
	host, port, _ := net.SplitHostPort(c.Options().Addr)
	cmd := exec.CommandContext(t.Context(), "redis-cli", "-h", host, "-p", port, "--pipe")
	cmd.Stdin = &input
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), fmt.Sprintf("errors: 0, replies: %d\n", keys)) {
		t.Fatalf("redis-cli has ended with error %v, and printed: %.2000s", err, out)
	}
	for i := keys - 1; i >= 0; i -= 997 {
		if got, err := c.Get(t.Context(), fmt.Sprintf("key:%07d", i)).Int(); err != nil || got != i {
			t.Fatalf("key %d has the value %d, and error %v", i, got, err)
		}
	}
}
