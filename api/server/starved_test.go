//go:build linux || darwin

package server_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// starvedConn is a pipe with the readiness of a real socket. While that is ready, a call that blocks in the pipe looks like one whose
// goroutine gets no CPU.
type starvedConn struct {
	net.Conn
	socket *os.File
	fds    [2]int // of socket, and of its peer
}

// newStarvedConn returns a connection that is readable and writable, and the client's end.
func newStarvedConn(t *testing.T) (*starvedConn, net.Conn) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		t.Fatal(err)
	}
	client, pipe := net.Pipe()
	c := &starvedConn{pipe, os.NewFile(uintptr(fds[0]), "socket"), fds}
	t.Cleanup(func() {
		_ = c.socket.Close()
		_ = syscall.Close(fds[1])
	})
	_ = syscall.SetNonblock(fds[0], true)
	_, _ = syscall.Write(fds[1], []byte{0})
	return c, client
}

func (c *starvedConn) SyscallConn() (syscall.RawConn, error) { return c.socket.SyscallConn() }

func (c *starvedConn) blockReads() { _, _ = syscall.Read(c.fds[0], []byte{0}) }

func (c *starvedConn) blockWrites() {
	for err := error(nil); err == nil; {
		_, err = syscall.Write(c.fds[0], make([]byte, mib))
	}
}

func TestStarvedNodeEvictsOnlyClientsThatItWaitsFor(t *testing.T) {
	get := func(target string) string { return "GET " + target + " HTTP/1.1\r\nHost: x\r\n\r\n" }
	for name, c := range map[string]struct {
		request string
		read    int64 // bytes of the response
		stall   func(*starvedConn)
	}{
		"body":  {fmt.Sprintf("PUT /v1/kv/b HTTP/1.1\r\nHost: x\r\nContent-Length: %d\r\n\r\nhalf", mib), 0, (*starvedConn).blockReads},
		"value": {get("/v1/kv/a"), 1000, (*starvedConn).blockWrites},
		"page":  {get("/v1/kv"), 1000, (*starvedConn).blockWrites},
		"watch": {get("/v1/watch?initial=true"), 1000, (*starvedConn).blockWrites},
	} {
		t.Run(name, func(t *testing.T) {
			store := storeWith(itemOf("a", make([]byte, mib), 1))
			bubble(t, server.Config{}, store, func(t *testing.T, s *server.Server, l *pipeListener) {
				conn, client := newStarvedConn(t)
				defer client.Close()
				l.conns <- conn
				_, _ = io.WriteString(client, c.request)
				_, _ = io.CopyN(io.Discard, client, c.read)
				time.Sleep(time.Millisecond)
				clients, watches := s.Memory().Clients, s.Memory().Watches
				clients.Add(clients.Size())
				watches.Add(watches.Size())
				evictsWithin := func(d time.Duration) bool {
					time.Sleep(d)
					return clients.Stats().Evicted+watches.Stats().Evicted > 0
				}
				if evictsWithin(10 * time.Second) {
					t.Error("evicted although the socket was ready")
				}
				c.stall(conn)
				if !evictsWithin(3 * time.Second) {
					t.Error("a stalled client was not evicted")
				}
			}, server.WithWatches(&fakeOpener{}))
		})
	}
}

// The socket stays ready: flow control stops the response, and other streams may keep bytes arriving.
func TestStalledHTTP2StreamIsEvicted(t *testing.T) {
	for _, method := range []string{http.MethodGet, http.MethodPut} {
		t.Run(method, func(t *testing.T) {
			cfg := server.Config{TLS: serverTLS()}
			cfg.TLS.NextProtos = []string{"h2"}
			store := storeWith(itemOf("a", make([]byte, mib), 1))
			bubble(t, cfg, store, func(t *testing.T, s *server.Server, l *pipeListener) {
				conn, client := newStarvedConn(t)
				defer client.Close()
				l.conns <- conn
				transport := &http.Transport{
					ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
					TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
					DialContext:     func(context.Context, string, string) (net.Conn, error) { return client, nil },
				}
				req, _ := http.NewRequestWithContext(t.Context(), method, "https://x/v1/kv/a", nil)
				if method == http.MethodPut {
					body, sender := io.Pipe()
					defer sender.Close()
					req.Body, req.ContentLength = body, mib
					go func() { _, _ = io.WriteString(sender, "half") }()
				}
				go func() {
					if resp, err := transport.RoundTrip(req); err == nil {
						<-t.Context().Done()
						_ = resp.Body.Close()
					}
				}()
				time.Sleep(time.Millisecond)
				pool := s.Memory().Clients
				pool.Add(pool.Size())
				time.Sleep(3 * time.Second)
				if evicted, held := pool.Stats().Evicted, pool.Used()-pool.Size(); evicted != 1 || held != 0 {
					t.Errorf("%d evictions; the request holds %d bytes", evicted, held)
				}
			})
		})
	}
}

// There is room for two strangers. The older one has sent bytes that nobody has read.
func TestStrangerWithUnreadBytesIsNotSilent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		pipes := newPipeListener()
		l := conns.NewLimiter(1, 1).Listen(pipes, func(c net.Conn) net.Conn { return c })
		unread, _ := newStarvedConn(t)
		silent, _ := newStarvedConn(t)
		silent.blockReads()
		third, _ := net.Pipe()
		for _, c := range []net.Conn{unread, silent, third} {
			go func() { pipes.conns <- c }()
			if _, err := l.Accept(); err != nil {
				t.Fatal(err)
			}
		}
		isClosed := func(c net.Conn) bool { return c.SetDeadline(time.Time{}) != nil }
		if isClosed(unread) || !isClosed(silent) {
			t.Errorf("closed: the one with unread bytes %v, the silent one %v", isClosed(unread), isClosed(silent))
		}
	})
}
