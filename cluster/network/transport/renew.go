package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

// When the certificates of nodes change, each node replaces its streams. The old stream stays open until the calls on it have ended:
// a caller whose stream ends earlier cannot know whether its request was carried out.
//
// A stream has a certificate at both ends, and only the node that dialed it can replace it. So a node that sees a new certificate in a
// renewal replaces its own stream to that node too. Otherwise that stream would keep the old one, and end when its secret is deleted.

const (
	// headerRenewal marks a stream that replaces another one of the same process without ending it.
	headerRenewal = "Ringkv-Renewal"

	renewWait     = time.Minute // how long a replaced stream may stay open; longer than any call that is not repeated
	renewAttempts = 3
	renewPause    = time.Second // between attempts
)

var (
	errRenewed   = errors.New("replaced by a stream with a new certificate")
	errUntrusted = errors.New("the secret that signed the certificate of this connection was deleted")
)

// renewal is a stream that has replaced another one. err is set when ended is closed.
type renewal struct {
	ended chan struct{}
	err   error
}

// RenewTLS must be called when the configuration that Config.TLS returns has changed. It replaces this node's streams in the
// background, without losing a call, and closes connections of nodes whose certificate is no longer trusted.
func (t *Transport) RenewTLS() {
	t.tlsChanges.Add(1)
	for _, p := range *t.peers.Load() {
		p.t.spawn(p.renew)
	}
	t.client.CloseIdleConnections()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range t.inbound {
		in.endIfUntrusted()
	}
	for in := range t.replaced {
		in.endIfUntrusted()
	}
}

func (in *inbound) endIfUntrusted() {
	if err := in.t.verify(in.conn.Conn); err != nil {
		in.t.cfg.Logger.Warn("closed a peer's stream", "node_id", in.from, "error", err)
		in.cancel(err)
	}
}

// followRenewal replaces the stream to the peer if the peer has renewed its own stream with another certificate than this one has. It does so
// once for each certificate. Otherwise two nodes that dial and listen with different certificates would renew for ever.
func (p *peer) followRenewal() {
	p.t.mu.Lock()
	in := p.t.inbound[p.id]
	p.t.mu.Unlock()
	if in == nil || !in.renewal || !p.isRenewable() {
		return
	}
	shown := certificateOf(in.conn.Conn)
	if !shown.Equal(certificateOf(p.conn.Load().Conn)) && !shown.Equal(p.followed.Swap(shown)) {
		p.t.spawn(p.renew)
	}
}

// certificateOf returns the certificate of the other end of a connection, nil if it has none.
func certificateOf(conn net.Conn) *x509.Certificate {
	if secured, ok := conn.(*tls.Conn); ok {
		if certs := secured.ConnectionState().PeerCertificates; len(certs) > 0 {
			return certs[0]
		}
	}
	return nil
}

// renew replaces the current stream, if there is one. Otherwise run connects with the new configuration anyway.
func (p *peer) renew() {
	for attempt := 1; ; attempt++ {
		old := p.conn.Load()
		err := p.tryRenew()
		if err == nil || p.ctx.Err() != nil {
			return
		}
		if old != nil && p.t.verify(old.Conn) != nil {
			_ = old.Close() // run logs why it cannot connect again
			return
		}
		if attempt == renewAttempts {
			p.t.cfg.Logger.Warn("the stream to a peer keeps its old certificate", "node_id", p.id, "addr", p.addr, "error", err)
			return
		}
		if !routine.Sleep(p.ctx, renewPause) {
			return
		}
	}
}

// tryRenew opens a stream, moves all new calls and messages to it, and serves it until it ends.
func (p *peer) tryRenew() error {
	s, next := p.newSession(), &renewal{ended: make(chan struct{})}
	conn, r, err := p.replaceStream(s, next)
	if err != nil || conn == nil {
		return err
	}
	p.announceLevel() // as in attempt
	next.err = p.serve(s, conn, r)
	s.end(next.err)
	close(next.ended)
	return nil
}

// replaceStream opens a stream with session s in the place of the current one. It returns nil if there is none to replace.
func (p *peer) replaceStream(s *session, next *renewal) (*streamConn, *bufio.Reader, error) {
	p.renewing <- struct{}{} // a stream with an older certificate must not replace this one
	defer func() { <-p.renewing }()
	if !p.isRenewable() {
		return nil, nil, nil
	}
	conn, r, err := p.t.dialStream(p.ctx, p.id, p.addr, true)
	if err != nil {
		return nil, nil, err
	}
	p.mu.Lock()
	if !p.renewable { // the old stream has ended meanwhile
		p.mu.Unlock()
		return nil, nil, conn.Close()
	}
	p.next = next
	oldSession, oldConn := p.session.Swap(s), p.conn.Swap(conn)
	p.mu.Unlock()
	p.t.spawn(func() { p.retire(oldSession, oldConn) })
	return conn, r, nil
}

// retire closes a replaced stream when its last call has ended, or the other node's certificate is no longer trusted.
func (p *peer) retire(s *session, conn *streamConn) {
	verified := conn.tlsChanges
	for end := time.Now().Add(renewWait); time.Now().Before(end); {
		if !routine.Sleep(p.ctx, drainQuiet) {
			return
		}
		if s.closeIdle() {
			break
		}
		if changes := p.t.tlsChanges.Load(); changes != verified {
			if verified = changes; p.t.verify(conn.Conn) != nil {
				break
			}
		}
	}
	_ = conn.Close()
}

// closeIdle refuses new requests if no call is in flight and no message is queued. It reports whether it did.
func (s *session) closeIdle() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.calls) > 0 || s.out.queuedBytes() > 0 {
		return false
	}
	if s.closeErr == nil {
		s.closeErr, s.calls = errRenewed, nil
	}
	return true
}

// serveRenewing is serve for a stream that others may replace. It returns when the last of them has ended.
func (p *peer) serveRenewing(s *session, conn *streamConn, r *bufio.Reader) error {
	p.mu.Lock()
	p.renewable = true
	p.mu.Unlock()
	if conn.tlsChanges != p.t.tlsChanges.Load() { // during the handshake, when renew found no stream
		p.t.spawn(p.renew)
	}
	p.followRenewal() // the peer's certificate may have changed then too
	err := p.serve(s, conn, r)
	for next := p.takeNext(); next != nil; next = p.takeNext() {
		s.end(err)
		<-next.ended
		err = next.err
	}
	return err
}

// takeNext returns the stream that has replaced the one that ended. If there is none, no other can replace it any more.
func (p *peer) takeNext() *renewal {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.next
	p.next, p.renewable = nil, next != nil
	return next
}

func (p *peer) isRenewable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.renewable
}

// endReplaced ends the previous stream of a node: at once, or when its requests had time to end, if next only renews it.
func endReplaced(old, next *inbound) {
	if !next.renewal || old.instanceID != next.instanceID {
		old.cancel(errReplaced)
		return
	}
	timer := time.AfterFunc(renewWait, func() { old.cancel(errReplaced) })
	context.AfterFunc(old.ctx, func() { timer.Stop() })
}

// verify returns an error if the other end of a connection has a certificate that the current configuration does not trust.
func (t *Transport) verify(conn net.Conn) error {
	secured, ok := conn.(*tls.Conn)
	if !ok || t.cfg.TLS == nil {
		return nil
	}
	return t.verifyState(secured.ConnectionState())
}

func (t *Transport) verifyState(state tls.ConnectionState) error {
	cfg, err := t.tlsConfig()
	if err != nil || len(state.PeerCertificates) == 0 {
		return err
	}
	options := x509.VerifyOptions{Roots: cfg.RootCAs, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}}
	if cfg.Time != nil {
		options.CurrentTime = cfg.Time()
	}
	if _, err := state.PeerCertificates[0].Verify(options); err != nil {
		return fmt.Errorf("%w: %w", errUntrusted, err)
	}
	return nil
}

// refuseUntrusted answers a plain HTTP request of a node whose certificate is no longer trusted. It reports whether it did.
func (t *Transport) refuseUntrusted(w http.ResponseWriter, r *http.Request) bool {
	if r.TLS == nil || t.tlsChanges.Load() == 0 {
		return false
	}
	err := t.verifyState(*r.TLS)
	if err != nil {
		w.Header().Set("Connection", "close")
		http.Error(w, err.Error(), http.StatusForbidden)
	}
	return err != nil
}
