package memnet_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

var ipA, ipB = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")

const addrB = "192.0.2.2:1"

// pair is a connection from host a to host b.
type pair struct {
	net       *memnet.Network
	a, b      *memnet.Host
	near, far net.Conn
}

func withPair(t *testing.T, test func(*testing.T, pair)) {
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(1, time.Millisecond)
		p := pair{net: n, a: n.Host(ipA), b: n.Host(ipB)}
		l, err := p.b.Listen(addrB)
		if err != nil {
			t.Fatal(err)
		}
		if p.near, err = p.a.Dial(t.Context(), addrB); err != nil {
			t.Fatal(err)
		}
		if p.far, err = l.Accept(); err != nil {
			t.Fatal(err)
		}
		test(t, p)
	})
}

// expect reads from c for a minute, and compares what it gets and why it ends. The end of the stream is nil.
func expect(t *testing.T, c net.Conn, want string, wantErr error) {
	t.Helper()
	c.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(c); string(got) != want || !errors.Is(err, wantErr) {
		t.Fatalf("read %q, %v; want %q, %v", got, err, want, wantErr)
	}
}

func TestStreamKeepsItsBytesInOrderDespiteLoss(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.net.SetLink(ipA, ipB, memnet.Link{Loss: 0.3})
		var want []byte
		for i := range 1 << 20 {
			want = append(want, byte(i%251))
		}
		go func() {
			io.CopyBuffer(p.near, struct{ io.Reader }{bytes.NewReader(want)}, make([]byte, 1000))
			p.near.Close()
		}()
		if got, err := io.ReadAll(p.far); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("read %d bytes, %v; want the %d that were written", len(got), err, len(want))
		}
	})
}

func TestCutHoldsBackOneDirectionUntilItEnds(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.net.SetLink(ipA, ipB, memnet.Link{Cut: true})
		io.WriteString(p.near, "there")
		io.WriteString(p.far, "back")
		expect(t, p.far, "", os.ErrDeadlineExceeded)
		expect(t, p.near, "back", os.ErrDeadlineExceeded)
		time.AfterFunc(time.Second, p.net.Heal)
		expect(t, p.far, "there", os.ErrDeadlineExceeded)
	})
}

func TestWriterWaitsForTheReader(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.near.SetWriteDeadline(time.Now().Add(time.Second))
		if n, err := p.near.Write(make([]byte, 1<<20)); n != 256<<10 || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Fatalf("wrote %d bytes, %v; want 256 KiB and a timeout", n, err)
		}
	})
}

func TestKillEndsStreamsAndRefusesNewOnes(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		io.WriteString(p.far, "before")
		p.b.Kill()
		io.WriteString(p.far, "after")
		expect(t, p.near, "before", nil)
		if _, err := p.a.Dial(t.Context(), addrB); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial: %v, want a refusal", err)
		}
	})
}

func TestPowerLossIsSilentUntilTheHostIsBack(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		p.b.PowerOff()
		io.WriteString(p.near, "anybody?")
		expect(t, p.near, "", os.ErrDeadlineExceeded)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := p.a.Dial(ctx, addrB); !errors.Is(err, context.DeadlineExceeded) {
			t.Fatalf("dial: %v, want a timeout", err)
		}
		p.net.Host(ipB)
		io.WriteString(p.near, "anybody?")
		expect(t, p.near, "", syscall.ECONNRESET)
	})
}

func TestCutDropsPackets(t *testing.T) {
	withPair(t, func(t *testing.T, p pair) {
		from, _ := p.a.ListenPacket("192.0.2.1:1")
		to, _ := p.b.ListenPacket(addrB)
		p.net.SetLink(ipA, ipB, memnet.Link{Cut: true})
		from.WriteTo([]byte("dropped"), to.LocalAddr())
		p.net.Heal()
		time.Sleep(time.Second)
		from.WriteTo([]byte("sent"), to.LocalAddr())
		b := make([]byte, 16)
		if n, addr, err := to.ReadFrom(b); err != nil || string(b[:n]) != "sent" || addr.String() != "192.0.2.1:1" {
			t.Fatalf("got %q from %v, %v", b[:n], addr, err)
		}
	})
}
