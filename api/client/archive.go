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

// Changes backs up the keys that have changed since a position: position_b64 in the header of an earlier backup, or of earlier changes.
// The stream is like that of Backup, in format 2. The call waits as long as it takes to keep writers running 98% of the time. It needs
// the permission backup. Errors: *Error, with ErrCursorTooOld if only a full backup helps, ErrOtherHistory.
func (c *Client) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	body, err := json.Marshal(api.ChangesRequest{Since: since})
	if err != nil {
		return nil, &Error{Op: "changes", Err: err}
	}
	resp, err := c.stream(ctx, "changes", http.MethodPost, api.PathChanges, jsonBody{bytes.NewReader(body)})
	if err != nil {
		return nil, err
	}
	return resp.Body, nil
}

// ReportArchive records that the last moment which an archive can restore is lag ago. The lag then grows with time, and beyond maxLag
// the cluster warns, until the next report or ForgetArchive. It needs the permission backup. Errors: *Error.
func (c *Client) ReportArchive(ctx context.Context, name string, lag, maxLag time.Duration) error {
	return c.ReportArchiveProblem(ctx, name, lag, maxLag, "")
}

// ReportArchiveProblem is ReportArchive with a text that says what keeps failing. The cluster warns until a report has none. Errors:
// *Error.
func (c *Client) ReportArchiveProblem(ctx context.Context, name string, lag, maxLag time.Duration, problem string) error {
	return c.SendArchiveReport(ctx, name, api.ArchiveReport{LagMs: lag.Milliseconds(), MaxLagMs: maxLag.Milliseconds(), Problem: problem})
}

// SendArchiveReport is ReportArchiveProblem with all members of a report, so that archives with the same name are kept apart. Errors:
// *Error.
func (c *Client) SendArchiveReport(ctx context.Context, name string, r api.ArchiveReport) error {
	body, err := json.Marshal(r)
	if err != nil {
		return &Error{Op: "report archive", Err: err}
	}
	return c.change(ctx, "report archive", http.MethodPut, api.PathArchives+"/"+url.PathEscape(name), body)
}

// ForgetArchive ends the warnings and the metric of an archive. If several archives have the name, pass the key from the action in
// health, such as default@3fa85f64. It needs the permission admin. Errors: *Error, with ErrNotFound, and ErrInvalid for a shared name.
func (c *Client) ForgetArchive(ctx context.Context, name string) error {
	return c.change(ctx, "forget archive", http.MethodDelete, api.PathArchives+"/"+url.PathEscape(name), nil)
}
