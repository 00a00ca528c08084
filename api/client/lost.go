package client

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/api"
)

// Losses returns what each damaged partition has lost on all its replicas. It changes nothing. The nodes read all of those partitions,
// so only ctx limits its time. It needs the right "admin". Errors: *Error.
func (c *Client) Losses(ctx context.Context) ([]api.Loss, error) {
	v, err := fetchUntimed[api.Losses](ctx, c, "losses", http.MethodGet, api.PathLost, nil)
	return v.Losses, err
}

// GiveUpLoss gives up the loss with an id of Losses, and returns what it has given up. Those keys become absent, and can be written again.
// That cannot be undone. The partition serves nothing meanwhile. It needs the right "admin".
//
// Errors: *Error. After ErrUnknownOutcome, call Losses and give up what it returns: the partition may serve nothing until then. Otherwise
// ErrGiveUpRefused means that nothing was done.
func (c *Client) GiveUpLoss(ctx context.Context, id string) (api.Loss, error) {
	return fetchUntimed[api.Loss](ctx, c, "accept loss", http.MethodDelete, api.PathLost+"/"+url.PathEscape(id), nil)
}

// fetchUntimed is fetch for a request that may take any time. body may be nil.
func fetchUntimed[T any](ctx context.Context, c *Client, op, method, target string, body io.Reader) (v T, err error) {
	ctx, o := c.observe(ctx, op, "")
	defer o.end(&err)
	resp, err := c.stream(ctx, op, method, target, body)
	if err != nil {
		return v, err
	}
	defer func() { _ = resp.Body.Close() }()
	if err := json.NewDecoder(resp.Body).Decode(&v); err != nil {
		return v, &Error{Op: op, Err: malformed(err)}
	}
	return v, nil
}
