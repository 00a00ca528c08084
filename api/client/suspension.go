package client

import (
	"bytes"
	"context"
	"encoding/json"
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

// EndSuspension resumes the cluster, if it is suspended. The cluster cannot know of a standby that has taken over in a failover, so both
// would then take writes. Errors: as Suspend, with ErrConflict if a standby has taken over in a switchover.
func (c *Client) EndSuspension(ctx context.Context) error {
	return c.endSuspension(ctx, api.PathSuspension)
}

// ForceEndSuspension is EndSuspension even after a switchover. It is for a standby that is lost for good, and for a cluster whose
// partition 0 has no leader.
func (c *Client) ForceEndSuspension(ctx context.Context) error {
	return c.endSuspension(ctx, api.PathSuspension+"?"+api.QueryForce)
}

func (c *Client) endSuspension(ctx context.Context, target string) error {
	resp, err := c.stream(ctx, "end suspension", http.MethodDelete, target, nil)
	if err != nil {
		return err
	}
	return resp.Body.Close()
}

// Switchover returns the state of a switchover at its source. This method and the next three are the steps of "ringkv switchover". They
// need the permission admin, and may be retried after any error. Errors: *Error.
func (c *Client) Switchover(ctx context.Context) (api.Switchover, error) {
	return fetchUntimed[api.Switchover](ctx, c, "switchover", http.MethodGet, api.PathSwitchover, nil)
}

// BeginSwitchover is Suspend, but CancelSwitchover may end a suspension that it begins. Errors: as Suspend, ErrUpgradePending, and
// ErrConflict if ForceEndSuspension has missed the record of a successor.
func (c *Client) BeginSwitchover(ctx context.Context) (api.Switchover, error) {
	return fetchUntimed[api.Switchover](ctx, c, "begin switchover", http.MethodPost, api.PathSwitchover, nil)
}

// RecordSuccessor makes s.Successor the only cluster that may take over. Promote that cluster only after this call has succeeded, and at a
// restore point that carries s.Suspension. Errors: *Error, with ErrConflict if that suspension has ended, or has another successor.
func (c *Client) RecordSuccessor(ctx context.Context, s api.Switchover) error {
	body, err := json.Marshal(s)
	if err != nil {
		return &Error{Op: "record successor", Err: err}
	}
	_, err = fetchUntimed[api.Switchover](ctx, c, "record successor", http.MethodPut, api.PathSwitchover, jsonBody{bytes.NewReader(body)})
	return err
}

// CancelSwitchover resumes the cluster if BeginSwitchover has suspended it, and no successor is recorded. It returns the resulting state.
// Errors: as Suspend.
func (c *Client) CancelSwitchover(ctx context.Context) (api.Switchover, error) {
	return fetchUntimed[api.Switchover](ctx, c, "cancel switchover", http.MethodDelete, api.PathSwitchover, nil)
}
