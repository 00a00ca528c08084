package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

var errSalvageLacksData = errors.New(`the backup was written and can be restored, but it lacks data: see "What may be missing" above. ` +
	`A consumer group then needs "ringkv group rollback"`)

func (a *app) salvageCommand() *cobra.Command {
	var temp string
	var file cli.OutFile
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

The exit code is 4 if the backup was written, but the command has found a loss.
With exit code 0, the last writes may still be missing, if only the lost nodes
had them.

If anything is missing, the positions and effects of a consumer group may not
match. Before you start its workers, return it to an older backup with
"ringkv group rollback".

The command refuses an existing output file, unless you add --overwrite.
Nothing is written to the directories. The command works on a copy, which needs
as much free space as the data.`,
		Example:           cli.Examples("ringkv salvage /var/lib/ringkv -o salvaged.backup", "ringkv salvage -o salvaged.backup /mnt/n1/ringkv /mnt/n2/ringkv"),
		Args:              cli.UsageArgs(cobra.MinimumNArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, dirs []string) error {
			if a.isToStdout(&file) && output.IsTerminal(a.Stdout) {
				return cli.UsageError(cmd, errors.New("a backup is not for a terminal: name a file with --output"))
			}
			containsFile := func(dir string) bool { return cli.IsInside(file.Name, dir) }
			if i := slices.IndexFunc(dirs, containsFile); i >= 0 && !a.isToStdout(&file) {
				return cli.UsageError(cmd, fmt.Errorf("%s is inside a data directory: name a file outside %s", file.Name, dirs[i]))
			}
			return a.salvageTo(cmd.Context(), dirs, temp, &file)
		},
	}
	cmd.Flags().StringVarP(&file.Name, "output", "o", "", "file to write (default: standard output)")
	file.AddOverwrite(cmd)
	tempFlag(cmd, &temp)
	cli.FileFlags(cmd, "output")
	return cmd
}

func (a *app) isToStdout(file *cli.OutFile) bool { return file.Name == "" || a.IsStdout(file.Name) }

// salvageTo writes the backup. It reports a loss only afterwards, because the backup has all that is left.
func (a *app) salvageTo(ctx context.Context, dirs []string, temp string, file *cli.OutFile) error {
	foundLoss := false
	write := func(w io.Writer) (err error) {
		foundLoss, err = a.salvage(ctx, dirs, temp, w)
		return err
	}
	if a.isToStdout(file) {
		if err := write(a.Stdout); err != nil {
			return err
		}
	} else if err := file.Write(ctx, write); err != nil {
		return fmt.Errorf("no backup was written: %w", err)
	}
	if foundLoss {
		return &cli.CodedError{Code: cli.ExitCondition, Err: errSalvageLacksData}
	}
	return nil
}

func tempFlag(cmd *cobra.Command, temp *string) {
	cmd.Flags().StringVar(temp, "temp-dir", "", "where to copy the directories to (default: TMPDIR, or /tmp)")
	cli.FileFlags(cmd, "temp-dir")
}
