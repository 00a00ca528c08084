package datacmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) checkCommand() *cobra.Command {
	var temp string
	cmd := &cobra.Command{
		Use:   "check DIR",
		Short: "Verify the data directory of a stopped node",
		Long: `Verify the data directory of a stopped node. The command checks the checksums of
the tables and the raft log. It also checks that all records decode and are
consistent with each other. The exit code is 1 if anything is damaged, and the
output says what to do.

Nothing is written to the directory. The command works on a copy, which needs as
much free space as the data. Running nodes verify their data every day.`,
		Example:           cli.Examples("ringkv check /var/lib/ringkv"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE:              func(cmd *cobra.Command, args []string) error { return a.check(cmd.Context(), args[0], temp) },
	}
	tempFlag(cmd, &temp)
	return cmd
}
