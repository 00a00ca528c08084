package transport_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"math/big"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// certificate returns a new certificate that signs itself.
func certificate(t testing.TB) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"node"}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// nodeTLS returns the configuration of a node that uses the first certificate and trusts all.
func nodeTLS(certs ...tls.Certificate) *tls.Config {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c.Leaf)
	}
	return &tls.Config{
		Certificates: certs[:1], RootCAs: pool, ClientCAs: pool, ServerName: "node", ClientAuth: tls.RequireAndVerifyClientCert,
		MinVersion: tls.VersionTLS13,
	}
}

// TestRenewTLS replaces the certificates of two nodes step by step while they call each other. No call is lost, not even one that
// takes longer than the replacement. A node that still has the old certificate is cut off in the end.
//
// It needs the real clock: its callers never pause, which stops virtual time.
func TestRenewTLS(t *testing.T) {
	testnet.Real(t)
	old, next := certificate(t), certificate(t)
	var current atomic.Pointer[tls.Config]
	current.Store(nodeTLS(old))
	begun, release := make(chan struct{}), make(chan struct{})
	nodes := make([]*node, 3)
	addrs := make(map[ring.NodeID]string)
	for i := range nodes {
		cfg := tcpConfig(t, ring.NodeID(i+1))
		cfg.TLS = func() (*tls.Config, error) { return current.Load(), nil }
		if i == 2 {
			left := nodeTLS(old, next)
			cfg.TLS = func() (*tls.Config, error) { return left, nil }
		}
		cfg.Handler = handlerFunc(func(_ context.Context, _ ring.NodeID, method uint8, body []byte) (uint8, []byte) {
			if method == 2 {
				close(begun)
				<-release
			}
			return 0, body
		})
		nodes[i] = start(t, cfg)
		addrs[ring.NodeID(i+1)] = nodes[i].Addr().String()
	}
	for _, n := range nodes {
		n.SetPeers(addrs)
	}
	call := func(from int, to ring.NodeID, method uint8) {
		if got, err := nodes[from].Call(t.Context(), to, method, []byte("x")); err != nil || string(got) != "x" {
			t.Errorf("call from node %d: %q, %v", from+1, got, err)
		}
	}
	call(2, 1, 1)
	call(0, 2, 1)
	call(1, 1, 1) // or its first handshake could begin before a step and end after the next

	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	var long sync.WaitGroup
	long.Go(func() { call(0, 2, 2) })
	<-begun
	for range 4 {
		callers.Go(func() {
			for ctx.Err() == nil {
				call(0, 2, 1)
				call(1, 1, 1)
			}
		})
	}
	for _, step := range []*tls.Config{nodeTLS(old, next), nodeTLS(next, old)} {
		current.Store(step)
		for _, n := range nodes[:2] {
			n.RenewTLS()
		}
	}
	renewed := func(from int, to ring.NodeID) bool { return nodes[from].PeerCertificate(to).Equal(next.Leaf) }
	eventually(t, func() bool { return renewed(0, 2) && renewed(1, 1) })
	close(release)
	long.Wait() // its stream has the old certificate
	// A stream ends at once if a certificate of either end is withdrawn. Replaced streams may still have calls, and a handshake during a
	// step may have paired an old certificate with a new one.
	onlyNext := func(at int, from ring.NodeID) bool {
		return slices.EqualFunc(nodes[at].InboundCertificates(from), []*x509.Certificate{next.Leaf}, (*x509.Certificate).Equal)
	}
	eventually(t, func() bool { return onlyNext(0, 2) && onlyNext(1, 1) })
	if code, _, err := get(t, nodes[2], "http://"+addrs[1]+"/x"); err != nil || code != http.StatusNotFound {
		t.Errorf("request of the third node before its certificate is refused: %d, %v", code, err)
	}
	current.Store(nodeTLS(next))
	for _, n := range nodes[:2] {
		n.RenewTLS()
	}
	eventually(t, func() bool { return !nodes[2].Connected(1) && !nodes[2].Connected(2) })
	eventually(t, func() bool {
		return strings.Contains(nodes[2].Peers()[0].LastError, "the other node does not trust this one's certificate")
	})
	if code, _, err := get(t, nodes[2], "http://"+addrs[1]+"/x"); err == nil && code != http.StatusForbidden {
		t.Errorf("request of a node with the old certificate: %d", code)
	}
	stop()
	callers.Wait()
}

func eventually(t *testing.T, so func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !so(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("waited in vain")
		}
	}
}

// The nodes take each step of a replacement one after the other, as they do when an operator changes their files. So the caller has renewed
// its stream before the callee has its new certificate. A call that begins after both have changed must outlast the deletion of the old one.
func TestStreamToANodeGetsItsNewCertificate(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		old, next := certificate(t), certificate(t)
		var trust [2]atomic.Pointer[tls.Config]
		var nodes [2]*node
		addrs := make(map[ring.NodeID]string)
		for i := range nodes {
			trust[i].Store(nodeTLS(old, next))
			cfg := testnetConfig(t, ring.NodeID(i+1))
			cfg.Handler = handlerFunc(func(_ context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
				time.Sleep(3 * time.Second)
				return 0, body
			})
			nodes[i] = startTrusting(t, cfg, &trust[i])
			addrs[ring.NodeID(i+1)] = nodes[i].Addr().String()
		}
		for _, n := range nodes {
			n.SetPeers(addrs)
		}
		eventually(t, func() bool { return nodes[0].Connected(2) && nodes[1].Connected(1) })
		step := func(cfg *tls.Config) {
			for i, n := range nodes {
				time.Sleep(time.Second)
				trust[i].Store(cfg)
				n.RenewTLS()
			}
			time.Sleep(time.Second)
		}
		step(nodeTLS(next, old))
		var calls sync.WaitGroup
		for i, n := range nodes {
			calls.Go(func() {
				if _, err := n.Call(t.Context(), ring.NodeID(2-i), 1, nil); err != nil {
					t.Errorf("call from node %d: %v", i+1, err)
				}
			})
		}
		step(nodeTLS(next))
		calls.Wait()
	})
}

// Each renewal shows the other node a certificate that differs from the one of its own stream.
func TestRenewalsEndIfNodesDialWithOtherCertificates(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		listening, dialing := certificate(t), certificate(t)
		var dials atomic.Int64
		split := nodeTLS(listening, dialing)
		split.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if dials.Add(1) > 20 {
				return &listening, nil // ends the renewals, so that virtual time passes
			}
			return &dialing, nil
		}
		var trust atomic.Pointer[tls.Config]
		trust.Store(split)
		one, two := startTrusting(t, testnetConfig(t, 1), &trust), startTrusting(t, testnetConfig(t, 2), &trust)
		addrs := map[ring.NodeID]string{1: one.Addr().String(), 2: two.Addr().String()}
		one.SetPeers(addrs)
		two.SetPeers(addrs)
		time.Sleep(time.Second)
		one.RenewTLS()
		time.Sleep(10 * time.Second)
		if n := dials.Load(); n < 3 || n > 5 {
			t.Errorf("%d streams, want two, the renewal, and at most one more from each node", n)
		}
	})
}

// stallingListener pauses the goroutine that has accepted the next stream after stall was set, as a busy node may.
type stallingListener struct {
	net.Listener
	stall *atomic.Bool
}

func (l stallingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return stallingConn{conn, l.stall}, err
}

type stallingConn struct {
	net.Conn
	stall *atomic.Bool
}

func (c stallingConn) Write(b []byte) (int, error) {
	stalls := strings.HasPrefix(string(b), "HTTP/1.1 101") && c.stall.Swap(false)
	n, err := c.Conn.Write(b)
	if stalls {
		time.Sleep(100 * time.Millisecond)
	}
	return n, err
}

// A node renews twice in a row if it gets a new certificate together with its peer. The peer must not take the second stream for the
// replaced one, which it ends after a minute.
func TestRenewalThatOvertakesAnotherStaysOpen(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var stall atomic.Bool
		cfg := testnetConfig(t, 1)
		cfg.Listener = stallingListener{cfg.Listener, &stall}
		cfg.Handler = handlerFunc(func(_ context.Context, _ ring.NodeID, _ uint8, body []byte) (uint8, []byte) {
			time.Sleep(10 * time.Second)
			return 0, body
		})
		callee, caller := start(t, cfg), start(t, testnetConfig(t, 2))
		caller.SetPeers(map[ring.NodeID]string{1: callee.Addr().String()})
		time.Sleep(time.Second)
		stall.Store(true)
		caller.RenewTLS()
		caller.RenewTLS()
		time.Sleep(55 * time.Second)
		if stall.Load() || !callee.HasStreamFrom(2) {
			t.Error("no stream has stalled, or the callee knows of none")
		}
		if _, err := caller.Call(t.Context(), 1, 1, nil); err != nil {
			t.Error(err)
		}
	})
}
