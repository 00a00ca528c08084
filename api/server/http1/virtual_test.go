package http1_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// virtualTest is a test in virtual time. Its server and its clients use a network in memory.
type virtualTest struct {
	*testing.T
	host *memnet.Host
}

// inVirtualTime runs a test whose timeouts must not pass just because the machine is busy.
func inVirtualTime(t *testing.T, test func(t virtualTest)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(virtualTest{t, memnet.New(1, 0).Host(netip.MustParseAddr("10.0.0.1"))}) })
}

func (t virtualTest) listen() net.Listener {
	l, err := t.host.Listen("10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	return virtualListener{l}
}

type virtualListener struct{ net.Listener }

func (l virtualListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return virtualSocket{conn}, nil
}

// virtualSocket has the methods without which a Server leaves a connection to net/http. A peek never finds that the client has left.
type virtualSocket struct{ net.Conn }

func (s virtualSocket) CloseWrite() error {
	return s.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

func (virtualSocket) SyscallConn() (syscall.RawConn, error) { return noDescriptor{}, nil }

type noDescriptor struct{ syscall.RawConn }

func (noDescriptor) Control(func(uintptr)) error { return nil }

// dialPlain connects to n without TLS.
func (n *node) dialPlain(t testing.TB) (net.Conn, error) {
	if v, ok := t.(virtualTest); ok {
		return v.host.Dial(t.Context(), n.addr.String())
	}
	return net.Dial(n.addr.Network(), n.addr.String())
}

func TestVirtualSocketsAreServedHere(t *testing.T) {
	inVirtualTime(t, func(t virtualTest) {
		n := startHTTP1(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, servedHere(w)) }, nil)
		conn := n.dial(t)
		if _, here := send(t, conn, bufio.NewReader(conn), "GET", simple); here != "true" {
			t.Error("the tests in virtual time test only net/http")
		}
	})
}
