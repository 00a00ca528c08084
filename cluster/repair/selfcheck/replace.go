package selfcheck

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/ring"
)

type replaceJob struct {
	p    ring.PartitionID
	from []ring.NodeID // one of them
}

// replaceReplicas replaces replicas of this node, one after the other.
func (c *Checker) replaceReplicas(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case j := <-c.replace:
			if c.mayReplace(j.p) {
				c.replaceReplica(ctx, j)
			}
		}
	}
}

// minReplaceInterval is the time between two replacements of a replica. If it differs again so soon, a copy does not help.
const minReplaceInterval = time.Hour

func (c *Checker) mayReplace(p ring.PartitionID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	at, ok := c.replaced[p]
	if ok && time.Since(at) < minReplaceInterval {
		c.cfg.Logger.Error("a replica differs again soon after it was replaced; it stays as it is", "partition", p, "replaced", at)
		return false
	}
	return true
}

func (c *Checker) replaceReplica(ctx context.Context, j replaceJob) {
	kept, err := c.cfg.Replace(ctx, j.p, j.from)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		c.cfg.Logger.Error("a replica that differs from the others is not replaced", "partition", j.p, "err", err)
		return
	}
	c.cfg.Logger.Warn("a replica that differed from the others was replaced; keep its former state for a bug report",
		"partition", j.p, "former_state", kept)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.replaced[j.p] = time.Now()
	c.count++
}
