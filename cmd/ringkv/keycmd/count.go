package keycmd

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) countCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "count [PREFIX]",
		Short: "Count keys",
		Long: `Print the number of keys with a prefix, or of all keys. The count may omit keys
that are written while the command runs.`,
		Example: cli.Examples("ringkv count", "ringkv count user/"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithGivenTimeout(cmd, func(ctx context.Context, c *client.Client) error {
				n, err := c.Count(ctx, strings.Join(args, ""))
				if err != nil {
					return err
				}
				return a.PrintResult(map[string]int{"count": n}, "%d\n", n)
			})
		},
	})
	cmd.Flags().Lookup("timeout").Usage = cli.ListingTimeout
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	a.AcceptPrefix(cmd, true)
	return cmd
}
