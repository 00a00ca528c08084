package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/internal/network"
)

// dialer opens the connections of the client's own transports.
type dialer struct {
	network network.Sockets
	timeout time.Duration // for the connection, and again for the TLS handshake
	auth    *credential
}

func newDialer(cfg Config, auth *credential) dialer {
	return dialer{network: cfg.Network, timeout: cfg.DialTimeout, auth: auth}
}

// dial connects to addr, with TLS if the client uses it. If the node's certificate is not trusted, and the client's files name other
// authorities by now, it connects once more. A zero deadline is none.
func (d dialer) dial(ctx context.Context, addr string, deadline time.Time) (net.Conn, error) {
	used := d.auth.tls.Load()
	conn, err := d.dialWith(ctx, used, addr, deadline)
	if !errors.As(err, new(*tls.CertificateVerificationError)) {
		return conn, err
	}
	d.auth.reread()
	if current := d.auth.tls.Load(); current != used {
		return d.dialWith(ctx, current, addr, deadline)
	}
	return nil, err
}

func (d dialer) dialWith(ctx context.Context, cfg *tls.Config, addr string, deadline time.Time) (net.Conn, error) {
	conn, err := network.Dialer(d.network, net.Dialer{Timeout: d.timeout, Deadline: deadline})(ctx, "tcp", addr)
	if err != nil || cfg == nil {
		return conn, err
	}
	_ = conn.SetDeadline(deadline) // an error shows in the handshake
	if cfg.ServerName == "" {
		cfg = cfg.Clone()
		if cfg.ServerName, _, err = net.SplitHostPort(addr); err != nil {
			return nil, errors.Join(err, conn.Close())
		}
	}
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	secured := tls.Client(conn, cfg)
	if err := secured.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

// boundDials ends each dial with its request, if the transport dials by dialForRequest. net/http would finish the dial for a later
// request, even after Client.Close. Streams never share a connection.
type boundDials struct{ *http.Transport }

// requestContext is the key of a request's own context. The context of a dial keeps only the values of that one.
type requestContext struct{}

// RoundTrip implements http.RoundTripper.
func (b boundDials) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	return b.Transport.RoundTrip(req.WithContext(context.WithValue(ctx, requestContext{}, ctx)))
}

func (d dialer) dialForRequest(ctx context.Context, _, addr string) (net.Conn, error) {
	return d.dial(ctx.Value(requestContext{}).(context.Context), addr, time.Time{})
}
