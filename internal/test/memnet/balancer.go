package memnet

import (
	"context"
	"io"
	"net"
	"testing"
)

// Balance passes the connections to addr on to the targets in turn, as a TCP balancer does, until the test ends. It passes no packets.
func (h *Host) Balance(t testing.TB, addr string, targets ...string) {
	t.Helper()
	ln, err := h.Listen(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ln.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	go func() {
		for turn := 0; ; turn++ {
			in, err := ln.Accept()
			if err != nil {
				return
			}
			out, err := h.Dial(context.Background(), targets[turn%len(targets)])
			if err != nil {
				_ = in.Close()
				continue
			}
			go pass(in, out)
			go pass(out, in)
		}
	}()
}
