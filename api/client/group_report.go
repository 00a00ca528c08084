package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/api"
)

// ForgetGroup ends the warnings and the metrics of a monitored consumer group that is gone. It deletes no key, and a worker that still
// runs reports again. The token needs write for positions, which is Group.Positions.
//
// Errors: *Error, with ErrNotFound.
func (c *Client) ForgetGroup(ctx context.Context, positions string) (err error) {
	const op = "forget group"
	ctx, o := c.observe(ctx, op, positions)
	defer o.end(&err)
	if err := checkFolder("the prefix of the positions", positions); err != nil {
		return &Error{Op: op, Key: positions, Outcome: api.Aborted, Err: err}
	}
	return c.change(ctx, op, http.MethodDelete, c.groupTarget(positions), nil)
}

// reportGroup gives the cluster the figures of a group. Errors: *Error.
func (c *Client) reportGroup(ctx context.Context, positions string, report api.GroupReport) error {
	const op = "report group"
	body, err := json.Marshal(report)
	if err != nil {
		return &Error{Op: op, Err: err}
	}
	return c.change(ctx, op, http.MethodPut, c.groupTarget(positions), body)
}

func (c *Client) groupTarget(positions string) string {
	return api.PathGroups + "?" + url.Values{api.QueryPositions: {c.space.full(positions)}}.Encode()
}
