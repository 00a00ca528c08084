package server

import (
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// route is a method and a path with their handler.
type route struct {
	method string
	path   string // as in openapi.yaml; a parameter at the end matches the rest of the path
	handle echo.HandlerFunc
}

// Routes returns all routes as "METHOD /path", with paths as in openapi.yaml.
func (s *Server) Routes() []string {
	var names []string
	for _, r := range s.routes() {
		names = append(names, r.method+" "+r.path)
	}
	return names
}

// routes is the table of all routes. Each group of routes has its own function and file.
func (s *Server) routes() []route {
	return slices.Concat(s.kvRoutes(), s.txnRoutes(), s.watchRoutes(), s.lockRoutes(), s.clusterRoutes(), s.monitorRoutes(), s.nodeRoutes(), s.tokenRoutes(), s.backupRoutes(), s.diagnosticsRoutes(), s.operationRoutes(), s.uiRoutes())
}

// getAndHead returns a GET and a HEAD route with the same handler.
func getAndHead(path string, handle echo.HandlerFunc) []route {
	return []route{{http.MethodGet, path, handle}, {http.MethodHead, path, handle}}
}

func (s *Server) addRoutes(e *echo.Echo) {
	allow := make(map[string][]string)
	for _, r := range s.routes() {
		pattern := echoPattern(r.path)
		s.paths[pattern] = r.path
		e.Add(r.method, pattern, s.wrap(s.loadOf(r.method, r.path), authorize(r.path, s.unlessRestoring(r.path, r.handle))))
		allow[r.path] = append(allow[r.path], r.method)
	}
	for path, methods := range allow {
		e.RouteNotFound(echoPattern(path), s.wrap(s.metrics.route("other", path), notAllowed(methods)))
	}
}

// echoPattern converts a path of openapi.yaml to a pattern of echo. A parameter at the end matches the rest of the
// path, including slashes; other parameters match one segment.
func echoPattern(path string) string {
	if head, last, ok := strings.Cut(path, "/{"); ok && strings.HasSuffix(last, "}") && !strings.Contains(last, "/") {
		return head + "/*"
	}
	return strings.NewReplacer("{", ":", "}", "").Replace(path)
}

// notAllowed returns the handler for methods that a path does not support.
func notAllowed(methods []string) echo.HandlerFunc {
	allow := []string{strings.Join(methods, ", ")}
	return func(c echo.Context) error {
		c.Response().Header()[api.HeaderAllow] = allow
		return api.ErrMethod
	}
}

// wrap adds to a handler what all requests have in common: metrics, the Cache-Control header, problem documents for
// errors, and recovery from panics.
func (s *Server) wrap(m *routeMetrics, handle echo.HandlerFunc) echo.HandlerFunc {
	return func(c echo.Context) error {
		started := time.Now()
		s.metrics.inFlight.Inc()
		defer s.finish(c, m, started)
		c.Response().Header()[headerCacheControl] = s.fixed.noStore // default, which handlers may replace
		if err := handle(c); err != nil {
			s.fail(c, err)
		}
		return nil
	}
}

// finish records the metrics of a request and recovers from a panic of its handler.
func (s *Server) finish(c echo.Context, m *routeMetrics, started time.Time) {
	reason := recover()
	if err, _ := reason.(error); reason != nil && !errors.Is(err, http.ErrAbortHandler) {
		reason = s.failPanic(c, reason)
	}
	s.metrics.inFlight.Dec()
	m.observe(s.countedStatus(c, m), time.Since(started))
	s.audit(c, m)
	if reason != nil {
		panic(reason)
	}
}

// handleUnrouted answers requests without a matching route. echo passes them here as errors.
func (s *Server) handleUnrouted(_ error, c echo.Context) {
	_ = s.wrap(s.metrics.unrouted, func(echo.Context) error { return api.ErrNoRoute })(c)
}
