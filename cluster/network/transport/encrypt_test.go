package transport

import (
	"bytes"
	"io"
	"net"
	"testing"
)

// TestRecordBuffer shows that records leave unchanged and in order, also if more are added while the last ones are still being written.
func TestRecordBuffer(t *testing.T) {
	socket, peer := net.Pipe()
	defer peer.Close()
	b := &recordBuffer{Conn: socket}
	go func() {
		_, _ = b.Write([]byte("hello"))
		b.collect()
		_, _ = b.Write([]byte("later"))
		_ = socket.Close()
	}()
	if got, err := io.ReadAll(peer); err != nil || string(got) != "hello" {
		t.Errorf("sent %q, %v; only the handshake is sent at once", got, err)
	}
	first := b.take()
	_, _ = b.Write([]byte("added"))
	if string(first) != "later" {
		t.Errorf("the records that were taken became %q", first)
	}
	_, _ = b.Write(bytes.Repeat([]byte("x"), 3))
	if second := b.take(); string(second) != "addedxxx" {
		t.Errorf("then taken: %q", second)
	}
	if third := b.take(); len(third) != 0 {
		t.Errorf("taken twice: %q", third)
	}
}
