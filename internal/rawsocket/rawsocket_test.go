package rawsocket_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/rawsocket"
)

// pair returns both ends of a connection.
func pair(t *testing.T) (own *rawsocket.Conn, other *net.TCPConn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	accepted, err := rawsocket.Listener{Listener: l}.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = dialed.Close(), accepted.Close() })
	return accepted.(*rawsocket.Conn), dialed.(*net.TCPConn)
}

// TestEcho sends more than the buffers hold, in small and large pieces, and reads it back until the end.
func TestEcho(t *testing.T) {
	for _, piece := range []int{1000, 64 << 10, 1 << 20} {
		own, other := pair(t)
		sent := make([]byte, 16<<20)
		_, _ = rand.NewChaCha8([32]byte{}).Read(sent)
		go func() {
			_, _ = io.Copy(other, other)
			_ = other.CloseWrite()
		}()
		written := make(chan error, 1)
		go func() {
			var failed error
			for b := range slices.Chunk(sent, piece) {
				_, err := own.Write(b)
				failed = errors.Join(failed, err)
			}
			written <- errors.Join(failed, own.CloseWrite())
		}()
		var got bytes.Buffer
		_, err := io.CopyBuffer(struct{ io.Writer }{&got}, struct{ io.Reader }{own}, make([]byte, piece))
		if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got.Bytes(), sent) {
			t.Errorf("pieces of %d bytes: %d of %d bytes came back, or others: %v", piece, got.Len(), len(sent), err)
		}
	}
}

// TestTryWrite fills the buffers without waiting. The other end gets exactly the bytes that were reported.
func TestTryWrite(t *testing.T) {
	own, other := pair(t)
	piece, total := make([]byte, 100_000), 0
	for n := len(piece); n == len(piece); total += n {
		n = own.TryWrite(piece)
	}
	own.Close()
	if n, err := io.Copy(io.Discard, other); int(n) != total || total == 0 || err != nil {
		t.Errorf("%d bytes arrived, %d were reported: %v", n, total, err)
	}
}

// TestErrors: net/http and others recognize errors by their type and operation.
func TestErrors(t *testing.T) {
	for _, c := range []struct {
		name  string
		cause func(own *rawsocket.Conn, other *net.TCPConn)
		read  error
		write error
	}{
		{"deadline", func(own *rawsocket.Conn, _ *net.TCPConn) { own.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		{"closed", func(own *rawsocket.Conn, _ *net.TCPConn) { own.Close() }, net.ErrClosed, net.ErrClosed},
		{"reset", func(_ *rawsocket.Conn, other *net.TCPConn) { _, _ = other.SetLinger(0), other.Close() }, syscall.ECONNRESET, syscall.EPIPE},
	} {
		own, other := pair(t)
		c.cause(own, other)
		_, read := own.Read(make([]byte, 1))
		_, write := own.Write(make([]byte, 1))
		for op, errs := range map[string][2]error{"read": {read, c.read}, "write": {write, c.write}} {
			e, ok := errs[0].(*net.OpError)
			if !ok || e.Op != op || !errors.Is(e, errs[1]) || e.Timeout() != (c.name == "deadline") {
				t.Errorf("%s: %s returns %#v, want %v", c.name, op, errs[0], errs[1])
			}
		}
	}
}
