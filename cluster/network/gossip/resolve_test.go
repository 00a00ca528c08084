package gossip_test

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/internal/network"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// Close does not wait for a name server that never responds.
func TestCloseWhileNamesAreResolved(t *testing.T) {
	var outlived atomic.Int64 // lookups that ended by their own timeout
	asked := make(chan struct{}, 100)
	silent := &net.Resolver{PreferGo: true, Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		asked <- struct{}{}
		<-ctx.Done()
		if errors.Is(ctx.Err(), context.DeadlineExceeded) {
			outlived.Add(1)
		}
		return nil, ctx.Err()
	}}
	g, err := gossip.Start(gossip.Config{
		Bind: "127.0.0.1:0", Join: []string{"nowhere:7946"}, Resolver: silent, StreamTimeout: time.Minute,
		Meta: func() gossip.Meta { return metaOf(1, cluster(1)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	<-asked
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	if n := outlived.Load(); n > 0 {
		t.Errorf("Close waited until %d lookups had timed out", n)
	}
}

// nameOfAll returns a resolver for which every name has the addresses 127.0.0.1 and 127.0.0.2.
func nameOfAll() *net.Resolver {
	return &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		client, server := net.Pipe() // no packet connection, so messages have their length in front (RFC 1035, 4.2.2)
		go func() {
			defer server.Close()
			query := make([]byte, 512)
			n, err := server.Read(query)
			if err != nil {
				return
			}
			const header = 12
			query = query[2:n]
			reply := query[:header+bytes.IndexByte(query[header:], 0)+5] // up to the end of the question: name, type, class
			copy(reply[2:], []byte{0x81, 0x80, 0, 1, 0, 0, 0, 0, 0, 0})
			if isA := reply[len(reply)-3] == 1; isA {
				reply[7] = 2
				reply = append(reply, 0xc0, header, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1)
				reply = append(reply, 0xc0, header, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 2)
			}
			_, _ = server.Write(append([]byte{0, byte(len(reply))}, reply...))
		}()
		return client, nil
	}}
}

// A name in Join that leads to this node too does not keep it from trying the others.
func TestJoinByNameOfAllNodes(t *testing.T) {
	hosts := memnet.New(1, 100*time.Microsecond)
	host := func(ip string) network.Sockets { return hosts.Host(netip.MustParseAddr(ip)) }
	other := startOn(t, host("127.0.0.2"), metaOf(2, cluster(2)), "127.0.0.2:7946")
	g, err := gossip.Start(gossip.Config{
		Network: host("127.0.0.1"), Bind: "127.0.0.1:7946", Join: []string{"all.test.:7946"}, Resolver: nameOfAll(), StreamTimeout: time.Minute,
		Meta: func() gossip.Meta { return metaOf(1, cluster(1)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	<-g.Searched()
	if got, want := g.ForeignJoins(), map[string]string{"all.test.:7946": other.Addr()}; !maps.Equal(got, want) {
		t.Errorf("other clusters at %v, want %v", got, want)
	}
	if got := other.ForeignJoins(); len(got) > 0 {
		t.Errorf("a node without Join has %v", got)
	}
}
