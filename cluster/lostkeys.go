package cluster

import (
	"context"

	"github.com/ringkv/ringkv/cluster/repair/lostkeys"
)

// Loss is what a damaged partition has lost on all replicas.
type Loss = lostkeys.Loss

// ErrGiveUpRefused is returned when lost keys cannot be given up now. Nothing was done.
var ErrGiveUpRefused = lostkeys.ErrRefused

// Losses returns what GiveUp would give up in each damaged partition. It reads all of those, and changes nothing. Errors: ErrNotMember,
// ErrUpgradePending, and that of ctx.
func (n *Node) Losses(ctx context.Context) ([]Loss, error) { return n.lost.Preview(ctx) }

// GiveUp gives up the loss with an ID of Losses: its keys become absent on all replicas. The partition serves nothing meanwhile.
// Errors: ErrGiveUpRefused, ErrUnknownOutcome, ErrNotMember, ErrUpgradePending.
func (n *Node) GiveUp(ctx context.Context, id string) (Loss, error) { return n.lost.GiveUp(ctx, id) }
