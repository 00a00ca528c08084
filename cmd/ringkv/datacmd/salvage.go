package datacmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

func (a *app) salvageCommand() *cobra.Command {
	var out, temp string
	cmd := &cobra.Command{
		Use:   "salvage DIR...",
		Short: "Make a backup from the data directories of stopped nodes",
		Long: `Make a backup from the data directories of stopped nodes. Use this when so many
nodes are permanently lost that partitions have no majority of their replicas.
If the missing nodes can be started again, do that instead: then nothing is
lost.

Give the directories of all remaining nodes. The command uses the newest replica
of each partition. If that replica is damaged, the other replicas and the raft
log fill its gaps. Standard error says what may be missing or outdated. Restore
the file into a new cluster with "ringkv restore".

Nothing is written to the directories. The command works on a copy, which needs
as much free space as the data.`,
		Example:           cli.Examples("ringkv salvage /var/lib/ringkv > ringkv.backup", "ringkv salvage -o ringkv.backup /mnt/n1/ringkv /mnt/n2/ringkv"),
		Args:              cli.UsageArgs(cobra.MinimumNArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, dirs []string) error {
			toStdout := out == "" || a.IsStdout(out)
			if toStdout && output.IsTerminal(a.Stdout) {
				return cli.UsageError(cmd, errors.New("a backup is not for a terminal: name a file with --output"))
			}
			write := func(w io.Writer) error { return a.salvage(cmd.Context(), dirs, temp, w) }
			if toStdout {
				return write(a.Stdout)
			}
			if err := cli.ToFile(cmd.Context(), out, write); err != nil {
				return fmt.Errorf("no backup was written: %w", err)
			}
			return nil
		},
	}
	cmd.Flags().StringVarP(&out, "output", "o", "", "file to write (default: standard output)")
	tempFlag(cmd, &temp)
	cli.FileFlags(cmd, "output")
	return cmd
}

func tempFlag(cmd *cobra.Command, temp *string) {
	cmd.Flags().StringVar(temp, "temp-dir", "", "where to copy the directories to (default: TMPDIR, or /tmp)")
	cli.FileFlags(cmd, "temp-dir")
}
