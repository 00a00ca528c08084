package fleet

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// relayHost is a second loopback address, which Linux has without configuration.
const relayHost = "127.0.0.2"

// Relay carries all that nodes send to their peer ports. Gossip does not pass it.
type Relay struct {
	cut     atomic.Pointer[string] // the ID of a node
	running sync.WaitGroup
}

// RelayPeers has the nodes reach each other through a Relay. They must not be secured, and StartAll must follow, which gives them their IDs
// in order.
func (f *Fleet) RelayPeers() *Relay {
	f.T.Helper()
	r := &Relay{}
	f.T.Cleanup(r.running.Wait)
	f.Extra = append(f.Extra, "--advertise", relayHost)
	advertised := strings.NewReplacer("127.0.0.1", relayHost).Replace
	for _, p := range f.Nodes {
		p.Gossip, p.Join = advertised(p.Gossip), advertised(p.Join)
		l, err := net.Listen("tcp", advertised(p.Peer))
		if err != nil {
			f.T.Fatal(err)
		}
		f.T.Cleanup(func() { _ = l.Close() })
		r.running.Go(func() {
			for from, err := l.Accept(); err == nil; from, err = l.Accept() {
				r.running.Go(func() { r.serve(f.T.Context(), from, p.Peer) })
			}
		})
	}
	return r
}

// Cut drops from now on all that a node and its peers send each other.
func (r *Relay) Cut(node int) { r.cut.Store(new(strconv.Itoa(node + 1))) }

func (r *Relay) serve(ctx context.Context, from net.Conn, addr string) {
	defer from.Close()
	defer context.AfterFunc(ctx, func() { _ = from.Close() })()
	var head bytes.Buffer
	hello, err := http.ReadRequest(bufio.NewReader(io.TeeReader(from, &head)))
	if err != nil {
		return
	}
	to, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return
	}
	defer to.Close()
	isCut := func() bool {
		id := r.cut.Load()
		return id != nil && (hello.Header.Get("Ringkv-From") == *id || hello.Header.Get("Ringkv-To") == *id)
	}
	r.running.Go(func() {
		defer from.Close()
		_, _ = io.Copy(dropping{from, isCut}, to)
	})
	_, _ = io.Copy(dropping{to, isCut}, io.MultiReader(&head, from))
}

type dropping struct {
	to    io.Writer
	drops func() bool
}

func (d dropping) Write(b []byte) (int, error) {
	if d.drops() {
		return len(b), nil
	}
	return d.to.Write(b)
}
