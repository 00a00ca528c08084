package client

import (
	"context"
	"net/http"

	"github.com/ringkv/ringkv/api"
)

// Suspend makes the cluster refuse all requests for keys and locks with ErrSuspended until EndSuspension, even after restarts.
// It returns the ID of the suspension, which is the same if the cluster was suspended already.
//
// Errors: *Error, with ErrUnknownOutcome if only some partitions may be suspended: then retry it.
func (c *Client) Suspend(ctx context.Context) (api.Suspension, error) {
	return fetchUntimed[api.Suspension](ctx, c, "suspend", http.MethodPut, api.PathSuspension, nil)
}

// EndSuspension resumes the cluster, if it is suspended. It must not be called once a standby is promoted, because both clusters would
// then take writes. Errors: as Suspend.
func (c *Client) EndSuspension(ctx context.Context) error {
	resp, err := c.stream(ctx, "end suspension", http.MethodDelete, api.PathSuspension, nil)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}
