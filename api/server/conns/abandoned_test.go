//go:build linux || darwin

package conns_test

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/server/conns"
)

// TestAbandonedOnKernelSockets has requests wait for over 250 ms. A slower machine only makes them older.
func TestAbandonedOnKernelSockets(t *testing.T) {
	for name, c := range map[string]struct {
		leave func(client *net.TCPConn) error
		want  bool
	}{
		"waits":                        {func(*net.TCPConn) error { return nil }, false},
		"closes":                       {(*net.TCPConn).Close, true},
		"closes its sending direction": {(*net.TCPConn).CloseWrite, true},
		"sends an alert and closes": {func(client *net.TCPConn) error {
			_, _ = io.WriteString(client, "alert")
			return client.Close()
		}, true},
		"resets": {func(client *net.TCPConn) error {
			_ = client.SetLinger(0)
			return client.Close()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client, accepted := connect(t)
			if _, err := io.WriteString(client, "request"); err != nil {
				t.Fatal(err)
			}
			if _, err := accepted.Read(make([]byte, 100)); err != nil {
				t.Fatal(err)
			}
			open := conns.OfConn(accepted)
			open.Received()
			time.Sleep(260 * time.Millisecond)
			if err := c.leave(client); err != nil {
				t.Fatal(err)
			}
			if c.want {
				_, _ = io.Copy(io.Discard, accepted) // until the close has arrived
			}
			if got := open.IsAbandoned(); got != c.want {
				t.Errorf("IsAbandoned is %v", got)
			}
		})
	}
}

// TestLargeRequestIsOldAfterAWait stops reading a request, as during a wait for memory. Its end leaves the client's host only after that
// wait, so the last bytes are young although the client may have left long ago.
func TestLargeRequestIsOldAfterAWait(t *testing.T) {
	client, accepted := connect(t)
	open := conns.OfConn(accepted)
	transfer := func(part string) {
		if _, err := io.WriteString(client, part); err != nil {
			t.Fatal(err)
		}
		if _, err := accepted.Read(make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
	}
	transfer("header")
	time.Sleep(260 * time.Millisecond)
	transfer("what fits into the window")
	transfer("the rest")
	_ = client.Close()
	_, _ = io.Copy(io.Discard, accepted) // until the close has arrived
	open.Received()
	if !open.IsAbandoned() {
		t.Error("the write would begin")
	}
}

func connect(t testing.TB) (client *net.TCPConn, accepted net.Conn) {
	t.Helper()
	inner, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	limiter := conns.NewLimiter(10, 10)
	t.Cleanup(limiter.Wait)
	l := limiter.Listen(inner, func(c net.Conn) net.Conn { return c })
	defer l.Close()
	dialed, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { dialed.Close() })
	if accepted, err = l.Accept(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { accepted.Close() })
	return dialed.(*net.TCPConn), accepted
}

// BenchmarkBusyConnection measures an exchange on a connection that is in constant use, with the checks of a write and without them.
func BenchmarkBusyConnection(b *testing.B) {
	for _, checks := range []bool{false, true} {
		b.Run(fmt.Sprint("checks=", checks), func(b *testing.B) {
			client, accepted := connect(b)
			open, buf := conns.OfConn(accepted), make([]byte, 100)
			if !checks {
				accepted = open.Conn
			}
			for b.Loop() {
				_, _ = client.Write(buf[:1])
				_, _ = accepted.Read(buf)
				if checks {
					open.Received()
					open.IsAbandoned()
					open.Answered()
				}
			}
		})
	}
}
