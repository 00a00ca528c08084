// Package network opens the sockets of nodes and clients, which tests replace with sockets in memory. It also serves connections with and
// without TLS on one port.
package network

import (
	"context"
	"net"
)

// Sockets opens sockets. Addresses are ip:port. A nil Sockets stands for those of the operating system.
type Sockets interface {
	Listen(addr string) (net.Listener, error)
	ListenPacket(addr string) (net.PacketConn, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Listen listens for TCP connections.
func Listen(s Sockets, addr string) (net.Listener, error) {
	if s == nil {
		return net.Listen("tcp", addr)
	}
	return s.Listen(addr)
}

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dialer returns d.DialContext if s is nil. Otherwise only d's Timeout and Deadline apply.
func Dialer(s Sockets, d net.Dialer) DialFunc {
	if s == nil {
		return d.DialContext
	}
	return func(ctx context.Context, _, addr string) (net.Conn, error) {
		if d.Timeout > 0 {
			limited, cancel := context.WithTimeout(ctx, d.Timeout)
			defer cancel()
			ctx = limited
		}
		if !d.Deadline.IsZero() {
			limited, cancel := context.WithDeadline(ctx, d.Deadline)
			defer cancel()
			ctx = limited
		}
		return s.Dial(ctx, addr)
	}
}
