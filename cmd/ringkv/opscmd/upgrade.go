package opscmd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) upgradeCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "upgrade",
		Short: "Show or control the feature level of the cluster",
		Long: `Show the build of each node, and the feature level of the cluster.

To upgrade a cluster, upgrade one node at a time: stop it, start the new build,
and wait until /readyz responds with 200.

One hour after the last node has started the new build, the feature level rises
and the new features become available. This is irreversible: the old build does
not start afterwards. Until then, you can roll back to the old build. "ringkv
upgrade hold" keeps that option open.`,
		Example: cli.Examples("ringkv upgrade", "ringkv upgrade hold", "ringkv upgrade finish"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    a.Run(a.printUpgrade),
	})
	cmd.AddCommand(a.holdCommand(), a.finishCommand())
	return cmd
}

func (a *app) holdCommand() *cobra.Command {
	var undo bool
	cmd := a.ClientCommand(&cobra.Command{
		Use:     "hold",
		Short:   "Prevent the feature level from rising",
		Long:    "Prevent the feature level from rising, so that you can roll back to the old build at any time. --undo lifts the hold.",
		Example: cli.Examples("ringkv upgrade hold", "ringkv upgrade hold --undo"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: a.Run(func(ctx context.Context, c *client.Client, _ []string) error {
			return c.HoldUpgrade(ctx, !undo)
		}),
	})
	cmd.Flags().BoolVar(&undo, "undo", false, "let the feature level rise again")
	return cmd
}

func (a *app) finishCommand() *cobra.Command {
	return a.ClientCommand(&cobra.Command{
		Use:     "finish",
		Short:   "Raise the feature level now",
		Long:    "Raise the feature level now, without waiting for an hour. Afterwards you cannot roll back to an older build.",
		Example: cli.Examples("ringkv upgrade finish"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: a.Run(func(ctx context.Context, c *client.Client, _ []string) error {
			return c.FinishUpgrade(ctx)
		}),
	})
}

func (a *app) printUpgrade(ctx context.Context, c *client.Client, _ []string) error {
	cluster, err := c.Cluster(ctx)
	if err != nil {
		return err
	}
	if cluster.Upgrade == nil {
		return errors.New("the node's answer lacks the feature level")
	}
	builds := cli.Table("NAME\tBUILD\n", members(&cluster), func(n *api.Node) string { return n.Name + "\t" + orDash(n.Build) })
	return a.Printf("%s\n%s\n", builds, upgradeText(cluster.Upgrade))
}

// upgradeText describes the feature level of the cluster and when it rises.
func upgradeText(u *api.Upgrade) string {
	text := fmt.Sprintf("feature level %d", u.Level)
	switch {
	case u.Held:
		text += ", held: ringkv upgrade hold --undo lets it rise"
	case u.Next != 0:
		text += fmt.Sprintf(", rises to %d in %s", u.Next, (time.Duration(u.RisesIn) * time.Millisecond).Round(time.Second))
	case len(u.WaitsFor) > 0:
		text += ", stays there until these nodes run a newer build: " + strings.Join(u.WaitsFor, ", ")
	}
	return text
}
