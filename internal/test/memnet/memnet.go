// Package memnet is a network in memory, for tests under testing/synctest. It has streams like TCP and packets like UDP, with
// delays, losses and cuts in one direction. All its waits are on channels and timers, so virtual time passes during them.
//
// A stream loses and reorders nothing. A loss delays its bytes as a retransmission would, and a cut holds them back until it ends.
// A writer waits once 256 KiB are unread. A packet is dropped by a loss, a cut or a full queue.
package memnet

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	retransmission = 200 * time.Millisecond // of lost bytes of a stream
	dialAgain      = time.Second            // after a lost attempt to connect
	backlog        = 256                    // connections that wait for Accept, and packets that wait for ReadFrom
)

// Link is the quality of the way from one host to another. The zero value is a perfect one.
type Link struct {
	Cut   bool
	Loss  float64       // share of packets and of writes to streams, below 1
	Delay time.Duration // in addition to the latency of the network
}

type route struct{ from, to netip.Addr }

// Network connects hosts. All methods of this package may be called from any goroutine.
type Network struct {
	latency time.Duration

	mu       sync.Mutex // guards everything in this package
	rng      *rand.Rand
	links    map[route]Link
	apart    map[route]time.Duration // one way; see SetDistance
	hosts    map[netip.Addr]*Host    // the latest for each address
	conns    map[*conn]bool          // those that are not closed
	carried  map[route]int           // bytes of streams
	window   int                     // bytes of a stream that may be written and not read
	lastPort uint16
	packets  int // that were sent
}

// New returns a network in which a message takes between latency and twice that.
func New(seed uint64, latency time.Duration) *Network {
	return &Network{
		latency: latency, rng: rand.New(rand.NewPCG(seed, 0)),
		links: map[route]Link{}, apart: map[route]time.Duration{}, hosts: map[netip.Addr]*Host{}, conns: map[*conn]bool{},
		carried: map[route]int{}, window: 256 << 10,
	}
}

// SetLink changes the way from one address to another. The way back stays as it is.
func (n *Network) SetLink(from, to netip.Addr, l Link) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.links[route{from, to}] = l
	n.wakeAll()
}

// Link returns the way from one address to another.
func (n *Network) Link(from, to netip.Addr) Link {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.links[route{from, to}]
}

// SetDistance adds to the round trip between two addresses, whatever their links are.
func (n *Network) SetDistance(a, b netip.Addr, roundTrip time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.apart[route{a, b}], n.apart[route{b, a}] = roundTrip/2, roundTrip/2
}

// WidenWindow lets each stream have so many bytes that are written and not read, if that is more than it may have now. A network begins
// with 256 KiB, which is 5 MB a second at a round trip of 100 ms.
func (n *Network) WidenWindow(bytes int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.window = max(n.window, bytes)
}

// Packets returns how many packets were sent, lost ones included.
func (n *Network) Packets() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.packets
}

// Heal makes all links perfect.
func (n *Network) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.links)
	n.wakeAll()
}

// Reset breaks the connections from and to an address, as a firewall does that forgets them.
func (n *Network) Reset(ip netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if c.local.Addr() == ip || c.remote.Addr() == ip {
			c.reset = true
			c.wake()
		}
	}
}

func (n *Network) wakeAll() {
	for c := range n.conns {
		c.wake()
	}
}

// travel draws the time that a message takes, and whether it is lost.
func (n *Network) travel(r route) (d time.Duration, lost bool) {
	l := n.links[r]
	return n.latency + time.Duration(n.rng.Int64N(int64(n.latency)+1)) + l.Delay + n.apart[r], l.Loss > 0 && n.rng.Float64() < l.Loss
}

type hostState int

const (
	running    hostState = iota
	killed               // the kernel closes its connections and refuses new ones
	poweredOff           // nothing responds
)

// Host is one process with an address of its own. It implements network.Sockets.
type Host struct {
	net       *Network
	ip        netip.Addr
	state     hostState
	resumes   time.Time // the end of its last pause
	listeners map[uint16]*listener
	packets   map[uint16]*packetConn
}

// Host starts a process at an address. An earlier one there must have ended. If it lost its power, the other ends of its
// connections are reset when they send something.
func (n *Network) Host(ip netip.Addr) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &Host{net: n, ip: ip, listeners: map[uint16]*listener{}, packets: map[uint16]*packetConn{}}
	n.hosts[ip] = h
	return h
}

// Pause is SIGSTOP for a time, as far as the network can show it: the process reads and accepts nothing, and what it writes leaves when the
// time is over. Its kernel still takes connections, bytes and closes. Its goroutines and timers go on.
func (h *Host) Pause(d time.Duration) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.resumes = time.Now().Add(d)
}

// pauseLeft returns how much longer the process is paused.
func (h *Host) pauseLeft() time.Duration { return max(time.Until(h.resumes), 0) }

// Kill ends the process. Others read what it has written, and then the end of the stream. Its own calls fail from now on.
func (h *Host) Kill() { h.end(killed) }

// PowerOff ends the process without a word to others.
func (h *Host) PowerOff() { h.end(poweredOff) }

func (h *Host) end(s hostState) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.state != running {
		return
	}
	h.state = s
	for c := range h.net.conns {
		if c.host == h {
			c.close()
		}
	}
}

func opError(op string, err syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Err: os.NewSyscallError(op, err)}
}

// Dial connects to a listener. It takes a round trip, and waits until ctx ends while nothing responds.
func (h *Host) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	for {
		wait, arrives := h.roundTrip(to.Addr())
		select {
		case <-ctx.Done():
			return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: ctx.Err()}
		case <-time.After(wait):
		}
		if arrives {
			return h.connect(to)
		}
	}
}

func (h *Host) roundTrip(to netip.Addr) (wait time.Duration, arrives bool) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	there, back := route{h.ip, to}, route{to, h.ip}
	d1, lost1 := n.travel(there)
	d2, lost2 := n.travel(back)
	if other := n.hosts[to]; lost1 || lost2 || n.links[there].Cut || n.links[back].Cut || other == nil || other.state == poweredOff {
		return dialAgain, false
	}
	return d1 + d2, true
}

func (h *Host) connect(to netip.AddrPort) (net.Conn, error) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	other := n.hosts[to.Addr()]
	l := other.listeners[to.Port()]
	if h.state != running || other.state != running || l == nil || len(l.waiting) == backlog {
		return nil, opError("dial", syscall.ECONNREFUSED)
	}
	from := h.freeAddr()
	near, far := newConn(h, from, to), newConn(other, to, from)
	near.peer, far.peer = far, near
	l.waiting <- far
	return near, nil
}

// freeAddr returns an address with the next port from 32,768 up.
func (h *Host) freeAddr() netip.AddrPort {
	h.net.lastPort++
	return netip.AddrPortFrom(h.ip, 1<<15|h.net.lastPort)
}

type listener struct {
	host    *Host
	addr    netip.AddrPort
	waiting chan *conn
	closed  chan struct{}
}

// Listen listens on the port of addr. For port 0 it chooses one.
func (h *Host) Listen(addr string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if at.Port() == 0 {
		at = h.freeAddr()
	}
	if h.listeners[at.Port()] != nil {
		return nil, opError("listen", syscall.EADDRINUSE)
	}
	l := &listener{h, netip.AddrPortFrom(h.ip, at.Port()), make(chan *conn, backlog), make(chan struct{})}
	h.listeners[at.Port()] = l
	return l, nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.waiting:
		l.AwaitResume()
		return c, nil
	case <-l.closed:
		return nil, &net.OpError{Op: "accept", Net: "tcp", Err: net.ErrClosed}
	}
}

// AwaitResume returns when the process is not paused. A timer that calls it fires late, as it would in a real pause.
func (l *listener) AwaitResume() {
	l.host.net.mu.Lock()
	left := l.host.pauseLeft()
	l.host.net.mu.Unlock()
	time.Sleep(left)
}

func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.host.listeners[l.addr.Port()] != l {
		return nil
	}
	delete(l.host.listeners, l.addr.Port())
	close(l.closed)
	for {
		select {
		case c := <-l.waiting:
			c.close()
		default:
			return nil
		}
	}
}
