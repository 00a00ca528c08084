package monitor

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/ring"
)

// NodeFigures asks the members of s how they are. One that is down or does not answer in time is missing.
func (m *Monitor) NodeFigures(ctx context.Context, s *meta.State) map[ring.NodeID]*health.Figures {
	out := make(map[ring.NodeID]*health.Figures)
	for _, a := range m.ask(ctx, s, query{Health: true}) {
		if a.report != nil && a.report.Figures != nil {
			out[a.node.ID] = a.report.Figures
		}
	}
	return out
}
