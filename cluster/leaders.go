package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/internal/balancer"
	"github.com/ringkv/ringkv/cluster/internal/leaders"
	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/worker"
	"github.com/ringkv/ringkv/ring"
)

// newBalancer returns the part of the node that moves leaders away from sick and busy nodes. Its callbacks run only after Start has
// put the other parts together.
func (n *Node) newBalancer() *balancer.Balancer {
	return balancer.New(balancer.Config{
		Self: n.self, Now: n.executor.Now, Router: n.router, Peers: n.peers, Alive: n.members.alive, LowDisk: n.disk.lowDiskNodes,
		Load: func(ctx context.Context, s *meta.State) ([]float64, []ring.NodeID) { return n.monitor.Load(ctx, s) },
		Advise: func(a leaders.Advice) {
			n.executor.AskLast(a.Sick)
			n.executor.Do(func(w *worker.Worker) { w.Advise(a.Sick, a.Moved) })
		},
		Logger: n.logger,
	})
}

// answerInline answers the requests of other nodes that must wait for nothing.
func (n *Node) answerInline(from ring.NodeID, method uint8, body []byte) (resp []byte, ok bool) {
	if router.Number(method) == router.NumberProbe {
		return n.balancer.Answer(), true
	}
	return n.executor.AnswerReadIndex(from, method, body)
}
