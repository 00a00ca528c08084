package opscmd

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) tokenLimitCommand() *cobra.Command {
	var limit maxWork
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "limit ID --max-work N",
		Short: "Limit the work of an access token",
		Long: `Set the units of work a second that each node allows an access token. A unit is
about 30 microseconds of CPU time, summed over all nodes. Requests over the
limit wait, and are refused if they would wait too long. The change takes
effect within 5 s, also on open connections. ringkv top shows the work of each
client, and ringkv token list shows the ids.`,
		Example: cli.Examples("ringkv token limit 3f1c9a6b2d7e8054 --max-work 3000", "ringkv token limit 3f1c9a6b2d7e8054 --max-work 0"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("max-work") {
				return cli.UsageError(cmd, errors.New("the limit is missing: add --max-work N, or --max-work 0 to remove the limit"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return c.LimitToken(ctx, args[0], int64(limit)) })
		},
	})
	cmd.Flags().Var(&limit, "max-work", "units of work a second that each node allows the token; 0 removes the limit")
	return cmd
}

// maxWork is the value of the flag --max-work. It is decimal: pflag's own integers would read 010 as eight.
type maxWork int64

func (w *maxWork) String() string { return strconv.FormatInt(int64(*w), 10) }
func (*maxWork) Type() string     { return "int" }

func (w *maxWork) Set(text string) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 || n > api.MaxTokenWork {
		return fmt.Errorf("want a whole number from 1 to %d, or 0 for no limit", api.MaxTokenWork)
	}
	*w = maxWork(n)
	return nil
}

func limitText(limit int64) string {
	if limit == 0 {
		return "-"
	}
	return strconv.FormatInt(limit, 10)
}
