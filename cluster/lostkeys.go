package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/repair/lostkeys"
)

// Losses returns what GiveUp would give up in each damaged partition. It reads all of those, and changes nothing. Errors: ErrNotMember,
// and that of ctx.
func (n *Node) Losses(ctx context.Context) ([]lostkeys.Loss, error) { return n.lost.Preview(ctx) }

// GiveUp gives up the loss with an ID of Losses: its keys become absent on all replicas. The partition serves nothing meanwhile.
// Errors: lostkeys.ErrRefused, ErrUnknownOutcome, ErrNotMember.
func (n *Node) GiveUp(ctx context.Context, id string) (lostkeys.Loss, error) {
	return n.lost.GiveUp(ctx, id)
}
