package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// Traffic has the usage of this node's clients, for the server of this module.
func (n *Node) Traffic() *traffic.Board { return n.traffic }

// countPage adds a page to the usage of its client.
func countPage(ctx context.Context, page *listing.Page) {
	used := traffic.Keys{Listed: len(page.Items), Pages: 1}
	for i := range page.Items {
		used.Bytes += len(page.Items[i].Key) + len(page.Items[i].Value)
	}
	traffic.Of(ctx).Used(used)
}

// countOps adds the operations of a batch that have ended to the usage of its client.
func countOps(ctx context.Context, ops []keys.BatchOp, ended []int) {
	var used traffic.Keys
	for _, i := range ended {
		op := &ops[i]
		if op.Get {
			used.Read++
		} else {
			used.Written++
			used.Commits++
			used.Stored += len(op.Key) + len(op.Value)
		}
		used.Bytes += len(op.Key) + len(op.Value) + len(op.Item.Value)
	}
	traffic.Of(ctx).Used(used)
}
