package server

import (
	"context"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"
)

// withTimeout returns a context for the Store's part of r.
func (c *Config) withTimeout(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(r.Context(), c.RequestTimeout)
}

// timedFunc answers a request within the time limit of ctx.
type timedFunc func(ctx context.Context, c echo.Context) error

// timed returns the handler of a route that has no query parameters and the usual time limit.
func (c *Config) timed(handle timedFunc) echo.HandlerFunc {
	return func(e echo.Context) error {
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
func (c *Config) extendWriteDeadline(e echo.Context, wait time.Duration) {
	out := http.NewResponseController(e.Response().Writer)
	_ = out.SetWriteDeadline(time.Now().Add(wait + c.WriteTimeout)) // fails only for the ResponseWriters of tests
}

// allowTimeout extends the deadline for sending the response if a client has asked for a timeout that is longer than usual.
func (c *Config) allowTimeout(e echo.Context, timeout time.Duration) {
	if timeout > c.RequestTimeout {
		c.extendWriteDeadline(e, timeout)
	}
}
