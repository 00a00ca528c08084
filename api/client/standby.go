package client

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Standby says whether the cluster is a standby, and counts its keys. That costs a log entry in each partition. It needs the permission
// admin. Errors: *Error.
func (c *Client) Standby(ctx context.Context) (api.Standby, error) {
	return fetchUntimed[api.Standby](ctx, c, "standby", http.MethodGet, api.PathStandby, nil)
}

// StandbyProgress is Standby without Counts, for one log entry. It may report the end of a promotion or an undo that some partitions
// have yet to finish.
func (c *Client) StandbyProgress(ctx context.Context) (api.Standby, error) {
	return fetchUntimed[api.Standby](ctx, c, "standby", http.MethodGet, api.PathStandby+"?"+api.QueryBrief, nil)
}

// LoadStandby takes a standby to another restore point. For the first step, body is a backup, and the cluster must have no keys.
// For a later one it is a file of changes without whole partitions. Each record must say how its key is at step.To.
//
// After an error, call Standby: a step that is Applying must be repeated before any other. GiveUpStandby gives the standby up. It
// needs the permission admin.
//
// Errors: *Error, with ErrConflict if the standby is not at step.From or has begun another step, api.ErrNotEmpty, ErrInvalid for an
// invalid body, ErrUpgradePending.
func (c *Client) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	q := url.Values{api.QueryTo: {step.To.Cursor}, api.QueryTime: {step.To.Time.UTC().Format(time.RFC3339Nano)}}
	if step.From != "" {
		q.Set(api.QueryFrom, step.From)
	}
	return fetchUntimed[api.Standby](ctx, c, "load standby", http.MethodPost, api.PathStandby+"?"+q.Encode(), body)
}

// ReportStandby makes the standby warn if its data is older than maxLag, and while problem is not "". That holds until the next
// report. It needs the permission admin. Errors: *Error.
func (c *Client) ReportStandby(ctx context.Context, maxLag time.Duration, problem string) error {
	body, err := json.Marshal(api.StandbyReport{MaxLagMs: maxLag.Milliseconds(), Problem: problem})
	if err != nil {
		return &Error{Op: "report standby", Err: err}
	}
	return c.change(ctx, "report standby", http.MethodPut, api.PathStandby, body)
}

// PromoteStandby lets clients use a standby whose last restore point has the cursor at. That is final. The call may be retried after
// any error, and after a success. It needs the permission admin.
//
// Errors: *Error, with ErrConflict if the standby is not at that restore point or has begun a step, ErrConditionFailed if its counts
// differ.
func (c *Client) PromoteStandby(ctx context.Context, at string, p api.Promotion) (api.Standby, error) {
	body, err := json.Marshal(p)
	if err != nil {
		return api.Standby{}, &Error{Op: "promote standby", Err: err}
	}
	target := api.PathPromote + "?" + url.Values{api.QueryAt: {at}}.Encode()
	return fetchUntimed[api.Standby](ctx, c, "promote standby", http.MethodPost, target, jsonBody{bytes.NewReader(body)})
}
