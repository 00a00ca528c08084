package keycmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) touchCommand() *cobra.Command {
	var (
		ttl    time.Duration
		forget bool
	)
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "touch KEY (--ttl DURATION | --no-ttl)",
		Short: "Change when a key expires",
		Long: `Change or remove the time to live of a key, without changing its value.

Exit code 3 if the key does not exist, 5 if it is unknown whether it was
changed.`,
		Example: cli.Examples("ringkv touch session/7 --ttl 30m", "ringkv touch session/7 --no-ttl"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			switch {
			case forget == cmd.Flags().Changed("ttl"):
				return cli.UsageError(cmd, errors.New("want either --ttl or --no-ttl"))
			case !forget && (ttl < api.MinTTL || ttl > api.MaxTTL):
				return cli.UsageError(cmd, fmt.Errorf("--ttl %v: want 1ms to 87600h", ttl))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				version, err := c.Touch(ctx, args[0], ttl)
				if err != nil {
					return err
				}
				return a.PrintResult(struct {
					cli.KeyField
					Version api.Version `json:"version"`
				}{cli.KeyOf(args[0]), version}, "touched version %d\n", version)
			})
		},
	})
	cmd.Flags().DurationVar(&ttl, "ttl", 0, "time until the key expires, 1ms to 87600h")
	cmd.Flags().BoolVar(&forget, "no-ttl", false, "remove the TTL, so that the key never expires")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}
