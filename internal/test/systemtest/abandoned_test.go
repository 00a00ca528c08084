package systemtest

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// plainClient is a connection to a port of a node, on which a test writes the bytes itself.
type plainClient struct {
	net.Conn
	socket *net.TCPConn
	header string // the credential, for HTTP
}

func dialPlain(t *testing.T, p *fleet.Node, addr string) *plainClient {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(2 * fleet.Patience))
	c := &plainClient{Conn: conn, socket: conn.(*net.TCPConn)}
	if !p.Secured {
		return c
	}
	cfg, credential := fleet.Credentials()
	secured := tls.Client(conn, cfg)
	if err := secured.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.Conn, c.header = secured, "Authorization: Bearer "+credential+"\r\n"
	if addr == p.Redis {
		c.command("AUTH", credential)
		if _, err := io.ReadFull(c, make([]byte, len("+OK\r\n"))); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func (c *plainClient) request(method, target, body string) {
	fmt.Fprintf(c, "%s %s HTTP/1.1\r\nHost: localhost\r\n%sContent-Length: %d\r\n\r\n%s", method, target, c.header, len(body), body)
}

func (c *plainClient) command(args ...string) {
	text := fmt.Sprintf("*%d\r\n", len(args))
	for _, arg := range args {
		text += fmt.Sprintf("$%d\r\n%s\r\n", len(arg), arg)
	}
	fmt.Fprint(c, text)
}

func (c *plainClient) closeSending() {
	_ = c.Conn.(interface{ CloseWrite() error }).CloseWrite()
	_ = c.socket.CloseWrite()
}

// TestPausedNodeBeginsNoAbandonedWrite pauses a node, at which clients then time out and close. It resumes right after their closes, which
// with TLS are the youngest bytes of their connections.
func TestPausedNodeBeginsNoAbandonedWrite(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testPausedNodeBeginsNoAbandonedWrite, fleet.Secured, fleet.Today)
}

func testPausedNodeBeginsNoAbandonedWrite(t *testing.T) {
	f := fleet.New(t, 3)
	f.OpenRedisPorts()
	f.StartAll()
	paused, other := f.Nodes[0], f.ClientOf(1)
	large := strings.Repeat("v", 300<<10) // more than the node's kernel takes during the pause
	writes := []struct {
		key, addr string
		send      func(c *plainClient)
	}{
		{"put", paused.HTTP, func(c *plainClient) { c.request("PUT", "/v1/kv/put", "old") }},
		{"large-put", paused.HTTP, func(c *plainClient) { c.request("PUT", "/v1/kv/large-put", large) }},
		{"delete", paused.HTTP, func(c *plainClient) { c.request("DELETE", "/v1/kv/delete", "") }},
		{"txn", paused.HTTP, func(c *plainClient) { c.request("POST", "/v1/txn", `{"then":[{"op":"delete","key":"txn"}]}`) }},
		{"batch", paused.HTTP, func(c *plainClient) { c.request("POST", "/v1/batch", `{"ops":[{"op":"delete","key":"batch"}]}`) }},
		{"set", paused.Redis, func(c *plainClient) { c.command("SET", "set", "old") }},
		{"large-set", paused.Redis, func(c *plainClient) { c.command("SET", "large-set", large) }},
		{"append", paused.Redis, func(c *plainClient) { c.command("APPEND", "append", "old") }},
		{"reset", paused.Redis, func(c *plainClient) {
			c.command("DEL", "reset")
			_ = c.socket.SetLinger(0)
		}},
	}
	var leaving []*plainClient
	for _, w := range writes {
		leaving = append(leaving, dialPlain(t, paused, w.addr))
	}
	// These clients close only their sending direction, so that they can read the refusal.
	refused := [][3]string{
		{"PUT", "/v1/kv/refused", "old"}, {"POST", "/v1/locks/refused", `{"owner":"old"}`}, {"DELETE", "/v1/locks/refused?token=1", ""},
		{"POST", "/v1/admin/upgrade/hold", ""}, {"PUT", "/v1/admin/suspension", ""},
	}
	var reading []*plainClient
	for range refused {
		reading = append(reading, dialPlain(t, paused, paused.HTTP))
	}

	paused.Signal(syscall.SIGSTOP)
	f.Pause(100 * time.Millisecond) // until all its threads have stopped
	for i, w := range writes {
		w.send(leaving[i])
	}
	for i, r := range refused {
		reading[i].request(r[0], r[1], r[2])
	}
	f.Pause(500 * time.Millisecond)
	for _, w := range writes {
		f.Eventually("another node to take a put", func() bool {
			_, err := other.Put(t.Context(), w.key, []byte("new"))
			return err == nil
		})
	}
	for _, c := range leaving {
		c.Close()
	}
	for _, c := range reading {
		c.closeSending()
	}
	paused.Signal(syscall.SIGCONT)

	for i, c := range reading {
		resp, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err != nil {
			t.Fatal(refused[i], err)
		}
		body, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), `"outcome":"aborted"`) {
			t.Errorf("%s: %d %s", refused[i], resp.StatusCode, body)
		}
	}
	f.Ready(0)
	f.Pause(3 * time.Second) // in which the node would have applied the writes
	for _, w := range writes {
		if item, err := other.Get(t.Context(), w.key); err != nil || string(item.Value) != "new" {
			t.Errorf("%s: a write of a client that had left has replaced the newer value: %v", w.key, err)
		}
	}
	if _, err := other.Get(t.Context(), "refused"); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("the key of a refused put: %v", err)
	}
}

// TestHalfClosedPipelineIsServed sends writes that share no commit, and closes the sending direction long before the node gets to the last.
func TestHalfClosedPipelineIsServed(t *testing.T) {
	tier.Search(t)
	fleet.InWay(t, testHalfClosedPipelineIsServed, fleet.Today, fleet.Secured)
}

func testHalfClosedPipelineIsServed(t *testing.T) {
	const writes = 3000
	f := fleet.New(t, 1)
	f.OpenRedisPorts()
	all, p := f.StartAll(), f.Nodes[0]
	for key, addr := range map[string]string{"http": p.HTTP, "redis": p.Redis} {
		c := dialPlain(t, p, addr)
		replies := make(chan []byte)
		go func() {
			text, _ := io.ReadAll(c)
			replies <- text
		}()
		for i := 1; i <= writes; i++ {
			if addr == p.HTTP {
				c.request("PUT", "/v1/kv/"+key, fmt.Sprint(i))
			} else {
				c.command("SET", key, fmt.Sprint(i))
			}
		}
		c.closeSending()
		text := <-replies
		if item, err := all.Get(t.Context(), key); err != nil || string(item.Value) != fmt.Sprint(writes) {
			t.Errorf("%s: %+v, %v; the replies end with %q", key, item, err, text[max(len(text)-400, 0):])
		}
	}
}
