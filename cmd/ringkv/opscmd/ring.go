package opscmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) ringCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "ring [KEY]",
		Short:   "Show the nodes of the partitions, or of one key",
		Example: cli.Examples("ringkv ring", "ringkv ring user/42", "ringkv ring --json"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			if len(args) == 1 {
				return a.locate(ctx, c, args[0])
			}
			return a.ring(ctx, c)
		}),
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

func (a *app) locate(ctx context.Context, c *client.Client, key string) error {
	loc, err := c.Locate(ctx, key)
	if err != nil {
		return err
	}
	return a.PrintResult(loc, "partition %d, leader %s, replicas %s\n", loc.Partition, cmp.Or(loc.Leader, "none"), strings.Join(loc.Replicas, " "))
}

func (a *app) ring(ctx context.Context, c *client.Client) error {
	r, err := c.Ring(ctx)
	if err != nil {
		return err
	}
	runs := cli.Table("PARTITIONS\tLEADER\tREPLICAS\n", runsOf(r.Partitions), func(r *partitionRun) string {
		return fmt.Sprintf("%s\t%s\t%s", span(r.ID, r.last), cmp.Or(r.Leader, "none"), strings.Join(r.Replicas, " "))
	})
	return a.PrintResult(r, "epoch %d, %s by %s\n\n%s", r.Epoch, cli.Counted(len(r.Partitions), "partition"), r.Hash, runs)
}

// partitionRun is a partition, and those after it up to last, which have the same leader and replicas.
type partitionRun struct {
	api.Partition
	last api.PartitionID
}

func runsOf(partitions []api.Partition) (runs []partitionRun) {
	for _, p := range partitions {
		if n := len(runs); n == 0 || p.Leader != runs[n-1].Leader || !slices.Equal(p.Replicas, runs[n-1].Replicas) {
			runs = append(runs, partitionRun{Partition: p})
		}
		runs[len(runs)-1].last = p.ID
	}
	return runs
}

func span(first, last api.PartitionID) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d-%d", first, last)
}
