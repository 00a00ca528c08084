package localcluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"sync"
)

// This file finds loopback ports for nodes that start a moment later, or that stop and start again.

// The ports lie below the range that systems use for outgoing connections and for listeners without a port of their own.
// Those could take a port between its choice and its use, or while a node is down.
const (
	first = 10_000
	ports = 22_000
)

// tries is how often a search may draw a port that is not free.
const tries = 100

// given has the ports that callers in this process have got.
var given sync.Map //nolint:gochecknoglobals // callers need not know of each other

// FreeAddrs returns n different addresses on 127.0.0.1 whose ports are free. It never returns one of them again.
func FreeAddrs(ctx context.Context, n int) ([]string, error) {
	var addrs []string
	for range n + tries {
		if len(addrs) == n {
			return addrs, nil
		}
		if port := first + rand.IntN(ports); TakePort(ctx, port) {
			addrs = append(addrs, loopback(port))
		}
	}
	return nil, fmt.Errorf("found only %d of %d free ports on 127.0.0.1 between %d and %d", len(addrs), n, first, first+ports-1)
}

// TakePort reports whether a port is free and has not been given to a caller, and notes it as given.
func TakePort(ctx context.Context, port int) bool {
	if _, taken := given.LoadOrStore(port, true); taken {
		return false
	}
	var lc net.ListenConfig
	ln, err := lc.Listen(ctx, "tcp", loopback(port))
	return err == nil && ln.Close() == nil
}

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
