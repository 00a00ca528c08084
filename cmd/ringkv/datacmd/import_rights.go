package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// checkRights returns an error unless the token may import all items. Nodes see one batch at a time, so they would refuse midway.
// It reads the items only for a token with limited rights, and not for nil.
func (f *importFlags) checkRights(ctx context.Context, token *api.Token, items iter.Seq2[client.Item, error]) error {
	if token == nil {
		return nil
	}
	return checkItems(ctx, token, items, func(it *client.Item) (key, remedy string) {
		switch {
		case keyformat.IsCounter(it.ContentType):
			return it.Key, "it is the counter of a journal; use a token that may also read it"
		case f.ifAbsent:
			return it.Key, "use another token, or leave out --if-absent"
		case f.comparesVersions() && it.Version != 0:
			return it.Key, "the import must check that the key has not changed since the export; use another token, or add --overwrite"
		}
		return "", ""
	})
}

// readFirst surveys the source of a restore that writes the keys itself, and is checkRights for it. readBackup must call its argument with
// the backup.
func (m move) readFirst(ctx context.Context, readBackup func(func(io.Reader) error) error) error {
	if m.own == nil {
		return nil
	}
	token := cmp.Or(m.token, &api.Token{Read: []string{""}, Write: []string{""}})
	return readBackup(func(backup io.Reader) error {
		return checkItems(ctx, token, m.items(backup), func(it *client.Item) (key, remedy string) {
			m.survey.Add(new(clientrestore.ItemOf(it)))
			key = liverestore.KeyToRead(it.Key, it.Value, cmp.Or(m.into, m.prefix))
			if key == "" && !m.overwrite {
				return it.Key, "use a token that covers all keys"
			}
			return key, "it may be the counter of a journal, which a restore must not change; use a token that may also read it"
		})
	})
}

// limitedToken returns the command's token, or nil if the command may do everything.
func (a *app) limitedToken(ctx context.Context, c *client.Client) (*api.Token, error) {
	if a.TokenPath() == "" && a.Getenv(cli.TokenVariable) == "" {
		return nil, nil
	}
	token, err := c.OwnToken(ctx)
	if token.Admin || errors.Is(err, api.ErrNotReady) { // a cluster without access control can be behind a proxy with TLS
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return &token, nil
}

// checkItems returns an error unless the token may write all items, and read the key that toRead returns for each. That may be "".
func checkItems(
	ctx context.Context, token *api.Token, items iter.Seq2[client.Item, error], toRead func(*client.Item) (key, remedy string),
) error {
	const lacks = "nothing was written: %w: the token %q lacks the permission %q for %.200q: %s"
	for item, err := range items {
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		if !keyformat.HasAnyPrefix(item.Key, token.Write) {
			return fmt.Errorf(lacks, api.ErrForbidden, token.Name, "write", item.Key, "use a token that covers all keys")
		}
		if key, remedy := toRead(&item); key != "" && !keyformat.HasAnyPrefix(key, token.Read) {
			return fmt.Errorf(lacks, api.ErrForbidden, token.Name, "read", key, remedy)
		}
	}
	return nil
}
