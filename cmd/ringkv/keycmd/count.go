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
		Long: `Print the number of keys with a prefix, or of all keys. The nodes count them at
one point in time. To count by fields, use "ringkv totals".

Below feature level 18, or if the nodes need more than a minute, the command
lists the keys instead. It may then omit keys that are written while it runs.`,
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
	cmd.Flags().Lookup("timeout").Usage = "time limit; the count has none unless this flag is given"
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	a.AcceptPrefix(cmd, true)
	return cmd
}
