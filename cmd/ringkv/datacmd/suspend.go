package datacmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const suspendLong = `Make the cluster refuse all requests for keys and locks, so that a standby can
take over without losing a write. The suspension outlasts restarts. Watches end,
and archiving goes on.

First check the standby with "ringkv standby promote --planned next --dry-run",
because no site serves clients until the promotion succeeds.

The command prints the ID of the suspension. Pass it to "ringkv standby promote
--planned". If the cluster is suspended already, it prints the same ID again.

--undo ends the suspension. Never do that once the standby is promoted: both
clusters would take writes. This cluster cannot know of a promotion, so the
command asks. Without a terminal it changes nothing, unless --yes is given.`

func (a *app) suspendCommand() *cobra.Command {
	var undo, yes bool
	cmd := a.StreamCommand(&cobra.Command{
		Use:     "suspend",
		Short:   "Stop serving clients, for a switchover to a standby",
		Long:    suspendLong,
		Example: cli.Examples("ringkv suspend", "ringkv suspend --undo"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if yes && !undo {
				return cli.UsageError(cmd, errYesWithoutUndo)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if undo {
					return a.undoSuspension(ctx, c, yes)
				}
				s, err := c.Suspend(ctx)
				if err != nil {
					return err
				}
				_, err = fmt.Fprintln(a.Stdout, s.ID)
				return err
			})
		},
	})
	cmd.Flags().BoolVar(&undo, "undo", false, "end the suspension, and serve clients again")
	cmd.Flags().BoolVar(&yes, "yes", false, "with --undo: confirm that no standby has been promoted")
	return cmd
}
