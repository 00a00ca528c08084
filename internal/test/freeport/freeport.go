// Package freeport finds addresses for the servers that a test starts.
package freeport

import (
	"net/netip"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// Addrs returns what localcluster.FreeAddrs returns, and ends the test if there is an error.
func Addrs(tb testing.TB, n int) []string {
	tb.Helper()
	addrs, err := localcluster.FreeAddrs(tb.Context(), n)
	if err != nil {
		tb.Fatal(err)
	}
	return addrs
}

// Row returns the first of n consecutive free ports. Like Addrs, it never returns one of them again.
func Row(tb testing.TB, n int) int {
	tb.Helper()
	for range 100 {
		start, free := int(netip.MustParseAddrPort(Addrs(tb, 1)[0]).Port()), 1
		for free < n && localcluster.TakePort(tb.Context(), start+free) {
			free++
		}
		if free == n {
			return start
		}
	}
	tb.Fatalf("found no %d consecutive free ports on 127.0.0.1", n)
	return 0
}
