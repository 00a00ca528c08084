// Package network lets tests replace the sockets of nodes and clients. It is internal, so other modules cannot.
package network

import (
	"context"
	"net"
)

// Sockets opens sockets. Addresses are ip:port.
type Sockets interface {
	Listen(addr string) (net.Listener, error)
	ListenPacket(addr string) (net.PacketConn, error)
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Network is the network of a process. The zero value is that of the operating system.
type Network struct{ sockets Sockets }

// Of returns the network that consists of s.
func Of(s Sockets) Network { return Network{s} }

// SocketsOf returns the argument of Of, or nil for the network of the operating system.
func SocketsOf(n Network) Sockets { return n.sockets }

// Listen listens for TCP connections.
func Listen(n Network, addr string) (net.Listener, error) {
	if n.sockets == nil {
		return net.Listen("tcp", addr)
	}
	return n.sockets.Listen(addr)
}

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Dialer returns d.DialContext for the network of the operating system. In another one, only d's Timeout and Deadline apply.
func Dialer(n Network, d net.Dialer) DialFunc {
	if n.sockets == nil {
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
		return n.sockets.Dial(ctx, addr)
	}
}
