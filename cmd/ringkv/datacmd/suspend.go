package datacmd

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const suspendLong = `Make the cluster refuse all requests for keys and locks, for example because a
standby has taken over in a failover. The suspension outlasts restarts. Watches
end, and archiving goes on. The command prints the ID of the suspension, which
is the same if the cluster was suspended already.

--undo ends the suspension. This cluster cannot know of a failover, after which
both clusters would take writes, so the command asks. Without a terminal it
changes nothing, unless --yes is given.

After a switchover, --undo is refused. If all nodes of the cluster that has taken
over are stopped for good, add --force. That cluster's new writes are then lost.
Only partition 0 knows of a switchover, so --undo also needs --force while that
partition has no leader.`

func (a *app) suspendCommand() *cobra.Command {
	var undo, yes, force bool
	cmd := a.StreamCommand(&cobra.Command{
		Use:     "suspend",
		Short:   "Stop serving clients, or serve them again",
		Long:    suspendLong,
		Example: cli.Examples("ringkv suspend", "ringkv suspend --undo"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if yes && !undo {
				return cli.UsageError(cmd, errYesWithoutUndo)
			}
			if force && !undo {
				return cli.UsageError(cmd, errors.New("--force is only for --undo: leave it out"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if undo {
					return a.undoSuspension(ctx, c, yes, force)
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
	cmd.Flags().BoolVar(&yes, "yes", false, "with --undo: confirm that no standby has taken over in a failover")
	cmd.Flags().BoolVar(&force, "force", false, "with --undo: resume without a question, even after a switchover")
	return cmd
}
