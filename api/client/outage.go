package client

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
)

// outageAfter is how long all attempts must fail before Config.OnOutage is called. An election takes less.
const outageAfter = 5 * time.Second

// outage is a series of failed attempts of a client, without a served one between them.
type outage struct {
	began    time.Time // when the first one failed
	reported atomic.Bool
}

// noteService takes the result of an attempt at e for Config.OnOutage. A refusal such as a false condition counts as served.
func (c *Client) noteService(ctx context.Context, e *endpoint, err error) {
	switch {
	case c.cfg.OnOutage == nil:
	case isServed(err):
		if o := c.outage.Load(); o != nil && c.outage.CompareAndSwap(o, nil) && o.reported.Swap(true) {
			c.cfg.OnOutage(nil)
		}
	case contextError(ctx, time.Now()) != nil || c.lifetime.Err() != nil: // the caller has ended the attempt
	default:
		c.outage.CompareAndSwap(nil, &outage{began: time.Now()})
		if o := c.outage.Load(); o != nil && time.Since(o.began) >= outageAfter && !o.reported.Swap(true) {
			c.cfg.OnOutage(&Error{Op: "request", Node: e.addr, Err: err})
		}
	}
}

// isServed reports whether a node has answered, and not with a failure of its own. index_building does not count as one.
func isServed(err error) bool {
	p, answered := errors.AsType[*api.Problem](err)
	return err == nil || answered && (p.Status < http.StatusInternalServerError || p.Code == api.CodeIndexBuilding)
}
