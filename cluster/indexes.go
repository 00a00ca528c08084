package cluster

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/cluster/requests/indexes"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// Indexes has the definitions of the field indexes, for the server of this module.
func (n *Node) Indexes() *indexes.Registry { return n.indexes }

// Query is List in the order of a field index, for the server of this module. Start, End and Next are positions in x. Further errors:
// fieldindex.ErrBuilding, *fieldindex.BlockedError, and fieldindex.ErrNotFound if x was dropped.
func (n *Node) Query(ctx context.Context, x *fieldindex.Index, l listing.List) (listing.Page, error) {
	page, err := n.queries.Page(ctx, x, l)
	countPage(ctx, &page)
	n.noteMisfits(x, page.Misfits)
	return page, n.unlessDropped(ctx, x, err)
}

// unlessDropped returns the error of a request that has used an index. The leaders may have heard of its drop before this node.
func (n *Node) unlessDropped(ctx context.Context, x *fieldindex.Index, err error) error {
	if errors.Is(err, fieldindex.ErrBuilding) && n.indexes.WasDropped(ctx, x) {
		return fieldindex.ErrNotFound
	}
	return err
}
