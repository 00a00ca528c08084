package server

import (
	"cmp"
	"context"
	"fmt"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/status/monitor"
)

// Monitor tells how the cluster is. Its methods must be safe for concurrent use. Errors: as Store.Get.
type Monitor interface {
	// Recorder counts the requests of this node's clients.
	Recorder() *monitor.Recorder
	// Outage says which requests fail because nodes are down, and what helps; "" if all partitions have a majority. It does not wait
	// for other nodes.
	Outage() string
	// Local returns what this node knows by itself, for /metrics.
	Local(ctx context.Context) monitor.Local
	// Health judges the cluster.
	Health(ctx context.Context) (api.Health, error)
	// History returns the figures of all nodes for the last minutes, 1 to monitor.MaxMinutes.
	History(ctx context.Context, minutes int) (api.Stats, error)
	// Hot returns what is busy, large or stuck, with those keys and locks for which mayRead is true.
	Hot(ctx context.Context, mayRead func(key []byte) bool) (api.Hot, error)
	// Plan returns what a change of the members would lead to. Errors: as Operator, and api.ErrNameTaken.
	Plan(ctx context.Context, r api.PlanRequest) (api.Plan, error)
}

// WithMonitor enables the routes that tell how the cluster is. Without it, they return 503 not_ready.
func WithMonitor(m Monitor) Option { return func(s *Server) { s.monitor = m } }

// monitorHandler tells how the cluster is.
type monitorHandler struct {
	cfg     *Config
	monitor Monitor // may be nil
}

var errNoMonitor = fmt.Errorf("%w: this node has no monitor", api.ErrNotReady)

// health answers GET /v1/cluster/health.
func (h *monitorHandler) health(ctx context.Context, c *echo.Context) error {
	health, err := h.monitor.Health(ctx)
	return reply(c, &health, err)
}

// defaultMinutes is what GET /v1/cluster/stats covers without a parameter.
const defaultMinutes = 15

// stats answers GET /v1/cluster/stats.
func (h *monitorHandler) stats(c *echo.Context) error {
	q := parseQuery(c.Request().URL.RawQuery, statsParams)
	minutes := q.count(api.QueryMinutes, defaultMinutes, 1, monitor.MaxMinutes)
	if q.err != nil || h.monitor == nil {
		return cmp.Or(q.err, errNoMonitor)
	}
	ctx, cancel := h.cfg.withTimeout(c.Request())
	defer cancel()
	stats, err := h.monitor.History(ctx, minutes)
	return reply(c, &stats, err)
}

// hot answers GET /v1/cluster/hot.
func (h *monitorHandler) hot(ctx context.Context, c *echo.Context) error {
	hot, err := h.monitor.Hot(ctx, func(key []byte) bool { return mayRead(c.Request(), key) == nil })
	return reply(c, &hot, err)
}
