package memnet

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

type packet struct {
	from net.Addr
	data []byte
}

// packetConn is a UDP socket without deadlines.
type packetConn struct {
	host   *Host
	addr   netip.AddrPort
	in     chan packet
	closed chan struct{}
}

// ListenPacket opens a socket for packets on the port of addr.
func (h *Host) ListenPacket(addr string) (net.PacketConn, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.packets[at.Port()] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	p := &packetConn{h, netip.AddrPortFrom(h.ip, at.Port()), make(chan packet, backlog), make(chan struct{})}
	h.packets[at.Port()] = p
	return p, nil
}

func (p *packetConn) ReadFrom(b []byte) (int, net.Addr, error) {
	select {
	case got := <-p.in:
		return copy(b, got.data), got.from, nil
	case <-p.closed:
		return 0, nil, net.ErrClosed
	}
}

func (p *packetConn) WriteTo(b []byte, addr net.Addr) (int, error) {
	to, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return 0, err
	}
	n, r := p.host.net, route{p.addr.Addr(), to.Addr()}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.packets++
	if d, lost := n.travel(r); !lost && !n.links[r].Cut && p.host.state == running {
		sent := packet{p.LocalAddr(), bytes.Clone(b)}
		time.AfterFunc(p.host.pauseLeft()+d, func() { n.deliver(to, sent) })
	}
	return len(b), nil
}

func (n *Network) deliver(to netip.AddrPort, p packet) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if h := n.hosts[to.Addr()]; h != nil && h.state == running && h.packets[to.Port()] != nil {
		if left := h.pauseLeft(); left > 0 {
			time.AfterFunc(left, func() { n.deliver(to, p) })
			return
		}
		select {
		case h.packets[to.Port()].in <- p:
		default:
		}
	}
}

func (p *packetConn) Close() error {
	p.host.net.mu.Lock()
	defer p.host.net.mu.Unlock()
	if p.host.packets[p.addr.Port()] == p {
		delete(p.host.packets, p.addr.Port())
		close(p.closed)
	}
	return nil
}

func (p *packetConn) LocalAddr() net.Addr              { return net.UDPAddrFromAddrPort(p.addr) }
func (p *packetConn) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (p *packetConn) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (p *packetConn) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
