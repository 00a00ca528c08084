package client

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api"
)

// Groups returns the consumer groups whose journals, positions or effects overlap the prefixes of the client's token, ordered by their
// positions. The list is complete, and includes groups without workers. Its names are full ones, even if the client has a prefix.
//
// A node that is still building its index reads all keys, so only ctx limits the time.
//
// Errors: *Error; ErrUpgradePending; ErrNotJSON if the definition of some group cannot be parsed.
func (c *Client) Groups(ctx context.Context) (_ []api.ConsumerGroup, err error) {
	const op = "groups"
	ctx, o := c.observe(ctx, op, "")
	defer o.end(&err)
	cl := getCall(op, api.PathGroups)
	cl.minTimeout = api.MaxTTL // a node that has not built its index reads all keys; pings notice one that hangs
	list, err := fetch[api.GroupList](ctx, c, cl)
	if errors.Is(err, ErrMethod) { // a node of 0.9.0 only takes reports
		return nil, &Error{Op: op, Err: ErrUpgradePending}
	}
	return list.Groups, err
}
