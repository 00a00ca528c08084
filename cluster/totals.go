package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/requests/totaling"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/totals"
)

// Total computes a total as of one point in time, for the server of this module. Errors: those of totaling.Totaler.Total, and
// fieldindex.ErrNotFound if the index was dropped.
func (n *Node) Total(ctx context.Context, req totaling.Request) (*totals.Table, error) {
	table, err := n.totals.Total(ctx, req)
	used := traffic.Keys{Pages: 1}
	if err == nil {
		n.noteMisfits(req.Index, table.Misfits)
		if !req.Plan.OnlyCounts() {
			used.Scanned = int(table.Scanned)
		}
	}
	traffic.Of(ctx).Used(used)
	return table, n.unlessDropped(ctx, req.Index, err)
}

// noteMisfits tells health that a request has met misfits that might match, if it has. x is nil unless the request used an index.
func (n *Node) noteMisfits(x *fieldindex.Index, m fieldindex.Misfits) {
	switch {
	case m.Count == 0:
	case x == nil:
		n.traffic.MetMisfits("")
	default:
		n.traffic.MetMisfits(x.Name)
	}
}
