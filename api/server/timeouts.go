package server

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
)

// withTimeout returns a context for the Store's part of r.
func (c *Config) withTimeout(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), c.RequestTimeout)
}

// shortenTimeout returns timeout, or the value of api.HeaderTimeoutMs if that is shorter. Errors: *api.InvalidError.
func shortenTimeout(header http.Header, timeout time.Duration) (time.Duration, error) {
	const where = "header " + api.HeaderTimeoutMs
	lines := header[api.HeaderTimeoutMs]
	switch {
	case len(lines) == 0:
		return timeout, nil
	case len(lines) > 1:
		return 0, &api.InvalidError{Where: where, Detail: "appears more than once"}
	}
	ms, err := strconv.ParseUint(lines[0], 10, 32) // a number that is too large gives the largest one
	if err != nil && !errors.Is(err, strconv.ErrRange) {
		return 0, &api.InvalidError{Where: where, Detail: "must be a whole number of milliseconds, such as 1500"}
	}
	return min(timeout, max(time.Duration(ms)*time.Millisecond, api.MinTimeout)), nil
}

// timedFunc answers a request within the time limit of ctx.
type timedFunc func(ctx context.Context, c *echo.Context) error

// timed returns the handler of a route that has no query parameters and the usual time limit.
func (c *Config) timed(handle timedFunc) echo.HandlerFunc {
	return func(e *echo.Context) error {
		if err := noQuery(e.Request()); err != nil {
			return err
		}
		ctx, cancel := c.withTimeout(e.Request())
		defer cancel()
		return handle(ctx, e)
	}
}

// extendWriteDeadline sets the deadline for sending the response to WriteTimeout after wait. The default deadline
// counts from the request's header. There is no read deadline to extend: net/http removes it once the request has
// been read.
func (c *Config) extendWriteDeadline(e *echo.Context, wait time.Duration) {
	out := http.NewResponseController(responseOf(e).ResponseWriter)
	_ = out.SetWriteDeadline(time.Now().Add(wait + c.WriteTimeout)) // fails only for the ResponseWriters of tests
}

// allowTimeout extends the deadline for sending the response if a client has asked for a timeout that is longer than usual.
func (c *Config) allowTimeout(e *echo.Context, timeout time.Duration) {
	if timeout > c.RequestTimeout {
		c.extendWriteDeadline(e, timeout)
	}
}
