package transport_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// proxy forwards TCP connections to a target until cut is called.
type proxy struct {
	ln   net.Listener
	dial func() (net.Conn, error) // the target
	wg   sync.WaitGroup

	mu    sync.Mutex
	conns []net.Conn
}

func newProxy(t *testing.T, target string) *proxy {
	t.Helper()
	ln, dial := testnet.Listen(t), testnet.Dialer(t)
	p := &proxy{ln: ln, dial: func() (net.Conn, error) { return dial(t.Context(), "tcp", target) }}
	p.wg.Go(p.accept)
	t.Cleanup(func() {
		_ = ln.Close()
		p.cut()
		p.wg.Wait()
	})
	return p
}

func (p *proxy) accept() {
	for {
		in, err := p.ln.Accept()
		if err != nil {
			return
		}
		out, err := p.dial()
		if err != nil {
			_ = in.Close()
			continue
		}
		p.mu.Lock()
		p.conns = append(p.conns, in, out)
		p.mu.Unlock()
		p.wg.Go(func() { pipe(in, out) })
		p.wg.Go(func() { pipe(out, in) })
	}
}

func pipe(dst, src net.Conn) {
	_, _ = io.Copy(dst, src)
	_ = dst.Close()
	_ = src.Close()
}

// cut closes all current connections.
func (p *proxy) cut() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.conns {
		_ = c.Close()
	}
	p.conns = nil
}

// Calls over real sockets, with a proxy that cuts the connection.
func TestStreamOverTCP(t *testing.T) {
	testnet.Real(t)
	testStream(t, nil)
}

func TestStreamOverTLS(t *testing.T) {
	testnet.Real(t)
	testStream(t, withTLS(t))
}

func testStream(t *testing.T, secured func() (*tls.Config, error)) {
	cfgB := tcpConfig(t, 2)
	cfgB.TLS = secured
	entered := make(chan struct{}, 1)
	cfgB.Handler = handlerFunc(func(ctx context.Context, from ring.NodeID, method uint8, body []byte) (uint8, []byte) {
		if method == 9 {
			entered <- struct{}{}
			return waitForEnd(ctx, from, method, body)
		}
		return echo(ctx, from, method, body)
	})
	b := start(t, cfgB)
	p := newProxy(t, b.Addr().String())
	up := make(chan bool, 16)
	cfgA := tcpConfig(t, 1)
	cfgA.TLS = secured
	cfgA.OnPeer = func(_ ring.NodeID, connected bool) { up <- connected }
	a := start(t, cfgA)
	a.SetPeers(map[ring.NodeID]string{2: p.ln.Addr().String()})

	big := bytes.Repeat([]byte("x"), 5<<20)
	if got, err := a.Call(t.Context(), 2, 1, big); err != nil || !bytes.Equal(got, big) {
		t.Fatalf("5 MiB: %d bytes, %v", len(got), err)
	}
	if !<-up {
		t.Fatal("OnPeer: not connected first")
	}
	for range 3 {
		lost := make(chan error, 1)
		go func() {
			_, err := a.Call(t.Context(), 2, 9, nil)
			lost <- err
		}()
		<-entered
		p.cut()
		if err := <-lost; !errors.Is(err, transport.ErrConnLost) {
			t.Fatalf("call on the cut connection: %v", err)
		}
		if <-up || !<-up {
			t.Fatal("OnPeer: want disconnected, then connected")
		}
		if got, err := a.Call(t.Context(), 2, 1, []byte("back")); err != nil || string(got) != "back" {
			t.Fatalf("after the reconnect: %q, %v", got, err)
		}
	}
}

// BenchmarkCall measures calls with 256 bytes by 64 callers over loopback TCP.
//
// On two cores of an AMD EPYC, a call takes 7 to 16 µs.
func BenchmarkCall(b *testing.B) {
	testnet.Real(b)
	b.Run("tcp", func(b *testing.B) { benchmarkCall(b, nil) })
	b.Run("tls", func(b *testing.B) { benchmarkCall(b, withTLS(b)) })
}

func benchmarkCall(b *testing.B, secured func() (*tls.Config, error)) {
	a := benchPair(b, secured)
	body := make([]byte, 256)
	b.SetParallelism(32)
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := a.Call(b.Context(), 2, 1, body); err != nil {
				b.Error(err)
				return
			}
		}
	})
	s := a.Stats()
	b.ReportMetric(float64(b.N)/float64(s.FramesSent), "calls/frame")
}

// BenchmarkRaft measures queued messages, 64 between two flushes.
func BenchmarkRaft(b *testing.B) {
	testnet.Real(b)
	b.Run("tcp", func(b *testing.B) { benchmarkRaft(b, nil) })
	b.Run("tls", func(b *testing.B) { benchmarkRaft(b, withTLS(b)) })
}

func benchmarkRaft(b *testing.B, secured func() (*tls.Config, error)) {
	a := benchPair(b, secured)
	m := appendOf(1, 256)
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		for !a.QueueRaft(2, 1, m) {
		}
		if i%64 == 0 {
			a.Flush()
		}
	}
}

func benchPair(b *testing.B, secured func() (*tls.Config, error)) *transport.Transport {
	var nodes [2]*transport.Transport
	for i := range nodes {
		cfg := tcpConfig(b, ring.NodeID(i+1))
		cfg.OnRaft = func(ring.NodeID, []wire.RaftMessage) {}
		cfg.TLS = secured
		var err error
		nodes[i], err = transport.New(cfg)
		if err != nil {
			b.Fatal(err)
		}
		nodes[i].Start()
		b.Cleanup(func() { _ = nodes[i].Close() })
	}
	nodes[0].SetPeers(map[ring.NodeID]string{2: nodes[1].Addr().String()})
	return nodes[0]
}

// Flush does not block if the socket buffer is full. The rest arrives later, complete and in order.
func TestFlushDoesNotBlock(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) { testFlush(t, nil) })
}

func TestFlushDoesNotBlockWithTLS(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) { testFlush(t, withTLS(t)) })
}

func testFlush(t *testing.T, secured func() (*tls.Config, error)) {
	const messages, size = 400, 100_000
	gate := make(chan struct{})
	open := sync.OnceFunc(func() { close(gate) })
	arrived := make(chan *raftpb.Message, messages)
	cfgB := testnetConfig(t, 2)
	cfgB.TLS = secured
	cfgB.OnRaft = func(_ ring.NodeID, batch []wire.RaftMessage) {
		<-gate // until it is closed, nothing is read and the socket buffers fill up
		for _, m := range batch {
			arrived <- m.Message
		}
	}
	b := start(t, cfgB)
	t.Cleanup(open)
	cfgA := testnetConfig(t, 1)
	cfgA.TLS = secured
	a := start(t, cfgA)
	a.SetPeers(map[ring.NodeID]string{2: b.Addr().String()})
	if _, err := a.Call(t.Context(), 2, 1, nil); err != nil { // starts the writer
		t.Fatal(err)
	}
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i), byte(i >> 8)}, size/2) }
	before := time.Now()
	for i := range messages {
		m := appendOf(i, 0)
		m.Entries[0].Data = body(i)
		if !a.QueueRaft(2, 7, m) {
			t.Fatalf("message %d was refused", i)
		}
		a.Flush()
	}
	if took := time.Since(before); took > 0 {
		t.Errorf("Flush has blocked for %v", took)
	}
	if a.Peers()[0].QueuedBytes == 0 {
		t.Error("the socket buffers took everything: the test is void")
	}
	open()
	deadline := time.After(time.Minute)
	for i := range messages {
		select {
		case m := <-arrived:
			if m.GetIndex() != uint64(i) || !bytes.Equal(m.GetEntries()[0].GetData(), body(i)) {
				t.Fatalf("position %d: message %d", i, m.GetIndex())
			}
		case <-deadline:
			t.Fatalf("message %d did not arrive", i)
		}
	}
}
