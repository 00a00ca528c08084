package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/ringkv/ringkv/internal/network"
)

const (
	headerTimeout  = 5 * time.Second
	idleTimeout    = time.Minute
	maxHeaderBytes = 16 << 10
)

func (t *Transport) newServer() *http.Server {
	return &http.Server{
		Handler:           http.HandlerFunc(t.serveHTTP),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(t.cfg.Logger.Handler(), slog.LevelDebug),
		BaseContext:       func(net.Listener) context.Context { return t.ctx },
	}
}

// serve accepts connections until Close.
func (t *Transport) serve() {
	ln := t.cfg.Listener
	if t.cfg.TLS != nil {
		listen := network.ListenMixedTLS
		if !t.cfg.AcceptPlain {
			listen, ln = tls.NewListener, recordListener{ln}
		}
		ln = listen(ln, &tls.Config{
			MinVersion:         tls.VersionTLS13,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return t.tlsConfig() },
		})
	}
	if err := t.server.Serve(ln); !errors.Is(err, http.ErrServerClosed) && t.ctx.Err() == nil {
		t.cfg.Logger.Error("the peer port stopped accepting connections", "error", err)
	}
}

// serveHTTP serves one request. Close waits for it.
func (t *Transport) serveHTTP(w http.ResponseWriter, r *http.Request) {
	if !t.track() {
		http.Error(w, "the node is stopping", http.StatusServiceUnavailable)
		return
	}
	defer t.wg.Done()
	if t.refuseUntrusted(w, r) {
		return
	}
	if _, pattern := t.mux.Handler(r); pattern == "" && r.Header.Get(headerLevel) == "" { // no node sends this
		http.Error(w, "this is the peer port of a ringkv node: use its --http address", http.StatusUpgradeRequired)
		return
	}
	if r.URL.Path != streamPath {
		member := r.Header.Get(headerCluster) == t.cfg.Identity().Cluster
		if status, reason := t.checkLevels(r.Header, member); reason != "" {
			t.setClusterHeaders(w.Header())
			http.Error(w, reason, status)
			return
		}
		limit := stallLimit{http.NewResponseController(w), t.cfg.StallTimeout}
		w = stallWriter{w, limit}
		r.Body = stallBody{r.Body, limit}
	}
	t.mux.ServeHTTP(w, r)
}

func (t *Transport) newClient(stall time.Duration) *http.Client {
	return &http.Client{Transport: levelRoundTripper{t: t, Transport: &http.Transport{
		DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, t.cfg.DialTimeout)
			defer cancel()
			conn, err := t.dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return stallConn{conn, stall}, nil
		},
		ResponseHeaderTimeout: stall,
		IdleConnTimeout:       idleTimeout,
		MaxIdleConnsPerHost:   4,
		DisableCompression:    true,
	}}}
}

// dial opens a connection, with TLS if it is configured.
func (t *Transport) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := t.cfg.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return t.secure(ctx, conn)
}

// secure begins TLS on a dialed connection, if it is configured. After an error the connection is closed.
func (t *Transport) secure(ctx context.Context, conn net.Conn) (net.Conn, error) {
	if t.cfg.TLS == nil || t.cfg.SendPlain {
		return conn, nil
	}
	cfg, err := t.tlsConfig()
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	secured := tls.Client(&recordBuffer{Conn: conn}, cfg)
	if err := secured.HandshakeContext(ctx); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return secured, nil
}

// tlsConfig returns the configuration of the next connection. It does not offer HTTP/2, which has no Upgrade header.
func (t *Transport) tlsConfig() (*tls.Config, error) {
	cfg, err := t.cfg.TLS()
	if err != nil {
		return nil, err
	}
	cfg = cfg.Clone()
	cfg.NextProtos = []string{"http/1.1"}
	cfg.DynamicRecordSizingDisabled = true // small records would only cost time
	return cfg, nil
}
