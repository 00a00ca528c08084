package server

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/network"
)

// secure returns the server's side of a new connection, which may have to use TLS.
func (c *Config) secure(conn net.Conn) net.Conn {
	switch {
	case c.TLS == nil:
		return conn
	case c.AcceptPlain:
		return network.MixedTLSServer(conn, c.TLS)
	}
	return tls.Server(conn, c.TLS)
}

type mixedKey struct{}

// rememberMixed lets needsCredential find the connection of a request.
func rememberMixed(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(*network.MixedTLSConn); ok {
		return context.WithValue(ctx, mixedKey{}, c)
	}
	return ctx
}

// needsCredential reports whether the sender of r must prove its rights. For tokens it always must, because they outlast the transition.
func (a *access) needsCredential(r *http.Request) bool {
	if a.cfg.Authenticate == nil {
		return false
	}
	mixed, _ := r.Context().Value(mixedKey{}).(*network.MixedTLSConn)
	return a.guards(mixed) || strings.HasPrefix(r.URL.Path, api.PathTokens)
}

// guards reports whether the client of a connection must prove its rights. mixed is the connection if that may be without TLS, else nil.
func (a *access) guards(mixed *network.MixedTLSConn) bool {
	return a.cfg.Authenticate != nil && (mixed == nil || mixed.Secured())
}

// tokenRefusal returns the error for access tokens in the backup of r, or nil if its sender may bring some. A sender who needs no
// credential during the transition may not, because the tokens would outlast it.
func (a *access) tokenRefusal(r *http.Request) error {
	if a.cfg.Authenticate == nil || a.needsCredential(r) {
		return nil
	}
	return detailed{api.ErrForbidden, "the backup has access tokens, and storing those needs a credential: send it again with one, over HTTPS"}
}
