package server

import (
	"context"
	"net/http"
	"strings"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
)

// explainOutage adds to the problem of a request that reached no leader which nodes are down, and what helps. It reports whether it
// has added anything. m may be nil.
func explainOutage(m Monitor, p *api.Problem) bool {
	if m == nil || p.Code != api.CodeUnavailable && p.Code != api.CodeUnknownOutcome {
		return false
	}
	text := m.Outage()
	if text != "" {
		p.Detail = strings.TrimSuffix(p.Detail, ".") + ". " + text
	}
	return text != ""
}

// statusClientLeft stands in metrics for a request that its client has given up, as in the logs of nginx. It is never sent.
const statusClientLeft = 499

// clientLeft reports whether the client of r has closed its connection, or its sending direction. ctx is that of the server.
func clientLeft(ctx context.Context, r *http.Request) bool {
	return r.Context().Err() != nil && ctx.Err() == nil
}

// countedStatus returns the status under which metrics and health count a request. A request that ends because its client has left is no
// failure of the node, unless a partition has no majority: impatient clients must not hide that. A transaction that has begun does not end
// with its client.
func (s *Server) countedStatus(c *echo.Context, m *routeMetrics, status int) int {
	switch {
	case status != http.StatusServiceUnavailable && status != http.StatusGatewayTimeout:
	case !conns.Of(c.Request().Context()).WasAbandoned() && (m.route == api.PathTxn || !clientLeft(s.ctx, c.Request())):
	case s.monitor == nil || s.monitor.Outage() == "":
		return statusClientLeft
	}
	return status
}
