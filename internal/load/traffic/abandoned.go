package traffic

import (
	"context"
	"errors"
)

// ErrAbandoned is returned in place of a write whose client has left. Nothing was done.
var ErrAbandoned = errors.New("the client closed its connection before this node could begin the write: " +
	"keep the connection open until the answer arrives")

// Conn is the connection on which a request has arrived. A client that gives a request up may write newer data through another node, which
// the request would destroy. So the code that hands a write to a leader asks the Conn first, after all its waits.
type Conn interface {
	// IsAbandoned reports whether the client has given the request up. It may wait for a round trip to the client.
	IsAbandoned() bool
	// MayBeAbandoned never waits. It is true whenever IsAbandoned would be true, or would wait.
	MayBeAbandoned() bool
}

type connKey struct{}

// ConnOf returns the connection of the request of ctx, nil if it has none.
func ConnOf(ctx context.Context) Conn {
	c, _ := ctx.Value(connKey{}).(Conn)
	return c
}

// WithConn returns a context whose writes depend on c. With nil they depend on no client, which is for the steps that complete or undo
// a write that has begun.
func WithConn(ctx context.Context, c Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// IsAbandoned is Conn.IsAbandoned for the request of ctx. It is false without a connection.
func IsAbandoned(ctx context.Context) bool {
	c := ConnOf(ctx)
	return c != nil && c.IsAbandoned()
}
