// Package clientrestore runs a restore into a live cluster, or an import, through the SDK. It can replace keys, which a node's import
// cannot, and it works with nodes of earlier releases. Package liverestore has the rules.
package clientrestore

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// workers is twice a node's number, because each request has a round trip more.
const workers = 128

// Restore is one restore or import.
type Restore struct {
	// Protects says that the cluster protects journals and groups. Below that feature level, a node may be of an earlier release.
	Protects bool

	rules *liverestore.Restore
}

// New is liverestore.New. It sets the Cluster, Groups, Unreadable and Workers of cfg. write is for the ordinary keys. token is the
// client's, or nil if that may do everything.
func New(ctx context.Context, c *client.Client, token *api.Token, cfg liverestore.Config, write client.ImportOptions) (*Restore, error) {
	readable := []string{""}
	if token != nil {
		readable = token.Read
		cfg.Unreadable = func(key string) bool { return !keyformat.HasAnyPrefix(key, readable) }
	}
	groups, err := c.Groups(ctx)
	protects := err == nil
	for _, g := range groups {
		cfg.Groups = append(cfg.Groups, keyformat.Group{Positions: g.Positions, Journals: g.Journals, Effects: g.Effects})
	}
	if errors.Is(err, client.ErrUpgradePending) || errors.Is(err, api.ErrNoRoute) {
		err = nil
		if !cfg.Import || !cfg.Source.IsPlain() { // no group has declared effects yet, so a plain file can do without the listing
			cfg.Groups, err = findGroups(ctx, c, readable)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("nothing was written: list the consumer groups: %w", err)
	}
	cfg.Cluster, cfg.Workers = &cluster{c: c, write: write, protects: protects}, workers
	rules, err := liverestore.New(ctx, cfg)
	return &Restore{Protects: protects, rules: rules}, err
}

// findGroups lists all keys with the prefixes, for a cluster that has no list of its groups yet.
func findGroups(ctx context.Context, c *client.Client, prefixes []string) (groups []keyformat.Group, _ error) {
	for _, prefix := range prefixes {
		for it, err := range c.List(ctx, client.ListOptions{Prefix: prefix, KeysOnly: true}) {
			if err == nil && !keyformat.IsDefinitionKey([]byte(it.Key)) {
				continue
			}
			var definition liverestore.Item
			if err == nil {
				definition, err = (&cluster{c: c}).Get(ctx, it.Key)
			}
			if err != nil {
				return nil, err
			}
			if g, ok := liverestore.GroupOf(&definition); ok {
				groups = append(groups, g)
			}
		}
	}
	return groups, nil
}

// Run is liverestore.Restore.Run. The result has no count of bytes.
func (r *Restore) Run(ctx context.Context, items iter.Seq2[client.Item, error]) (liverestore.Result, error) {
	res, err := r.rules.Run(ctx, func(yield func(liverestore.Item, error) bool) {
		for it, err := range items {
			if !yield(ItemOf(&it), err) {
				return
			}
		}
	})
	if errors.Is(err, liverestore.ErrTempFile) {
		err = fmt.Errorf("%w; set TMPDIR to a directory with enough space", err)
	}
	res.Bytes = 0
	return res, err
}

// ItemOf converts an item of the SDK.
func ItemOf(it *client.Item) liverestore.Item {
	return liverestore.Item{
		Key: it.Key, Value: it.Value, ContentType: keyformat.JoinMediaType(it.ContentType, it.ContentEncoding),
		TTL: min(it.TTL, api.MaxTTL), Version: uint64(it.Version),
	}
}
