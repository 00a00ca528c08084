package server

import (
	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

var errClientLeft = detailed{api.ErrUnavailable, traffic.ErrAbandoned.Error()}

// unlessAbandoned refuses a write whose client has left, and lets the node check that again before it changes the metadata. The routes for
// keys do not need it: their traffic.Request has the connection, and they are checked where they are handed to a leader.
func unlessAbandoned(handle echo.HandlerFunc) echo.HandlerFunc {
	return func(c *echo.Context) error {
		r := c.Request()
		if !isWrite(r.Method) {
			return handle(c)
		}
		conn := conns.Of(r.Context())
		if conn.IsAbandoned() {
			return errClientLeft
		}
		c.SetRequest(r.WithContext(traffic.WithConn(r.Context(), conn)))
		return handle(c)
	}
}
