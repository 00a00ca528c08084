package transport

import (
	"crypto/tls"
	"io"
	"net"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// fullConn accepts only room bytes of nonblocking writes, and everything of blocking ones.
type fullConn struct {
	net.Conn
	room   int
	got    []byte
	writes int   // nonblocking ones
	err    error // returned by blocking writes
}

func (c *fullConn) TryWrite(b []byte) int {
	c.writes++
	n := min(c.room, len(b))
	c.room -= n
	c.got = append(c.got, b[:n]...)
	return n
}

func (c *fullConn) Write(b []byte) (int, error) {
	if c.err != nil {
		return 0, c.err
	}
	c.got = append(c.got, b...)
	return len(b), nil
}

// A nonblocking write writes as much as the socket buffer takes.
func TestNonblockingWrite(t *testing.T) {
	testnet.Real(t)
	ln := testnet.Listen(t)
	out, err := testnet.Dialer(t)(t.Context(), "tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	in, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	conn := nonblocking(newStreamConn(out, time.Second, &counters{}))
	if conn == nil {
		t.Fatal("a TCP connection has no nonblockingConn")
	}
	chunk := make([]byte, 1<<20)
	sent := conn.TryWrite(chunk[:100])
	if sent != 100 {
		t.Fatalf("%d of 100 bytes taken by an empty connection", sent)
	}
	full := false
	for range 1000 { // until the buffers of both ends are full
		n := conn.TryWrite(chunk)
		sent += n
		if full = n == 0; full {
			break
		}
	}
	if !full {
		t.Errorf("%d bytes taken by a connection that nobody reads", sent)
	}
	_ = out.Close()
	if n := conn.TryWrite(chunk); n != 0 {
		t.Errorf("%d bytes taken by a closed connection", n)
	}
	if got, err := io.Copy(io.Discard, in); err != nil || got != int64(sent) {
		t.Errorf("%d bytes arrived of %d, %v", got, sent, err)
	}
}

func TestNoNonblockingWriteWithTLS(t *testing.T) {
	one, two := net.Pipe()
	defer one.Close()
	defer two.Close()
	if nonblocking(newStreamConn(tls.Client(one, &tls.Config{}), time.Second, &counters{})) != nil {
		t.Error("a nonblocking write would bypass TLS")
	}
}

// The rest of a partly written frame is written before anything else, even if the socket has room again before the writer runs.
func TestFlushKeepsFramesWhole(t *testing.T) {
	cfg := Config{MaxQueueBytes: 1 << 20, FrameBytes: 1 << 10}
	for room := range 40 {
		o, conn := newOutbox(&cfg, &counters{}), &fullConn{room: room}
		o.conn = conn
		for _, kind := range []wire.Kind{wire.KindPing, wire.KindPong} {
			addLazy(t, o, kind)
			o.flush()
			conn.room = 1000
		}
		if err := o.drain(conn); err != nil {
			t.Fatal(err)
		}
		var want []byte
		for _, kind := range []wire.Kind{wire.KindPing, wire.KindPong} {
			frame := wire.AppendEmpty(wire.BeginFrame(nil), kind)
			wire.SealFrame(frame)
			want = append(want, frame...)
		}
		if string(conn.got) != string(want) {
			t.Fatalf("room for %d bytes: written %x, want %x", room, conn.got, want)
		}
		if sent := o.counters.bytesSent.Load(); sent != uint64(len(want)) {
			t.Errorf("room for %d bytes: %d counted, want %d", room, sent, len(want))
		}
	}
}

func addLazy(t *testing.T, o *outbox, kind wire.Kind) {
	t.Helper()
	_, err := o.add(item{size: wire.EnvelopeOverhead, lazy: true}, func(b []byte) []byte { return wire.AppendEmpty(b, kind) })
	if err != nil {
		t.Fatal(err)
	}
}

// A flush wakes the writer if and only if it leaves something unwritten.
func TestFlushWakesTheWriterForTheRest(t *testing.T) {
	cfg := Config{MaxQueueBytes: 1 << 20, FrameBytes: wire.FrameHeader + wire.EnvelopeOverhead} // one item each
	for name, c := range map[string]struct {
		room   int
		frames int
		woken  bool
	}{
		"all written":     {room: 1000, frames: 1},
		"partly written":  {room: 5, frames: 1, woken: true},
		"nothing written": {frames: 1, woken: true},
		"several frames":  {room: 1000, frames: 2, woken: true},
		"nothing queued":  {room: 1000},
	} {
		t.Run(name, func(t *testing.T) {
			o, conn := newOutbox(&cfg, &counters{}), &fullConn{room: c.room}
			o.conn = conn
			for range 2 {
				addLazy(t, o, wire.KindPing)
			}
			for range 2 - c.frames { // the writer has already taken them
				o.dequeue()
			}
			o.flush()
			if woken := len(o.wake) > 0; woken != c.woken {
				t.Errorf("woken: %v", woken)
			}
		})
	}
}

// After a failed write the last frame may be incomplete, so nothing may follow it.
func TestNothingFollowsAFailedWrite(t *testing.T) {
	cfg := Config{MaxQueueBytes: 1 << 20, FrameBytes: 1 << 10}
	o, conn := newOutbox(&cfg, &counters{}), &fullConn{room: 1000, err: io.ErrClosedPipe}
	o.conn = conn
	addLazy(t, o, wire.KindPing)
	if err := o.drain(conn); err == nil {
		t.Fatal("the write error was not returned")
	}
	addLazy(t, o, wire.KindPong)
	o.flush()
	if len(conn.got) > 0 {
		t.Errorf("%x was written", conn.got)
	}
}
