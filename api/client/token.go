package client

import (
	"context"
	"fmt"
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/api"
)

// CreateToken creates an access token; only the returned value contains the token itself. It needs the right admin. After
// ErrUnknownOutcome there may be a token that nobody knows: find it with Tokens and revoke it.
//
// Errors: *Error; ErrInvalid, such as for an empty prefix. ReadAll, WriteAll and AppendAll permit all keys.
func (c *Client) CreateToken(ctx context.Context, r api.TokenRequest) (_ api.Token, err error) {
	const op = "create token"
	ctx, o := c.observe(ctx, op, "")
	defer o.end(&err)
	if err := r.CheckPrefixes(); err != nil {
		return api.Token{}, &Error{Op: op, Outcome: api.Aborted, Err: err}
	}
	token, err := post[api.Token](ctx, c, &call{op: op, write: true}, api.PathTokens, &r)
	if (r.ReadAll || r.WriteAll || r.AppendAll) && isRefusedAt(err, "body") { // a node of 0.9.0 does not know these members
		return post[api.Token](ctx, c, &call{op: op, write: true}, api.PathTokens, r.AsPrefixes())
	}
	return token, err
}

// Tokens lists the access tokens, without the tokens themselves. It needs the right admin. Errors: *Error.
func (c *Client) Tokens(ctx context.Context) ([]api.Token, error) {
	v, err := fetch[api.Tokens](ctx, c, getCall("tokens", api.PathTokens))
	return v.Tokens, err
}

// OwnToken returns the name and the rights of the client's token, without the token itself. Errors: *Error, with api.ErrNotReady if the
// cluster has no access control.
func (c *Client) OwnToken(ctx context.Context) (api.Token, error) {
	return fetch[api.Token](ctx, c, getCall("own token", api.PathSelf))
}

// LimitToken sets the units of work a second that each node allows the access token with this id; 0 removes the limit. A unit is about
// 30 µs of CPU time. It needs the permission admin, and takes effect within 5 s. Errors: *Error with api.ErrNotFound or api.ErrInvalid.
func (c *Client) LimitToken(ctx context.Context, id string, maxWork int64) error {
	path := api.PathTokens + "/" + url.PathEscape(id) + "/" + api.TokenLimitPath
	return c.change(ctx, "limit token", http.MethodPut, path, fmt.Appendf(nil, `{"max_work":%d}`, maxWork))
}

// RevokeToken ends the access token with this id (api.Token.ID). It needs the right admin. Errors: *Error with api.ErrNotFound.
func (c *Client) RevokeToken(ctx context.Context, id string) error {
	return c.change(ctx, "revoke token", http.MethodDelete, api.PathTokens+"/"+url.PathEscape(id), nil)
}
