package datacmd

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/internal/cli"
)

// checkRights returns an error unless the token may import all items. Nodes see one batch at a time, so they would refuse midway.
// It reads the items only for a token with limited rights.
func (a *app) checkRights(ctx context.Context, c *client.Client, f *importFlags, items iter.Seq2[client.Item, error]) error {
	if a.TokenPath() == "" && a.Getenv(cli.TokenVariable) == "" {
		return nil
	}
	token, err := c.OwnToken(ctx)
	if token.Admin || errors.Is(err, api.ErrNotReady) { // a cluster without access control can be behind a proxy with TLS
		return nil
	}
	if err != nil {
		return err
	}
	const lacks = "nothing was written: %w: the token %q lacks the permission %q for %.200q: %s"
	for item, err := range items {
		covers := func(prefix string) bool { return strings.HasPrefix(item.Key, prefix) }
		switch {
		case err != nil:
			return err
		case ctx.Err() != nil:
			return ctx.Err()
		case !slices.ContainsFunc(token.Write, covers):
			return fmt.Errorf(lacks, api.ErrForbidden, token.Name, "write", item.Key, "use a token that covers all keys")
		case f.ifAbsent && !slices.ContainsFunc(token.Read, covers):
			return fmt.Errorf(lacks, api.ErrForbidden, token.Name, "read", item.Key, "use another token, or leave out --if-absent")
		}
	}
	return nil
}
