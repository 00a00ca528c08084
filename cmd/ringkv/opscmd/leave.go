package opscmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
)

// movesInterval is how often drain, remove, replicas and regroup ask how many partitions are left to move.
const movesInterval = 500 * time.Millisecond

// stalledRounds is after how many of these questions without any progress they say what the node waits for.
const stalledRounds = 10

// moveCommand adds the flags of drain, remove, replicas and regroup.
func (a *app) moveCommand(noWait *bool, cmd *cobra.Command) *cobra.Command {
	a.StreamCommand(cmd).Flags().Duration("timeout", 24*time.Hour, "how long to wait; the operation continues afterwards")
	cmd.Flags().BoolVar(noWait, "no-wait", false, "do not wait; see ringkv status for the progress")
	return cmd
}

func (a *app) drainCommand() *cobra.Command {
	var noWait, undo bool
	cmd := a.moveCommand(&noWait, &cobra.Command{
		Use:   "drain NODE",
		Short: "Move all data of a node to the other nodes",
		Long: `Move all replicas of a node to the other nodes, and wait until that is done.
NODE is a name shown by "ringkv status". The node stays a member and responds to
requests. It holds no data, so you can stop it, for example to replace its disk.
To move replicas back to it, use --undo.

In a cluster of three nodes, start a fourth node first. Otherwise only two
replicas of each partition remain, and both nodes must run. The command is
refused if too few other nodes run to take the replicas.`,
		Example: cli.Examples("ringkv drain n2", "ringkv drain n2 --undo"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			change := nodeCommand{c.DrainNode, func(n api.Node, left int) bool { return left == 0 && n.Replicas == 0 }, "is drained", &api.PlanRequest{Drain: args}}
			if undo {
				change = nodeCommand{c.RefillNode, func(n api.Node, _ int) bool { return n.State == api.NodeActive }, "has its replicas again", nil}
			}
			return a.runNodeCommand(ctx, c, args[0], change, noWait)
		}),
	})
	cmd.Flags().BoolVar(&undo, "undo", false, "move replicas to the node again")
	return cmd
}

func (a *app) removeCommand() *cobra.Command {
	var noWait bool
	return a.moveCommand(&noWait, &cobra.Command{
		Use:   "remove NODE",
		Short: "Remove a node from the cluster",
		Long: `Remove a node from the cluster permanently, and wait until that is done. NODE is
a name shown by "ringkv status". First its replicas move to the other nodes;
then its process exits. A dead node can be removed too. No data is lost, and
requests continue. Until the node has left, you can cancel this with "ringkv
drain NODE --undo".

In a cluster of three nodes, start a fourth node first. Otherwise only two
replicas of each partition remain, and both nodes must run. The command is
refused if the node runs, and too few others run to take its replicas.`,
		Example: cli.Examples("ringkv remove n4"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			change := nodeCommand{c.RemoveNode, func(n api.Node, _ int) bool { return n.State == api.NodeLeft }, "has left the cluster", &api.PlanRequest{Remove: args}}
			return a.runNodeCommand(ctx, c, args[0], change, noWait)
		}),
	})
}

// nodeCommand is a change of a node's membership.
type nodeCommand struct {
	send func(ctx context.Context, id string) (api.Node, error)
	// done reports whether the change is complete: n is the node now, and left is how many partitions still have to move.
	done    func(n api.Node, left int) bool
	message string           // printed after the node's name when the change is complete
	plan    *api.PlanRequest // nil: the change is not announced
}

// runNodeCommand sends cmd for the node called name. Unless noWait is set, it waits until the change is complete.
func (a *app) runNodeCommand(ctx context.Context, c *client.Client, name string, cmd nodeCommand, noWait bool) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(cluster.Nodes, func(n api.Node) bool { return n.Name == name && n.State != api.NodeLeft })
	if i < 0 {
		return fmt.Errorf("%w: %s; ringkv status shows the nodes", api.ErrNodeNotFound, name)
	}
	if cmd.plan != nil {
		a.showPlan(ctx, c, *cmd.plan)
	}
	node, err := cmd.send(ctx, cluster.Nodes[i].ID)
	if err != nil {
		return err
	}
	if noWait {
		return a.Printf("%s is %s\n", name, node.State)
	}
	return a.awaitMoves(ctx, &cluster, name, cmd.message, func(c *client.Client) (progressOf, error) {
		now, err := updateNode(ctx, c, &node)
		now.state, now.done = string(node.State), cmd.done(node, now.left)
		return now, err
	})
}

// awaitMoves waits until a change of the subject is complete, and shows the progress that poll returns. Then it prints the subject and
// the message.
func (a *app) awaitMoves(
	ctx context.Context, cluster *api.Cluster, subject, message string, poll func(*client.Client) (progressOf, error),
) error {
	c, err := a.clientForAll(ctx, cluster)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	show := output.Progress(a.Stderr)
	defer show("")
	var last progressOf
	for rounds := 0; ; rounds++ {
		now, err := poll(c)
		if now != last {
			rounds, last = 0, now
		}
		switch {
		case errors.Is(ctx.Err(), context.Canceled):
			return fmt.Errorf("%s: stopped waiting; the operation continues: %w", subject, context.Cause(ctx))
		case ctx.Err() != nil:
			return fmt.Errorf("%s: timed out; the operation continues: %w", subject, context.Cause(ctx))
		case err != nil: // for example during an election
			show(fmt.Sprintf("%s: %v", subject, err))
		case now.done:
			show("")
			return a.Printf("%s %s\n", subject, message)
		default:
			show(fmt.Sprintf("%s is %s: %s to move", subject, now.state, cli.Counted(now.left, "partition")))
		}
		if rounds == stalledRounds && now.waitsFor != "" {
			show("")
			_, _ = fmt.Fprintf(a.Stderr, "%s is still %s: %s to move, waiting for %s\n", subject, now.state, cli.Counted(now.left, "partition"), output.Escape(now.waitsFor))
		}
		routine.Sleep(ctx, movesInterval)
	}
}

// clientForAll returns a client that uses the given nodes and, if those have left, the rest of the cluster. It stays at that cluster:
// another one in --node has nothing to wait for, so the command would report success.
func (a *app) clientForAll(ctx context.Context, cluster *api.Cluster) (*client.Client, error) {
	addrs := slices.Clone(a.Addrs())
	for _, n := range cluster.Nodes {
		if n.Alive && !slices.Contains(addrs, n.HTTP) {
			addrs = append(addrs, n.HTTP)
		}
	}
	c, err := a.NewClient(client.Config{
		Nodes: addrs, Direct: true, SameCluster: true, MaxAttempts: len(addrs) + cli.Attempts, OnOutage: a.WarnOfOutage(addrs),
	})
	if err != nil {
		return nil, err
	}
	found, err := c.Cluster(ctx) // the first response chooses the client's cluster
	if err == nil && found.ClusterID != cluster.ClusterID {
		err = fmt.Errorf("cluster %q has responded in place of %q, so check --node", found.ClusterID, cluster.ClusterID)
	}
	if err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("stopped waiting; the operation continues: %w", err)
	}
	return c, nil
}

// progressOf is how far a change is.
type progressOf struct {
	state    string // of what changes, such as "draining"
	done     bool
	left     int    // partitions that still have to move
	waitsFor string // why one of them does not move; "" if they all do
}

// updateNode updates n, and tells how far its change is.
func updateNode(ctx context.Context, c *client.Client, n *api.Node) (now progressOf, err error) {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return now, err
	}
	if i := slices.IndexFunc(cluster.Nodes, func(m api.Node) bool { return m.ID == n.ID }); i >= 0 {
		*n = cluster.Nodes[i]
	}
	moves, err := c.Moves(ctx)
	for i := range moves {
		if m := &moves[i]; slices.Contains(m.From, n.Name) != slices.Contains(m.To, n.Name) {
			now.left++
			now.waitsFor = cmp.Or(now.waitsFor, m.WaitsFor)
		}
	}
	return now, err
}
