package transport_test

import (
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// TestTransition shows which nodes understand each other while a cluster turns TLS on: those whose steps are next to each other.
func TestTransition(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		conf := nodeTLS(certificate(t))
		steps := []func(*transport.Config){
			func(*transport.Config) {},
			func(c *transport.Config) { c.AcceptPlain, c.SendPlain = true, true },
			func(c *transport.Config) { c.AcceptPlain = true },
			func(*transport.Config) {},
		}
		nodes := make([]*node, len(steps))
		addrs := make(map[ring.NodeID]string)
		for i, step := range steps {
			cfg := testnetConfig(t, ring.NodeID(i+1))
			if i > 0 {
				cfg.TLS = func() (*tls.Config, error) { return conf, nil }
			}
			step(&cfg)
			nodes[i] = start(t, cfg)
			addrs[ring.NodeID(i+1)] = nodes[i].Addr().String()
		}
		for _, n := range nodes {
			n.SetPeers(addrs)
		}
		for from, n := range nodes {
			for _, to := range []int{from - 1, from + 1} {
				if to < 0 || to >= len(nodes) {
					continue
				}
				if got, err := n.Call(t.Context(), ring.NodeID(to+1), 1, []byte("hello")); err != nil || string(got) != "hello" {
					t.Errorf("step %d calls step %d: %q, %v", from, to, got, err)
				}
			}
		}
		if _, err := nodes[1].Call(t.Context(), 4, 1, nil); err == nil {
			t.Error("a node that sends without TLS got a response at the end of the transition")
		}
		for _, c := range []struct {
			from int
			to   ring.NodeID
			says string
		}{
			{0, 4, "the other node is secured: start this node with the same --secret-file"},
			{3, 1, "the other node does not use TLS: start it with the same --secret-file"},
		} {
			eventually(t, func() bool {
				return slices.ContainsFunc(nodes[c.from].Peers(), func(p transport.PeerStatus) bool { return p.ID == c.to && strings.Contains(p.LastError, c.says) })
			})
		}
		stranger := &http.Client{Transport: &http.Transport{
			DialContext: testnet.Dialer(t), DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: conf.RootCAs, ServerName: conf.ServerName, MinVersion: tls.VersionTLS13},
		}}
		if resp, err := stranger.Get("https://" + addrs[2]); err == nil {
			_ = resp.Body.Close()
			t.Error("a client that uses TLS without a certificate got a response")
		} else if !strings.Contains(err.Error(), "certificate required") {
			t.Errorf("a client that uses TLS without a certificate: %v", err)
		}
	})
}
