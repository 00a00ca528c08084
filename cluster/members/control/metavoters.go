package control

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/meta"
)

// spreadMetaVoters corrects voters of the metadata group that a build up to 0.2.0 has chosen.
func (c *Controller) spreadMetaVoters(ctx context.Context, s *meta.State) {
	if _, err := s.SpreadMetaVoters(); err == nil {
		c.Logger.Info("spreading the voters of the metadata group over the zones")
		c.change(ctx, "spread metadata voters", (*meta.State).SpreadMetaVoters)
	}
}
