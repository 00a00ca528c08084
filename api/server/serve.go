package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// errStopped is the cause with which requests are cancelled when the context of Shutdown ends.
var errStopped = errors.New("HTTP server stopped")

// newHTTPServer returns the net/http server. It sets every limit, because zeros would mean no limit.
func (s *Server) newHTTPServer() *http.Server {
	return &http.Server{
		Handler:           s,
		ReadHeaderTimeout: s.cfg.ReadHeaderTimeout,
		ReadTimeout:       s.cfg.ReadTimeout,
		WriteTimeout:      s.cfg.WriteTimeout,
		IdleTimeout:       s.cfg.IdleTimeout,
		MaxHeaderBytes:    s.cfg.MaxHeaderBytes,
		ErrorLog:          slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelDebug), // mostly errors of clients
		BaseContext:       func(net.Listener) context.Context { return s.ctx },
		ConnState:         s.conns.Track,
		ConnContext:       rememberMixed,
		// Otherwise net/http answers OPTIONS * itself.
		DisableGeneralOptionsHandler: true,
	}
}

// isSimple reports whether http1 can serve a request, which costs less. It cannot serve routes that stream or hijack. Requests for a
// lock also use net/http: they may wait long, and when the lock is granted, the handler must know whether the client is still there.
func isSimple(method, target string) bool {
	path, _, _ := strings.Cut(target, "?")
	switch {
	case strings.HasPrefix(path, keyPrefix), path == api.PathTxn, strings.HasPrefix(path, api.PathTxn+"/"):
		return true
	case path == api.PathKV: // pages; http1 leaves a request for a stream to net/http
		return true
	case isIndexQuery(path), strings.HasPrefix(path, api.PathReservations):
		return true
	case strings.HasPrefix(path, api.PathLocks+"/"):
		return method != http.MethodPost
	case path == api.PathHealth: // the Go client asks while it waits for a slow node, and then uses the connection for keys
		return true
	default:
		return path == api.PathCluster || path == api.PathRing || path == api.PathRingLocate
	}
}

// Serve serves connections from l until Shutdown, and closes l. After a Shutdown it returns nil.
func (s *Server) Serve(l net.Listener) error {
	if err := s.httpServer.Serve(s.conns.Listen(l, s.cfg.secure)); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// farewell returns the response that idle connections get when the server stops.
func (s *Server) farewell() []byte {
	cluster := ""
	if id := s.clusterHeader(); id != nil {
		cluster = api.HeaderCluster + ": " + id[0] + "\r\n"
	}
	body := mustJSON(api.NewProblem(detailed{api.ErrRequestTimeout, "the node is stopping and has not read the request: use another node"}, true))
	return fmt.Appendf(nil, "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n%sContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s",
		cluster, api.TypeProblem, len(body), body)
}

// outageGrace is how long Shutdown waits for running requests while partitions have no majority. Requests for them would take until
// their deadlines, and in vain. This node may be the last one that stops.
const outageGrace = time.Second

// Shutdown stops accepting connections, closes idle ones, and waits for running requests. Watches and waits for locks end at once;
// backups, restores and streamed listings after 2 s. If ctx ends first, it closes the connections of the other requests, cancels their
// contexts, and returns the cause of ctx. In any case it waits until the goroutines of all connections have ended. A second call only waits.
func (s *Server) Shutdown(ctx context.Context) error {
	s.httpServer.SetFarewell(s.farewell()) // not earlier: a node learns its cluster while it serves
	s.cancelWaits()
	if s.redis != nil {
		s.redis.Stop(ctx)
	}
	defer time.AfterFunc(outageGrace, func() {
		if s.monitor != nil && s.monitor.Outage() != "" {
			s.cancel(errStopped)
		}
	}).Stop()
	stopWaiting := context.AfterFunc(ctx, s.conns.CloseAll) // TLS would close one after the other, and wait 5 s for each client that does not read
	err := s.httpServer.Shutdown(ctx)
	if err == nil {
		err = s.awaitConns(ctx) // net/http does not wait for connections of http1, of the Redis port and of watches
	}
	if !stopWaiting() || err != nil {
		err = context.Cause(ctx)
		s.conns.CloseAll()
		_ = s.httpServer.Close() // the listeners are already closed
	}
	s.cancel(errStopped)
	s.conns.Wait()
	if s.redis != nil {
		s.redis.Close()
	}
	s.auditLog.close()
	s.slowLog.endPeriod()
	return err
}

// awaitConns waits until all connections have ended or ctx ends. No new connections may be accepted any more.
func (s *Server) awaitConns(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		s.conns.Wait()
		close(ended)
	}()
	select {
	case <-ended:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
