package localcluster_test

import (
	"net/netip"
	"testing"

	"github.com/ringkv/ringkv/internal/test/freeport"
)

func TestAddrs(t *testing.T) {
	seen := map[string]bool{}
	for range 20 {
		for _, addr := range freeport.Addrs(t, 30) {
			if seen[addr] {
				t.Errorf("%s came twice", addr)
			}
			seen[addr] = true
			// 32768 is the first port that Linux gives to outgoing connections.
			if a, err := netip.ParseAddrPort(addr); err != nil || !a.Addr().IsLoopback() || a.Port() >= 32768 {
				t.Errorf("%s: %v", addr, err)
			}
		}
	}
	if len(seen) != 600 {
		t.Errorf("got %d addresses", len(seen))
	}
}

func TestRowsDoNotOverlap(t *testing.T) {
	seen := map[int]bool{}
	for range 300 {
		start := freeport.Row(t, 3)
		for port := start; port < start+3; port++ {
			if seen[port] {
				t.Errorf("port %d came twice", port)
			}
			seen[port] = true
		}
	}
}
