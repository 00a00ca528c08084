package server

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/api/server/http1"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// ServeHTTP answers one request, if its sender may send it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if s.cfg.ShouldEnd != nil && s.cfg.ShouldEnd(r.RemoteAddr) {
		w.Header().Set("Connection", "close")
	}
	c := conns.Of(r.Context())
	c.Received()
	if c != nil && !http1.Serves(w) {
		var end func()
		r, end = s.receive(r, c)
		defer end()
	}
	s.handle(w, r, c)
	c.Answered()
}

// handle answers a request on c, which is nil in tests without a connection.
func (s *Server) handle(w http.ResponseWriter, r *http.Request, c *conns.Open) {
	cluster := s.clusterHeader()
	if cluster != nil {
		w.Header()[api.HeaderCluster] = cluster
		w.Header()[api.HeaderLevel] = levelHeader(s.level())
	}
	if err := s.origins.check(r, s.access.needsCredential(r)); err != nil {
		s.refuse(w, r, err)
		return
	}
	if s.origins.allowCrossOrigin(w, r) {
		return
	}
	if err := s.checkCluster(r, cluster); err != nil { // first, because a token of another cluster is no wrong guess
		s.refuse(w, r, err)
		return
	}
	if s.access.needsCredential(r) && r.URL.Path != api.PathHealth && r.URL.Path != api.PathReady {
		sender, err := s.access.authenticate(r.Context(), credentialOf(r))
		if err != nil {
			s.refuseStranger(w, r, err)
			return
		}
		r = r.WithContext(context.WithValue(r.Context(), senderKey{}, sender))
	}
	if err := s.admit(r, c); err != nil {
		s.refuse(w, r, err)
		return
	}
	s.echo.ServeHTTP(w, r)
}

// admit gives the connection of an accepted request a place among the clients. Monitoring needs none, so that it works while there is
// none. Errors: api.ErrOverloaded, api.ErrTooManyRequests for a watch, and that of the request's context.
func (s *Server) admit(r *http.Request, c *conns.Open) error {
	if path := r.URL.Path; !c.IsStranger() || path == api.PathHealth || path == api.PathReady || path == api.PathMetrics {
		return nil
	}
	sender := senderAt(r.RemoteAddr, senderOf(r), aliasOf(r.Header))
	return s.admitClient(r.Context(), c, conns.Request{Client: sender.Client(), IsWatch: r.URL.Path == api.PathWatch, IsRenewal: isRenewal(r)})
}

// isRenewal reports whether r renews or releases a lock, or may renew an ephemeral key.
func isRenewal(r *http.Request) bool {
	if strings.HasPrefix(r.URL.Path, api.PathLocks+"/") {
		return r.Method == http.MethodPut || r.Method == http.MethodDelete
	}
	isUpdate := r.Method == http.MethodPut && r.Header.Get(api.HeaderIfNoneMatch) != "*"
	return isUpdate && r.ContentLength >= 0 && keyformat.IsSmallEphemeral(r.Header.Get("Content-Type"), int(r.ContentLength))
}

// admitClient is admit for a connection that needs a place.
func (s *Server) admitClient(ctx context.Context, c *conns.Open, r conns.Request) error {
	err := s.conns.Admit(ctx, c, r, s.closeIdleClient)
	if errors.Is(err, conns.ErrTooManyWatches) {
		return tooManyWatches(s.conns)
	}
	if errors.Is(err, conns.ErrFull) {
		return s.refuseConnection(r.Client)
	}
	return err
}

// refuseConnection notes for health and the log that a client has got no connection, and returns the error for it. That names no other
// client, because a token may not know of the others.
func (s *Server) refuseConnection(client admission.Client) error {
	largest, held := s.conns.Largest()
	limit := s.conns.Clients()
	s.traffic.RefusedConnection(client, traffic.Connections{Client: largest.String(), Held: held, Limit: limit})
	s.warnFull.Do(func() {
		s.cfg.Logger.Warn("a client gets no further connection", "client", client.String(), "largest_client", largest.String(), "held", held, "limit", limit)
	})
	why := fmt.Sprintf("the %d client connections of this node have none to spare: use another node", limit)
	if largest == client && held >= limit/2 {
		why = fmt.Sprintf("this client has %d of the %d client connections of this node, and the rest is for others: use fewer", held, limit)
	}
	return earlyRefusal{detailed{api.ErrOverloaded, why + ", or raise the node's limit of open files (ulimit -n) and --memory-bytes"}}
}

// refuseStranger answers a request whose sender is not known.
func (s *Server) refuseStranger(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, api.ErrUnauthorized) {
		err = s.guesses.refuse(r.RemoteAddr, credentialOf(r), err)
	}
	if errors.Is(err, api.ErrUnauthorized) {
		askForCredential(w.Header())
	}
	s.refuse(w, r, err)
}

// refuse answers a request that reaches no route.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	_ = s.wrap(s.metrics.unrouted, func(*echo.Context) error { return err })(s.echo.NewContext(r, w))
}

// wrap adds to a handler what all requests have in common: metrics, the Cache-Control header, problem documents for
// errors, and recovery from panics.
func (s *Server) wrap(m *routeMetrics, handle echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		started := time.Now()
		s.metrics.inFlight.Inc()
		traced := s.trace(c, m)
		defer s.finish(c, m, traced, started)
		if traced != nil && m != s.metrics.unrouted {
			s.otherClients.receive(c.Response(), c.Request(), m.route, started)
		}
		if traced != nil && traced.Sender.Limit > 0 { // each check tells admission the token's limit, for which the request may wait long
			defer s.access.whileValid(s.access.credential(c.Request()), func() {})()
		}
		c.Response().Header()[headerCacheControl] = valueNoStore // default, which handlers may replace
		if err := handle(c); err != nil {
			s.fail(c, err)
		}
		return nil
	}
}

// trace counts a request for its client, and puts the result into its context. It returns nil for the routes of operators.
func (s *Server) trace(c *echo.Context, m *routeMetrics) *traffic.Request {
	if !m.traced {
		return nil
	}
	r := c.Request()
	both := &struct { // one allocation
		traced traffic.Request
		http   http.Request
	}{traced: traffic.Request{Context: r.Context(), Board: s.traffic, Sender: senderAt(r.RemoteAddr, senderOf(r), aliasOf(r.Header))}}
	if r.Method == http.MethodGet && r.Header[api.HeaderTimeoutMs] != nil {
		both.traced.Timeout, _ = shortenTimeout(r.Header, api.MaxTxnTimeout) // a read ignores an invalid value
	}
	both.traced.Conn = conns.Of(r.Context())
	both.http = *r.WithContext(&both.traced)
	c.SetRequest(&both.http)
	both.traced.Count()
	return &both.traced
}

// finish records the metrics of a request, logs it if it was slow, and recovers from a panic of its handler.
func (s *Server) finish(c *echo.Context, m *routeMetrics, traced *traffic.Request, started time.Time) {
	reason := recover()
	if err, _ := reason.(error); reason != nil && !errors.Is(err, http.ErrAbortHandler) {
		reason = s.failPanic(c, reason)
	}
	s.metrics.inFlight.Dec()
	status := responseOf(c).Status
	s.observe(c, m, traced, status, time.Since(started))
	s.audit(c, m, status)
	if reason != nil {
		panic(reason)
	}
}

// observe records the metrics of a request, or of a transaction in a batch, and logs it if it was slow.
func (s *Server) observe(c *echo.Context, m *routeMetrics, traced *traffic.Request, status int, took time.Duration) {
	counted := s.countedStatus(c, m, status)
	m.observe(counted, took)
	if isSlow(traced, took) {
		s.slowLog.add(traced, s.action(c, m), traceParentOf(c.Request().Header), counted, took)
	}
}
