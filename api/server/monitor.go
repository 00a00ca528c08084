package server

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/history"
	"github.com/ringkv/ringkv/cluster/monitor"
)

// Monitor tells how the cluster is. Its methods must be safe for concurrent use. Errors: as Store.Get.
type Monitor interface {
	// Recorder counts the requests of this node's clients.
	Recorder() *history.Recorder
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

func (s *Server) monitorRoutes() []route {
	return slices.Concat(getAndHead(api.PathProblems, s.getHealth), getAndHead(api.PathStats, s.getStats), getAndHead(api.PathHot, s.getHot),
		[]route{{http.MethodPost, api.PathPlan, s.postPlan}})
}

// getHealth answers GET /v1/cluster/health.
func (s *Server) getHealth(c echo.Context) error {
	return monitored(s, c, noParams, func(ctx context.Context, _ *query) (api.Health, error) { return s.monitor.Health(ctx) })
}

// defaultMinutes is what GET /v1/cluster/stats covers without a parameter.
const defaultMinutes = 15

// getStats answers GET /v1/cluster/stats.
func (s *Server) getStats(c echo.Context) error {
	return monitored(s, c, statsParams, func(ctx context.Context, q *query) (api.Stats, error) {
		minutes, err := q.count(api.QueryMinutes, defaultMinutes, 1, monitor.MaxMinutes)
		if err != nil {
			return api.Stats{}, err
		}
		return s.monitor.History(ctx, minutes)
	})
}

// monitored answers a request with what ask returns, if the server has a Monitor.
func monitored[T any](s *Server, c echo.Context, params paramNames, ask func(ctx context.Context, q *query) (T, error)) error {
	r := c.Request()
	q, err := parseQuery(r.URL.RawQuery, params)
	if err != nil {
		return err
	}
	if s.monitor == nil {
		return fmt.Errorf("%w: this node has no monitor", api.ErrNotReady)
	}
	ctx, cancel := s.withTimeout(r)
	defer cancel()
	answer, err := ask(ctx, &q)
	if err != nil {
		return err
	}
	return s.writeJSON(c, &answer)
}

// getHot answers GET /v1/cluster/hot.
func (s *Server) getHot(c echo.Context) error {
	mayRead := func(key []byte) bool { return mayRead(c.Request(), key) == nil }
	return monitored(s, c, noParams, func(ctx context.Context, _ *query) (api.Hot, error) { return s.monitor.Hot(ctx, mayRead) })
}
