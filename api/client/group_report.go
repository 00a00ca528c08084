package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/api"
)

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
