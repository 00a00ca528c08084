package transport_test

import (
	"context"
	"crypto/tls"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/ring"
)

// startTrusting starts a node whose TLS configuration is current.
func startTrusting(t *testing.T, cfg transport.Config, current *atomic.Pointer[tls.Config]) *node {
	cfg.TLS = func() (*tls.Config, error) { return current.Load(), nil }
	return start(t, cfg)
}

// Node 1 deletes the secret of node 2 between the check of its certificate and the registration of its stream.
func TestStreamThatBeginsWhileItsSecretIsDeletedEnds(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		old, next := certificate(t), certificate(t)
		var current, stale atomic.Pointer[tls.Config]
		current.Store(nodeTLS(next, old))
		stale.Store(nodeTLS(old, next))
		var pause atomic.Bool
		paused, resume := make(chan struct{}), make(chan struct{})
		cfg := testnetConfig(t, 1)
		cfg.Identity = func() transport.Identity { // checkHandshake calls it
			if pause.CompareAndSwap(true, false) {
				close(paused)
				<-resume
			}
			return transport.Identity{Cluster: "c1", Node: 1}
		}
		member, left := startTrusting(t, cfg, &current), startTrusting(t, testnetConfig(t, 2), &stale)

		pause.Store(true)
		left.SetPeers(map[ring.NodeID]string{1: member.Addr().String()})
		<-paused
		current.Store(nodeTLS(next))
		member.RenewTLS()
		close(resume)
		eventually(t, func() bool { return left.Connected(1) || left.Peers()[0].LastError != "" })
		if got, err := left.Call(t.Context(), 1, 1, []byte("x")); err == nil {
			t.Errorf("a call is answered after the deletion of its secret: %q", got)
		}
	})
}

// A call keeps a stream open that a renewal has replaced. Then the caller, or the other node, deletes the secret of the other end.
func TestReplacedStreamEndsWithItsSecret(t *testing.T) {
	for name, deleting := range map[string]int{"at the caller": 0, "at the callee": 1} {
		testnet.Run(t, name, func(t *testing.T) {
			certs := []tls.Certificate{certificate(t), certificate(t)}
			next := certificate(t)
			var trust [2]atomic.Pointer[tls.Config]
			var nodes [2]*node
			begun := make(chan struct{})
			for i := range nodes {
				trust[i].Store(nodeTLS(certs[i], certs[1-i], next))
				cfg := testnetConfig(t, ring.NodeID(i+1))
				cfg.Handler = handlerFunc(func(ctx context.Context, _ ring.NodeID, _ uint8, _ []byte) (uint8, []byte) {
					close(begun)
					<-ctx.Done()
					return 0, nil
				})
				nodes[i] = startTrusting(t, cfg, &trust[i])
			}
			nodes[0].SetPeers(map[ring.NodeID]string{2: nodes[1].Addr().String()})
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // half as long as a replaced stream may stay
			defer cancel()
			ended := make(chan error, 1)
			go func() {
				_, err := nodes[0].Call(ctx, 2, 1, nil)
				ended <- err
			}()
			<-begun

			for i := range nodes {
				trust[i].Store(nodeTLS(next, certs[0], certs[1]))
			}
			nodes[0].RenewTLS()
			eventually(t, func() bool { return nodes[0].PeerCertificate(2).Equal(next.Leaf) })
			trust[deleting].Store(nodeTLS(next))
			nodes[deleting].RenewTLS()
			if err := <-ended; !errors.Is(err, transport.ErrConnLost) {
				t.Errorf("the call on the replaced stream has ended with %v", err)
			}
		})
	}
}
