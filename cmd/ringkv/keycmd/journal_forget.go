package keycmd

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) journalForgetCommand() *cobra.Command {
	var positions string
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "forget --positions FOLDER",
		Short: "Clear the warnings about a consumer group that is gone",
		Long: `Make the cluster forget a monitored consumer group. This clears its warnings and
its metrics. Stop its workers first, or they report the group again. No key is
deleted, so the group keeps its positions.

The token needs the permission to write the positions.`,
		Example: cli.Examples("ringkv journal forget --positions points/at/"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if positions == "" {
				return cli.UsageError(cmd, errors.New("name the group with --positions"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return c.ForgetGroup(ctx, positions) })
		},
	})
	cmd.Flags().Var(singleFlag(&positions, "FOLDER"), "positions", positionsUsage)
	return cmd
}
