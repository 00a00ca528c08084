package listing

import (
	"context"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
)

// What older builds need as nodes that answer.

// sendScan sends a scan to another node. Builds from level 1 on may or may not know sizes, so it asks again without them if need be.
func (r *Lister) sendScan(ctx context.Context, to ring.NodeID, req *scanRequest) ([]byte, error) {
	if req.order != nil {
		return r.sendOrdered(ctx, to, req)
	}
	req.sizes = req.KeysOnly
	return r.cfg.Router.Send(ctx, to, router.NumberScan, req.append(nil))
}
