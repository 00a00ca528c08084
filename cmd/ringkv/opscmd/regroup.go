package opscmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) regroupCommand() *cobra.Command {
	var noWait bool
	return a.moveCommand(&noWait, &cobra.Command{
		Use:   "regroup",
		Short: "Move replicas so that each node has few peers",
		Long: `Move replicas so that each node replicates with few others, and wait until that
is done. Requests continue meanwhile. Afterwards puts and gets cost less, and
fewer pairs of failed nodes stop a partition. Run it after a cluster has grown.

A regroup copies about half of all replicas. "ringkv plan --regroup" shows
beforehand what would be copied and gained. If little would be gained, the
command says so and copies nothing.

The regroup is refused in these cases:
  - A node is down, drained or leaving.
  - A disk lacks room for its new replicas beside the old ones.
  - Replicas are damaged, or are still moving after another change.

If the command is interrupted, the regroup continues; run it again to wait for
the end.`,
		Example: cli.Examples("ringkv plan --regroup", "ringkv regroup"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    a.Run(func(ctx context.Context, c *client.Client, _ []string) error { return a.regroup(ctx, c, noWait) }),
	})
}

// regroup begins a regroup. Unless noWait is set, it waits until no replica moves.
func (a *app) regroup(ctx context.Context, c *client.Client, noWait bool) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	plan, err := c.Regroup(ctx)
	if err != nil {
		return err
	}
	state, message := "regrouping", "is regrouped"
	if plan.After != plan.Before {
		_, _ = fmt.Fprintln(a.Stderr, regroupText(&plan))
	} else {
		// An earlier regroup may be under way, or an attempt of this one whose response was lost.
		if moves, err := c.Moves(ctx); err == nil && len(moves) == 0 {
			return a.Printf("%s\n", regroupText(&plan))
		}
		state, message = "finishing an earlier change", "has finished an earlier change; regrouping again would gain little"
	}
	if noWait {
		return a.Printf("the cluster is %s\n", state)
	}
	return a.awaitAllMoves(ctx, &cluster, state, message)
}

// regroupText says what a regroup copies and gains.
func regroupText(p *api.Plan) string {
	before, after := p.Before, p.After
	if after == before {
		return fmt.Sprintf("little would be gained, so nothing is copied\npeers of a node: %.1f\npairs of nodes that stop a partition: %d of %d",
			before.Peers, before.DangerousPairs, before.Pairs)
	}
	return fmt.Sprintf("%s\npeers of a node: %.1f before, %.1f after\npairs of nodes that stop a partition: %d of %d before, %d of %d after",
		planText(&api.PlanRequest{}, p), before.Peers, after.Peers, before.DangerousPairs, before.Pairs, after.DangerousPairs, after.Pairs)
}
