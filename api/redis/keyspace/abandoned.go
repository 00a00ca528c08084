package keyspace

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// mayBeAbandoned reports whether the writes of t could make a round fail for the others.
func (t *task) mayBeAbandoned() bool {
	conn := traffic.ConnOf(t.ctx)
	return t.mayWrite && conn != nil && conn.MayBeAbandoned()
}

// forAllClients returns the context for the commit of r, which must not begin if the client of any of its writes has left. After that
// refusal the round separates, as after any error that one job may have caused, until that client's task leads a round of its own.
func (r *round) forAllClients(ctx context.Context) context.Context {
	if len(r.followers) == 0 {
		return ctx
	}
	var writers sharedConns
	rest := r.results
	for _, t := range append([]*task{r.first}, r.followers...) {
		own := rest[:min(len(t.jobs), len(rest))]
		rest = rest[len(own):]
		if conn := traffic.ConnOf(t.ctx); conn != nil && slices.ContainsFunc(own, func(r Result) bool { return r.Wrote }) {
			writers = append(writers, conn)
		}
	}
	return traffic.WithConn(ctx, writers)
}

// forPiece returns the context for a piece of a large deletion. One that has deleted keys has begun, and goes on without its client.
func forPiece(ctx context.Context, deleted int64) context.Context {
	if deleted == 0 {
		return ctx
	}
	return traffic.WithConn(ctx, nil)
}

// sharedConns is the connections whose writes share a commit.
type sharedConns []traffic.Conn

func (s sharedConns) IsAbandoned() bool { return slices.ContainsFunc(s, traffic.Conn.IsAbandoned) }
func (s sharedConns) MayBeAbandoned() bool {
	return slices.ContainsFunc(s, traffic.Conn.MayBeAbandoned)
}
