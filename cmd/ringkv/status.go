package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

func (a *app) statusCommand() *cobra.Command {
	var watch bool
	cmd := a.clientCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the nodes of the cluster",
		Long: `Show the nodes of the cluster, as one node sees them, and below them what is
wrong, the effect on clients, and what to do. Nodes that have left are only
included with --json, which prints the nodes alone.

With --watch, show problems and replicas on their way to another node, every
second until interrupted.`,
		Example: examples("ringkv status", "ringkv status --watch", "ringkv status --node 10.0.0.7:8080 --json"),
		Args:    usageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch && a.asJSON {
				return usageError(cmd, errors.New("--watch prints text: omit --json"))
			}
			return a.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				if watch {
					timeout, _ := timeoutOf(cmd) // withClient has checked it
					return a.watchStatus(cmd.Context(), c, timeout)
				}
				cluster, err := c.Cluster(ctx)
				if err != nil {
					return err
				}
				if err := a.printResult(cluster, "%s", clusterText(&cluster)); err != nil || a.asJSON {
					return err
				}
				return a.printHealth(ctx, c)
			})
		},
	})
	cmd.Flags().BoolVar(&a.asJSON, "json", false, "print JSON")
	cmd.Flags().BoolVar(&watch, "watch", false, "show problems and moving replicas until interrupted")
	return cmd
}

// members returns the nodes that have not left the cluster.
func members(c *api.Cluster) []api.Node {
	return slices.DeleteFunc(slices.Clone(c.Nodes), func(n api.Node) bool { return n.State == api.NodeLeft })
}

func clusterText(c *api.Cluster) string {
	nodes := members(c)
	text := fmt.Sprintf("cluster %s, epoch %d: %d partitions, up to %d replicas of each, %s\n\n",
		c.ClusterID, c.Epoch, c.Partitions, c.Replication, counted(len(nodes), "node"))
	text += table("NAME\tSTATE\tALIVE\tHTTP\tZONE\tWEIGHT\tREPLICAS\tLEADERS\n", nodes, func(n *api.Node) string {
		return fmt.Sprintf("%s\t%s\t%s\t%s\t%s\t%d\t%d\t%d", n.Name, n.State, yesNo(n.Alive), n.HTTP, orDash(n.Zone), n.Weight, n.Replicas, n.Leaders)
	})
	if c.Upgrade != nil {
		text += "\n" + upgradeText(c.Upgrade) + "\n"
	}
	return text
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func orDash(s string) string {
	quoted := strconv.QuoteToGraphic(s)
	return cmp.Or(quoted[1:len(quoted)-1], "-")
}
