package keycmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func (a *app) groupCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "group",
		Short: "List, create, repair and delete consumer groups",
		Long: `List, create, repair and delete consumer groups.

POSITIONS names a group by the folder of its positions, such as points/at/, as
in the call of Consume in Go or Python. Commands that change a group print their
plan, and ask. All can be repeated after an interruption.

"ringkv journal list" shows how far a group is in each journal.`,
		Example: cli.Examples("ringkv group list", "ringkv group skip points/at/ '{7}'"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	return cmd
}
