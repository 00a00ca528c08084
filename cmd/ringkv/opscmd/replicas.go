package opscmd

import (
	"cmp"
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) replicasCommand() *cobra.Command {
	var noWait bool
	return a.moveCommand(&noWait, &cobra.Command{
		Use:   "replicas [NUMBER]",
		Short: "Show or change the number of replicas",
		Long: `Show the number of replicas of each partition. With NUMBER, 1 to 9, change it
and wait until that is done. Requests continue during the change. With 3
replicas one node can fail, and with 5 two can. "ringkv plan --replicas NUMBER"
shows beforehand what would be copied.

The change is refused in these cases:
  - The cluster has fewer nodes than NUMBER.
  - A node that would hold replicas is down or lacks disk space.
  - Replicas are damaged, or differ from each other.

While replicas move, the number can only be lowered. Use that to revert a change
that has stalled: it works even if disks are full or replicas are damaged. If
the command is interrupted, the change continues; run it again to wait for the
end.`,
		Example: cli.Examples("ringkv replicas", "ringkv replicas 5"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && !cmd.Flags().Changed("timeout") { // its default is meant for a change
				return a.WithTimeout(cmd, cli.DefaultTimeout, a.showReplicas)
			}
			if len(args) == 0 {
				return a.WithClient(cmd, a.showReplicas)
			}
			n, err := parseReplicas(args[0])
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return a.setReplicas(ctx, c, n, noWait) })
		},
	})
}

func parseReplicas(text string) (int, error) {
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 || n > api.MaxReplicas {
		return 0, fmt.Errorf("%q is no number of replicas: want 1 to %d; with 3, one node can fail", text, api.MaxReplicas)
	}
	return n, nil
}

func (a *app) showReplicas(ctx context.Context, c *client.Client) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(a.Stdout, "%s of each partition\n", cli.Counted(cluster.Replication, "replica"))
	if held, _ := countReplicas(&cluster); held != cluster.Partitions*cluster.Replication {
		_, _ = fmt.Fprintf(a.Stderr, "the nodes hold %s now, not %d; see ringkv status\n", cli.Counted(held, "replica"), cluster.Partitions*cluster.Replication)
	}
	return err
}

// countReplicas returns how many replicas the nodes hold, and how many they will hold once all have moved.
func countReplicas(c *api.Cluster) (held, placed int) {
	taking := 0
	for _, n := range c.Nodes {
		held += n.Replicas
		if n.State == api.NodeActive || n.State == api.NodeJoining {
			taking++
		}
	}
	return held, c.Partitions * min(c.Replication, taking)
}

// setReplicas changes the number of replicas. Unless noWait is set, it waits until the change is complete.
func (a *app) setReplicas(ctx context.Context, c *client.Client, n int, noWait bool) error {
	before, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if before.Replication != n {
		a.showPlan(ctx, c, api.PlanRequest{Replicas: n})
	}
	if err := c.SetReplicas(ctx, n); err != nil {
		return err
	}
	number := cli.Counted(n, "replica")
	if held, placed := countReplicas(&before); before.Replication == n && held == placed { // other moves are not waited for
		return a.Printf("the cluster is set to %s already\n", number)
	}
	state := "changing to " + number
	if noWait {
		return a.Printf("the cluster is %s\n", state)
	}
	return a.awaitAllMoves(ctx, &before, state, "has changed to "+number)
}

// awaitAllMoves is awaitMoves for a change of the whole cluster.
func (a *app) awaitAllMoves(ctx context.Context, cluster *api.Cluster, state, message string) error {
	return a.awaitMoves(ctx, cluster, "the cluster", message, func(c *client.Client) (progressOf, error) {
		now, err := replicasProgress(ctx, c)
		now.state = state
		return now, err
	})
}

// replicasProgress tells how far a change of all partitions is.
func replicasProgress(ctx context.Context, c *client.Client) (now progressOf, err error) {
	moves, err := c.Moves(ctx)
	if err != nil {
		return now, err
	}
	now.left = len(moves)
	for i := range moves {
		now.waitsFor = cmp.Or(now.waitsFor, moves[i].WaitsFor)
	}
	cluster, err := c.Cluster(ctx)
	held, placed := countReplicas(&cluster) // these lag behind the moves, and the next command shows them
	now.done = now.left == 0 && held == placed
	return now, err
}
