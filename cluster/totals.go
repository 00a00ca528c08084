package cluster

import (
	"context"
	"slices"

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
	if err == nil && !req.Plan.OnlyCounts() {
		used.Scanned = int(table.Scanned)
	}
	if err == nil && !describesIndex(&req) {
		n.noteMisfits(req.Index, table.Misfits)
	}
	traffic.Of(ctx).Used(used)
	return table, n.unlessDropped(ctx, req.Index, err)
}

// describesIndex reports whether a total has all records and all fields of an index, and nothing else. "ringkv index list" asks for that.
// An operator who looks for the cause of the warning about misfits must not renew it.
func describesIndex(req *totaling.Request) bool {
	selects := len(req.Query.Equal) > 0 || req.Query.Start != nil || req.Query.End != nil || len(req.Plan.Where) > 0
	return req.Index != nil && !selects && len(req.Plan.GroupBy) == 0 && slices.Equal(req.Plan.Of, req.Index.Fields)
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
