package gossip

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/network"
)

// socketTransport does on the sockets of a test what memberlist.NetTransport does on those of the operating system.
type socketTransport struct {
	sockets network.Sockets
	addr    netip.AddrPort
	tcp     net.Listener
	udp     net.PacketConn
	streams chan net.Conn
	packets chan *memberlist.Packet
	done    chan struct{}
	closing sync.Once
	wg      sync.WaitGroup
}

func newSocketTransport(s network.Sockets, host string, port int) (*socketTransport, error) {
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return nil, err
	}
	t := &socketTransport{
		sockets: s, addr: netip.AddrPortFrom(ip, uint16(port)),
		streams: make(chan net.Conn), packets: make(chan *memberlist.Packet), done: make(chan struct{}),
	}
	if t.tcp, err = s.Listen(t.addr.String()); err != nil {
		return nil, err
	}
	t.addr = netip.MustParseAddrPort(t.tcp.Addr().String()) // port 0 has become a free one
	if t.udp, err = s.ListenPacket(t.addr.String()); err != nil {
		return nil, errors.Join(err, t.tcp.Close())
	}
	t.wg.Go(t.accept)
	t.wg.Go(t.receive)
	return t, nil
}

func (t *socketTransport) accept() {
	for {
		conn, err := t.tcp.Accept()
		if err != nil {
			return
		}
		select {
		case t.streams <- conn:
		case <-t.done:
			_ = conn.Close()
		}
	}
}

func (t *socketTransport) receive() {
	buf := make([]byte, 64<<10)
	for {
		n, from, err := t.udp.ReadFrom(buf)
		if err != nil {
			return
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: bytes.Clone(buf[:n]), From: from, Timestamp: time.Now()}:
		case <-t.done:
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *socketTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.Addr().AsSlice(), int(t.addr.Port()), nil
}

// PacketCh implements memberlist.Transport.
func (t *socketTransport) PacketCh() <-chan *memberlist.Packet { return t.packets }

// StreamCh implements memberlist.Transport.
func (t *socketTransport) StreamCh() <-chan net.Conn { return t.streams }

// WriteTo implements memberlist.Transport.
func (t *socketTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr)
	if err == nil {
		_, err = t.udp.WriteTo(b, net.UDPAddrFromAddrPort(to))
	}
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *socketTransport) WriteToAddress(b []byte, a memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, a.Addr)
}

// DialTimeout implements memberlist.Transport.
func (t *socketTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return t.sockets.Dial(ctx, addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *socketTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(a.Addr, timeout)
}

// Shutdown implements memberlist.Transport.
func (t *socketTransport) Shutdown() (err error) {
	t.closing.Do(func() {
		close(t.done)
		err = errors.Join(t.tcp.Close(), t.udp.Close())
	})
	t.wg.Wait()
	return err
}
