package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/secret"
)

// Constant values of headers, which are allocated once. They must not be modified.
var (
	valueNoSniff    = []string{"nosniff"}
	valueSandbox    = []string{"sandbox"}
	valueNoStore    = []string{"no-store"}
	valueNoCache    = []string{"no-cache"} // caches may store the response, but must revalidate it with If-None-Match
	valueJSON       = []string{api.TypeJSON}
	valueProblem    = []string{api.TypeProblem}
	valueRetryAfter = []string{"1"} // seconds; about as long as an election
)

// Canonical names of headers that only the server sets.
const (
	headerContentLength  = "Content-Length"
	headerNoSniff        = "X-Content-Type-Options"
	headerSecurityPolicy = "Content-Security-Policy"
	headerCacheControl   = "Cache-Control"
	headerBuffering      = "X-Accel-Buffering" // "no": nginx and similar proxies must not buffer the response
)

// writeBody sends a complete response. Set other headers before the call.
func writeBody(c *echo.Context, status int, contentType []string, body []byte) error {
	w := c.Response()
	h := w.Header()
	h[api.HeaderContentType] = contentType
	h[headerContentLength] = []string{strconv.Itoa(len(body))}
	h[headerNoSniff] = valueNoSniff
	w.WriteHeader(status)
	if c.Request().Method == http.MethodHead {
		return nil
	}
	_, _ = w.Write(body) // fails only if the client has disconnected
	return nil
}

// writeJSON sends value as JSON.
func writeJSON(c *echo.Context, status int, value any) error {
	body, err := json.Marshal(value)
	if err != nil {
		return err
	}
	return writeBody(c, status, valueJSON, append(body, '\n'))
}

// reply returns err, unless that is nil. Then it sends value with status 200, or status 204 if value is nil.
func reply(c *echo.Context, value any, err error) error {
	switch {
	case err != nil:
		return err
	case value == nil:
		return c.NoContent(http.StatusNoContent)
	}
	return writeJSON(c, http.StatusOK, value)
}

// isWrite reports whether errors of requests with this method have an outcome.
func isWrite(method string) bool {
	return method == http.MethodPut || method == http.MethodPatch || method == http.MethodDelete || method == http.MethodPost
}

// writes is isWrite for a request whose path may be that of a query, a listing or a total.
func writes(method, path string) bool {
	return isWrite(method) && (method != http.MethodPost || !postsToRead(path))
}

// fail responds with err. If the response has begun, it can only close the connection.
func (s *Server) fail(c *echo.Context, err error) {
	r := c.Request()
	if responseOf(c).Committed {
		panic(http.ErrAbortHandler)
	}
	write := writes(r.Method, r.URL.Path) && !errors.Is(err, api.ErrMethod)
	p := s.problem(r, err, write)
	if p.Code == api.CodeConditionFailed && p.Failed == nil { // a transaction ignores If-Match
		p.Detail += explainAlteredTag(r.Header)
	}
	writeProblem(c, p)
}

// problem returns the problem document for an error of r, and logs errors of the node itself.
func (s *Server) problem(r *http.Request, err error, write bool) *api.Problem {
	if errors.Is(err, api.ErrRestoring) && s.isStandby() { // its partitions know only of a restore
		err = errStandby
	}
	if write {
		err = s.recallEarly(r, err)
	}
	p := api.NewProblem(mapContextError(err, write), write)
	var again *repeatableError
	p.Retryable = p.Retryable || p.Code == api.CodeUnknownOutcome && errors.As(err, &again)
	p.Retryable = p.Retryable && !errors.Is(err, errNoTokens) // its code is released, but waiting does not help
	addRemedy(p)
	explainOutage(s.monitor, p)
	if p.Status == http.StatusInternalServerError {
		s.cfg.Logger.Error("request failed", slog.String("method", r.Method), slog.String("path", secret.Redact(r.URL.EscapedPath())),
			slog.String("code", string(p.Code)), slog.String("error", secret.Redact(err.Error())))
	}
	return p
}

// failPanic responds to a request whose handler panicked with reason. It returns the value to panic with again if the
// response has begun, else nil.
func (s *Server) failPanic(c *echo.Context, reason any) any {
	p := s.panicProblem(c.Request(), reason)
	if responseOf(c).Committed {
		return http.ErrAbortHandler
	}
	writeProblem(c, p)
	return nil
}

// panicProblem logs and counts a panic, and returns its problem document. Call it from the deferred function, for the stack.
func (s *Server) panicProblem(r *http.Request, reason any) *api.Problem {
	s.cfg.Logger.Error("handler panicked", slog.String("method", r.Method), slog.String("path", secret.Redact(r.URL.EscapedPath())),
		slog.String("reason", secret.Redact(fmt.Sprint(reason))), slog.String("stack", string(debug.Stack())))
	s.metrics.panics.Inc()
	return api.NewProblem(api.ErrInternal, writes(r.Method, r.URL.Path))
}

func writeProblem(c *echo.Context, p *api.Problem) {
	if isRefusal(p.Status) || isWrite(c.Request().Method) {
		c.Set(auditCode, string(p.Code))
	}
	p.Where, p.Detail = secret.Redact(p.Where), secret.Redact(p.Detail)
	h := c.Response().Header()
	if asksForPause(p) {
		h[api.HeaderRetryAfter] = valueRetryAfter
	}
	if p.Version != nil && *p.Version != 0 {
		h[api.HeaderETag] = []string{p.Version.ETag()}
	}
	h[headerCacheControl] = valueNoStore // the handler may have set another value
	_ = writeBody(c, p.Status, valueProblem, append(mustJSON(p), '\n'))
}

// asksForPause reports whether the response with p has Retry-After.
func asksForPause(p *api.Problem) bool {
	return p.Status == http.StatusServiceUnavailable || p.Status == http.StatusTooManyRequests || p.Code == api.CodeIdempotencyInFlight ||
		p.Code == api.CodeUnknownOutcome && p.Retryable
}

// mustJSON encodes a value that has only strings, numbers and times.
func mustJSON(value any) []byte {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// responseOf returns what echo knows of the response. The server never replaces the writer of a context.
func responseOf(c *echo.Context) *echo.Response { return c.Response().(*echo.Response) }
