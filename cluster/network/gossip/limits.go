package gossip

import (
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/ringkv/ringkv/internal/network"
)

// Anyone who reaches the port can open streams, and memberlist stores up to 20 MiB of each before it decrypts them.
const (
	maxStreamBytes = 2 << 20 // the states of about 3,000 nodes
	maxStreams     = 16      // at once from one IP address
	streamLife     = 3       // in units of Config.StreamTimeout, which limits each step of an exchange
)

var errStreamTooLong = errors.New("gossip stream exceeds 2 MiB")

// limitedTransport is memberlist's transport with limits for streams.
type limitedTransport struct {
	memberlist.NodeAwareTransport
	life    time.Duration
	streams chan net.Conn // accepted ones
	done    chan struct{}
	closing sync.Once
	wg      sync.WaitGroup

	mu   sync.Mutex // guards open
	open map[string]int
}

// listen opens the sockets for ml, and sets its ports if it names none.
func listen(n network.Sockets, ml *memberlist.Config, timeout time.Duration) (*limitedTransport, error) {
	sockets, err := openSockets(n, ml)
	if err != nil {
		return nil, err
	}
	t := &limitedTransport{
		NodeAwareTransport: sockets, life: streamLife * timeout,
		streams: make(chan net.Conn), done: make(chan struct{}), open: make(map[string]int),
	}
	t.wg.Go(t.accept)
	return t, nil
}

func openSockets(n network.Sockets, ml *memberlist.Config) (memberlist.NodeAwareTransport, error) {
	if n != nil {
		return newSocketTransport(n, ml.BindAddr, ml.BindPort)
	}
	tries := 1
	if ml.BindPort == 0 {
		tries = 10 // the port that TCP gets may be in use with UDP
	}
	var (
		sockets *memberlist.NetTransport
		err     error
	)
	for range tries {
		sockets, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{BindAddrs: []string{ml.BindAddr}, BindPort: ml.BindPort, Logger: ml.Logger})
		if err == nil || !strings.Contains(err.Error(), "address already in use") { // the error has no other form
			break
		}
	}
	if err != nil {
		return nil, err
	}
	if ml.BindPort == 0 {
		ml.BindPort = sockets.GetAutoBindPort()
		ml.AdvertisePort = ml.BindPort
	}
	return sockets, nil
}

// accept passes streams on, and closes those above maxStreams.
func (t *limitedTransport) accept() {
	for {
		select {
		case conn := <-t.NodeAwareTransport.StreamCh():
			s := t.admit(conn)
			if s == nil {
				_ = conn.Close()
				continue
			}
			select {
			case t.streams <- s:
			case <-t.done:
				_ = s.Close()
			}
		case <-t.done:
			return
		}
	}
}

// admit counts a stream. It returns nil if its address has too many.
func (t *limitedTransport) admit(conn net.Conn) net.Conn {
	from, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.open[from] >= maxStreams {
		return nil
	}
	t.open[from]++
	return t.limit(conn, sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.open[from]--; t.open[from] == 0 {
			delete(t.open, from)
		}
	}))
}

func (t *limitedTransport) limit(conn net.Conn, closed func()) net.Conn {
	return &limitedStream{Conn: conn, left: maxStreamBytes, end: time.Now().Add(t.life), closed: closed}
}

// StreamCh implements memberlist.Transport.
func (t *limitedTransport) StreamCh() <-chan net.Conn { return t.streams }

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *limitedTransport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	conn, err := t.NodeAwareTransport.DialAddressTimeout(a, timeout)
	if err != nil {
		return nil, err
	}
	return t.limit(conn, func() {}), nil
}

// Shutdown implements memberlist.Transport.
func (t *limitedTransport) Shutdown() error {
	err := t.NodeAwareTransport.Shutdown() // needs accept until it returns
	t.closing.Do(func() { close(t.done) })
	t.wg.Wait()
	return err
}

// limitedStream ends after maxStreamBytes, and at a fixed time. Only one goroutine reads.
type limitedStream struct {
	net.Conn
	left   int
	end    time.Time
	closed func()
}

// Read implements net.Conn.
func (s *limitedStream) Read(b []byte) (int, error) {
	if s.left == 0 {
		return 0, errStreamTooLong
	}
	n, err := s.Conn.Read(b[:min(len(b), s.left)])
	s.left -= n
	return n, err
}

// SetDeadline implements net.Conn. memberlist calls it before each step of an exchange.
func (s *limitedStream) SetDeadline(t time.Time) error {
	if t.After(s.end) {
		t = s.end
	}
	return s.Conn.SetDeadline(t)
}

// Close implements net.Conn.
func (s *limitedStream) Close() error {
	s.closed()
	return s.Conn.Close()
}
