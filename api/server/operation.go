package server

import (
	"context"
	_ "embed"
	"errors"
	"log/slog"
	"net/http"

	"github.com/labstack/echo/v5"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/ringkv/ringkv/api"
)

//go:embed openapi.yaml
var openAPI []byte

// answerAlive answers GET /healthz.
func answerAlive(_ context.Context, c *echo.Context) error {
	return writeBody(c, http.StatusOK, valueJSON, []byte(`{"status":"alive"}`+"\n"))
}

// answerReady returns the handler of GET /readyz.
func answerReady(ready func(context.Context) error) timedFunc {
	return func(ctx context.Context, c *echo.Context) error {
		if err := ready(ctx); err != nil {
			return notReady(err)
		}
		return writeBody(c, http.StatusOK, valueJSON, []byte(`{"status":"ready"}`+"\n"))
	}
}

// notReady makes err an api.ErrNotReady with the same text.
func notReady(err error) error {
	if errors.Is(err, api.ErrNotReady) {
		return err
	}
	return detailed{api.ErrNotReady, err.Error()}
}

// answerOpenAPI answers GET /openapi.yaml.
func answerOpenAPI(_ context.Context, c *echo.Context) error {
	return writeBody(c, http.StatusOK, []string{api.TypeYAML}, openAPI)
}

// answerMetrics returns the handler of GET /metrics.
func answerMetrics(registry *prometheus.Registry, log *slog.Logger) echo.HandlerFunc {
	return echo.WrapHandler(promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelError)}))
}
