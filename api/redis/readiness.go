package redis

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// maxUnready is how long a node may be unready and keep its connections. It outlasts an election, and a balancer's checks.
	maxUnready    = 5 * time.Second
	readyInterval = time.Second
)

// followReadiness ends all connections when the node has been unready for maxUnready. It does so once for each outage. A client that comes
// later may have no better node, and one that is catching up can serve it. So its connection ends only after a failure.
func (p *Port) followReadiness(ctx context.Context) {
	var since time.Time // of the first check in a row that has failed
	for routine.Sleep(ctx, readyInterval) {
		if since.IsZero() {
			since = time.Now()
		}
		switch {
		case p.isReady(ctx):
			since = time.Time{}
			p.unready.Store(false)
		case time.Since(since) >= maxUnready && !p.unready.Swap(true):
			p.unlessStopped(func() { p.endAll(endTime) })
		}
	}
}

func (p *Port) isReady(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, maxUnready)
	defer cancel()
	return p.cfg.Ready(ctx) == nil
}
