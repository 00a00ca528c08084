package systemtest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const redisIncrement = "*2\r\n$4\r\nINCR\r\n$7\r\nhang-up\r\n"

// sendIncrement logs in at the Redis port of a node, and sends a write.
func sendIncrement(t *testing.T, n *fleet.Node) net.Conn {
	t.Helper()
	conn, err := n.DialRedis(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if n.Secured {
		_, password := fleet.Credentials()
		fmt.Fprintf(conn, "*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n", len(password), password)
		if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != "+OK\r\n" {
			t.Fatalf("AUTH: %q, %v", reply, err)
		}
	}
	if _, err := io.WriteString(conn, redisIncrement); err != nil {
		t.Fatal(err)
	}
	return conn
}

// TestRedisHangUps: only the kernel tells a client that has left from one that has closed its sending direction.
func TestRedisHangUps(t *testing.T) {
	tier.Search(t)
	f := fleet.New(t, 1)
	f.OpenRedisPorts()
	f.StartAll()
	n := f.Nodes[0]
	closeAndWant := func(conn net.Conn, hangUps int) {
		t.Helper()
		_ = conn.Close()
		f.Eventually("the connection ends", func() bool { return strings.Contains(n.Metrics(), "\nringkv_redis_connections 0\n") })
		if want := fmt.Sprintf("\nringkv_redis_hangups_total %d\n", hangUps); !strings.Contains(n.Metrics(), want) {
			t.Errorf("the metrics lack %q", want)
		}
	}

	conn := sendIncrement(t, n)
	if reply, err := bufio.NewReader(conn).ReadString('\n'); reply != ":1\r\n" {
		t.Fatalf("INCR: %q, %v", reply, err)
	}
	closeAndWant(conn, 0)

	conn = sendIncrement(t, n)
	if err := conn.(interface{ CloseWrite() error }).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	if reply, err := io.ReadAll(conn); string(reply) != ":2\r\n" {
		t.Fatalf("INCR before the end of the input: %q, %v", reply, err)
	}
	closeAndWant(conn, 0)

	_ = sendIncrement(t, n).Close()
	f.Eventually("the node reports a hang-up", func() bool { return strings.Contains(n.Metrics(), "\nringkv_redis_hangups_total 1\n") })

	if !n.Secured { // TLS would read the whole record
		conn = sendIncrement(t, n)
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
		closeAndWant(conn, 2)
	}
}
