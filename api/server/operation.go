package server

import (
	_ "embed"
	"errors"
	"log/slog"
	"net/http"

	"github.com/labstack/echo/v4"

	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/ringkv/ringkv/api"
)

//go:embed openapi.yaml
var openAPI []byte

// operationRoutes are the routes for monitoring and orchestration.
func (s *Server) operationRoutes() []route {
	var routes []route
	routes = append(routes, getAndHead(api.PathHealth, s.health)...)
	routes = append(routes, getAndHead(api.PathReady, s.ready)...)
	routes = append(routes, getAndHead(api.PathMetrics, s.metricsHandler())...)
	return append(routes, getAndHead(api.PathOpenAPI, s.openAPI)...)
}

// health answers GET /healthz.
func (s *Server) health(c echo.Context) error { return s.answerState(c, "alive") }

// ready answers GET /readyz.
func (s *Server) ready(c echo.Context) error {
	r := c.Request()
	ctx, cancel := s.withTimeout(r)
	defer cancel()
	if err := s.store.Ready(ctx); err != nil {
		return notReady(err)
	}
	return s.answerState(c, "ready")
}

// notReady makes err an api.ErrNotReady with the same text.
func notReady(err error) error {
	if errors.Is(err, api.ErrNotReady) {
		return err
	}
	return detailed{api.ErrNotReady, err.Error()}
}

func (s *Server) answerState(c echo.Context, state string) error {
	if _, err := parseQuery(c.Request().URL.RawQuery, noParams); err != nil {
		return err
	}
	return s.writeBody(c, http.StatusOK, s.fixed.json, []byte(`{"status":"`+state+"\"}\n"))
}

// openAPI answers GET /openapi.yaml.
func (s *Server) openAPI(c echo.Context) error {
	if _, err := parseQuery(c.Request().URL.RawQuery, noParams); err != nil {
		return err
	}
	return s.writeBody(c, http.StatusOK, s.fixed.yaml, openAPI)
}

// metricsHandler answers GET /metrics.
func (s *Server) metricsHandler() echo.HandlerFunc {
	return echo.WrapHandler(promhttp.HandlerFor(s.registry, promhttp.HandlerOpts{
		ErrorLog: slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelError),
	}))
}
