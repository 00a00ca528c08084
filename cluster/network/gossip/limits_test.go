package gossip_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
)

// TestStreamLimits opens streams without any key: one that announces 20 MB, too many, and a silent one.
func TestStreamLimits(t *testing.T) {
	open := func(g *gossip.Gossip) net.Conn {
		c, err := net.Dial("tcp", g.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	// closedWithin reports whether the node closes a stream.
	closedWithin := func(c net.Conn, d time.Duration) bool {
		_ = c.SetReadDeadline(time.Now().Add(d))
		_, err := io.Copy(io.Discard, c)
		return !errors.Is(err, os.ErrDeadlineExceeded)
	}

	patient := limited(t, time.Hour)
	long := open(patient)
	const encrypted = 10 // memberlist's type of the message
	if _, err := long.Write(binary.BigEndian.AppendUint32([]byte{encrypted}, 20_000_000)); err != nil {
		t.Fatal(err)
	}
	_ = long.SetWriteDeadline(time.Now().Add(time.Minute))
	sent := 0
	for part := make([]byte, 64<<10); sent < 19_000_000; {
		n, err := long.Write(part)
		sent += n
		if err != nil {
			break
		}
	}
	if sent >= 19_000_000 || !closedWithin(long, time.Minute) {
		t.Errorf("the node reads %d bytes of a stream", sent)
	}

	var silent []net.Conn
	for range 16 {
		silent = append(silent, open(patient))
	}
	if !closedWithin(open(patient), time.Minute) {
		t.Error("the 17th stream of an address stays open")
	}
	for _, c := range silent {
		if closedWithin(c, time.Millisecond) {
			t.Fatal("a stream within the limit was closed")
		}
	}
	if !closedWithin(open(limited(t, 50*time.Millisecond)), time.Minute) {
		t.Error("a silent stream stays open")
	}
}

// limited starts a member that nobody else knows.
func limited(t *testing.T, timeout time.Duration) *gossip.Gossip {
	t.Helper()
	g, err := gossip.Start(gossip.Config{
		Bind: "127.0.0.1:0", Keys: [][]byte{bytes.Repeat([]byte{1}, 32)}, StreamTimeout: timeout,
		Meta: func() gossip.Meta { return metaOf(1, cluster(1)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = g.Close() })
	return g
}
