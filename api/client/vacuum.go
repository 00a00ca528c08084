package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/ringkv/ringkv/api"
)

// StartVacuum has the cluster erase deleted data from the files of all members, or resumes that. It returns once the start is recorded.
// The vacuum is done when Vacuums has one that covers it. Errors: *Error with ErrVacuumRefused.
func (c *Client) StartVacuum(ctx context.Context, r api.VacuumRequest) (api.Vacuum, error) {
	return fetch[api.Vacuum](ctx, c, changeCall("start vacuum", http.MethodPost, api.PathVacuum, fmt.Appendf(nil, `{"now":%t}`, r.Now)))
}

// Vacuums returns the recent vacuums, the oldest first. A node that lags may not know the newest one yet. Errors: *Error.
func (c *Client) Vacuums(ctx context.Context) ([]api.Vacuum, error) {
	list, err := fetch[api.VacuumList](ctx, c, getCall("vacuums", api.PathVacuum))
	return list.Vacuums, err
}

// CancelVacuums gives up the vacuums that run or have failed, if there are any. Errors: as StartVacuum, without ErrVacuumRefused.
func (c *Client) CancelVacuums(ctx context.Context) error {
	return c.change(ctx, "cancel vacuums", http.MethodDelete, api.PathVacuum, nil)
}
