package secret

import (
	"crypto/tls"
	"maps"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// clientGrace is how long a client's connection may stay open after its secret was deleted: longer than any request waits.
const clientGrace = 11 * time.Minute

// clients remembers which secret has signed the certificate of each client's connection.
type clients struct {
	ending atomic.Pointer[map[string]bool] // addresses of connections whose secret was deleted; nil: none

	mu     sync.Mutex // guards the fields below
	opened map[string]client
	sweep  int // number of connections at which closed ones are forgotten
}

type client struct {
	signer Secret
	socket socket
}

// socket is a TCP connection, also one that the server follows with methods of its own.
type socket interface {
	net.Conn
	syscall.Conn
}

func isClosed(s socket) bool {
	raw, err := s.SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

// add notes the connection of a handshake.
func (c *clients) add(signer Secret, hello *tls.ClientHelloInfo) {
	conn, ok := hello.Conn.(socket)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.opened == nil {
		c.opened = make(map[string]client)
	}
	c.opened[conn.RemoteAddr().String()] = client{signer, conn}
	if len(c.opened) <= max(c.sweep, 1000) {
		return
	}
	maps.DeleteFunc(c.opened, func(_ string, old client) bool { return isClosed(old.socket) })
	c.sweep = 2 * len(c.opened)
}

// end makes the connections end whose secret is not in valid.
func (c *clients) end(valid func(Secret) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	ending := make(map[string]bool)
	var sockets []socket
	for addr, old := range c.opened {
		if !valid(old.signer) {
			ending[addr] = true
			sockets = append(sockets, old.socket)
			delete(c.opened, addr)
		}
	}
	if len(ending) == 0 {
		return
	}
	if earlier := c.ending.Load(); earlier != nil {
		maps.Copy(ending, *earlier)
	}
	c.ending.Store(&ending)
	time.AfterFunc(clientGrace, func() {
		c.ending.CompareAndSwap(&ending, nil)
		for _, s := range sockets {
			_ = s.Close()
		}
	})
}

// ShouldEnd reports whether the connection of the client at addr should end with the next response, because the secret that has signed
// its certificate was deleted.
func (k *Keys) ShouldEnd(addr string) bool {
	ending := k.clients.ending.Load()
	return ending != nil && (*ending)[addr]
}
