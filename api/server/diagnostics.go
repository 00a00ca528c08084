package server

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/secret"
)

// WithDiagnostics enables GET /v1/admin/diagnostics. Without it, the route returns 503 not_ready. describe fills in all but the
// goroutines, and replaces keys in log lines. Credentials are removed here.
func WithDiagnostics(describe func() api.Diagnostics) Option {
	return func(s *Server) { s.diagnose = describe }
}

// diagnosticsHandler describes the process.
type diagnosticsHandler struct {
	diagnose func() api.Diagnostics // may be nil
	waitCtx  context.Context        //nolint:containedctx // ends when Shutdown starts
}

// getProfile answers GET /v1/admin/profile.
func (h *diagnosticsHandler) getProfile(c *echo.Context) error {
	q := parseQuery(c.Request().URL.RawQuery, paramNames{api.QuerySeconds})
	seconds := q.count(api.QuerySeconds, 0, 1, api.MaxProfileSeconds)
	err := q.err
	if err != nil {
		return err
	}
	var profile bytes.Buffer
	if seconds == 0 {
		err = pprof.Lookup("heap").WriteTo(&profile, 0)
	} else {
		err = h.profileCPU(c.Request().Context(), &profile, time.Duration(seconds)*time.Second)
	}
	if err != nil {
		return err
	}
	return c.Blob(http.StatusOK, api.TypeOctetStream, profile.Bytes())
}

// profileCPU ends early if the server stops.
func (h *diagnosticsHandler) profileCPU(ctx context.Context, w io.Writer, d time.Duration) error {
	if err := pprof.StartCPUProfile(w); err != nil {
		return fmt.Errorf("%w: this node is being profiled already: %w", api.ErrOverloaded, err)
	}
	defer pprof.StopCPUProfile()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-h.waitCtx.Done():
	case <-time.After(d):
	}
	return nil
}

// getDiagnostics answers GET /v1/admin/diagnostics.
func (h *diagnosticsHandler) getDiagnostics(c *echo.Context) error {
	if err := noQuery(c.Request()); err != nil {
		return err
	}
	if h.diagnose == nil {
		return fmt.Errorf("%w: this node has no diagnostics", api.ErrNotReady)
	}
	d := h.diagnose()
	settings := make(map[string]string, len(d.Settings))
	for name, value := range d.Settings {
		settings[name] = secret.Redact(value)
	}
	log := convert(d.Log, func(line *string) string { return secret.Redact(*line) })
	var goroutines strings.Builder
	const counts = 1 // each stack once, without arguments
	if err := pprof.Lookup("goroutine").WriteTo(&goroutines, counts); err != nil {
		return err
	}
	d.Settings, d.Log, d.Goroutines = settings, log, goroutines.String()
	return writeJSON(c, http.StatusOK, &d)
}
