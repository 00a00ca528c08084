package client

import (
	"context"
	"errors"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Count returns the number of keys with a prefix, which may be empty. It is a total, so the nodes count at one point in time. It lists the
// keys instead, which is no snapshot, if the cluster cannot compute totals yet, or if the total outlasts its minute and ctx has time left.
// Errors: *Error.
func (c *Client) Count(ctx context.Context, prefix string) (_ int, err error) {
	const op = "count"
	ctx, o := c.observe(ctx, op, prefix)
	defer o.end(&err)
	deadline, limited := ctx.Deadline()
	outlivesTotal := !limited || time.Until(deadline) > api.MaxTimeout
	totals, err := c.totals(ctx, op, &TotalsOptions{Prefix: prefix, Timeout: api.MaxTimeout})
	switch {
	case err == nil:
		return int(totals.Groups[0].Count), nil
	case errors.Is(err, ErrUpgradePending), isRefusal(err): // a node of 0.9.0 or a proxy may forbid a route that it does not know
	case errors.Is(err, context.DeadlineExceeded) && outlivesTotal:
	default:
		return 0, err
	}
	return c.countByListing(ctx, prefix)
}

func (c *Client) countByListing(ctx context.Context, prefix string) (int, error) {
	n := 0
	for _, err := range c.List(ctx, ListOptions{Prefix: prefix, KeysOnly: true}) {
		if err != nil {
			return 0, err
		}
		n++
	}
	return n, nil
}
