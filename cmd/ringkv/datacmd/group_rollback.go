package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/rollback"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const rollbackLong = `Return the positions and the effects of a consumer group to those of a backup,
or with --at of a restore point of an archive. The group then handles the later
entries again. --to-start deletes the effects, and replays the group from entry
1. Workers may keep running. Journals are not changed.

The command prints its plan, and asks. It then backs up the present state to a
new file, which needs the permission "backup". To undo the rollback, roll back
to that file. What other clients have written among the effects is undone too.
If the command is interrupted, the workers wait until you run it again.

It refuses if entries after those positions were trimmed or deleted, because
their effects would be lost. --accept-loss passes over them. If they follow an
entry that is left, their journal stops there, until "ringkv group skip".

A group that the cluster lacks is created from the source. After a restore with
--prefix and --into, give the same flags here, and the new name as POSITIONS.
TTLs are shortened as by "ringkv restore".

` + targetHelp

// rollbackFlags are the flags of "group rollback".
type rollbackFlags struct {
	rollback.Request
	move         move
	from         archiveFlags
	backup       cli.OutFile
	toStart, yes bool
}

func (a *app) groupRollbackCommand() *cobra.Command {
	var f rollbackFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "rollback POSITIONS [FILE|TARGET]",
		Short: "Return a group's positions and effects to an earlier point",
		Long:  rollbackLong,
		Example: cli.Examples("ringkv group rollback points/at/ ringkv.backup", "ringkv group rollback points/at/ --to-start",
			"ringkv group rollback points/at/ /mnt/safe/ringkv --at 2030-01-31T14:05:00Z"),
		Args:              cli.UsageArgs(cobra.RangeArgs(1, 2)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			f.Positions = args[0]
			switch {
			case !strings.HasSuffix(f.Positions, "/"):
				return cli.UsageError(cmd, fmt.Errorf(`POSITIONS is %q: it must name a folder, and end with "/"`, f.Positions))
			case f.toStart == (len(args) == 2):
				return cli.UsageError(cmd, errors.New("give one of a backup, an archive with --at, and --to-start"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				if _, err := c.Groups(ctx); err != nil { // before the source is verified, which may take hours
					return err
				}
				if f.toStart {
					return a.rollBack(ctx, c, &f)
				}
				if cmd.Flags().Changed("at") || cmd.Flags().Changed("key-file") || isArchive(args[1]) {
					return a.rollBackToArchive(cmd, c, args[1], &f)
				}
				return a.rollBackToFile(ctx, c, args[1], &f)
			})
		},
	})
	cmd.Flags().BoolVar(&f.toStart, "to-start", false, "delete the effects, and handle all entries again")
	cmd.Flags().StringArrayVar(&f.Effects, "effects", nil, "prefix of effects that the group has not declared; repeatable")
	cmd.Flags().BoolVar(&f.AcceptLoss, "accept-loss", false, "roll back even if entries cannot be handled again")
	cmd.Flags().StringVar(&f.move.prefix, "prefix", "", "use only the source's keys with this prefix")
	cmd.Flags().StringVar(&f.move.into, "into", "", "prefix that replaces --prefix (default: the same)")
	cmd.Flags().BoolVar(&f.move.keepTTL, "keep-ttl", false, "use the TTLs of the source, even for effects that have expired since")
	cmd.Flags().StringVar(&f.backup.Name, "backup", "", "new file for the present state (default: before-rollback-TIME.backup)")
	cmd.Flags().BoolVar(&f.yes, "yes", false, "roll back without a question")
	cli.FileFlags(cmd, "backup")
	f.from.addAt(cmd)
	f.from.addKeyFile(cmd)
	for _, other := range []string{"at", "key-file", "prefix", "into", "keep-ttl"} {
		cmd.MarkFlagsMutuallyExclusive("to-start", other)
	}
	return cmd
}

// rollBackToFile keeps the file open, so that each pass reads the same backup, even if a job replaces it.
func (a *app) rollBackToFile(ctx context.Context, c *client.Client, name string, f *rollbackFlags) error {
	if info, err := os.Stat(name); name == cli.Stream || err == nil && !info.Mode().IsRegular() {
		return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New("a rollback reads its backup again, so it needs a file and no pipe")}
	}
	file, err := os.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	header, _, err := a.checkBackup(file, "verified")
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	f.setSource(string(header.Prefix), func(read func(io.Reader) error) error {
		return read(f.move.age(io.NewSectionReader(file, 0, math.MaxInt64)))
	})
	if err := a.Printf("backup taken %s\n", header.Created.Format(time.RFC3339)); err != nil {
		return err
	}
	return a.rollBack(ctx, c, f)
}

func (a *app) rollBackToArchive(cmd *cobra.Command, c *client.Client, name string, f *rollbackFlags) error {
	ctx := cmd.Context()
	moment, err := a.openMoment(cmd, name, &f.from, a.Stdout)
	if err != nil {
		return err
	}
	if err := a.checkMoment(ctx, moment, a.Stdout); err != nil {
		return err
	}
	f.setSource("", func(read func(io.Reader) error) error { return f.move.checkMerged(ctx, moment, read) })
	return a.rollBack(ctx, c, f)
}

// setSource takes a backup that has only the keys with a prefix.
func (f *rollbackFlags) setSource(prefix string, readBackup func(func(io.Reader) error) error) {
	f.Source = &rollback.Source{Prefix: cmp.Or(f.move.into, f.move.prefix)}
	if rest, narrower := strings.CutPrefix(prefix, f.move.prefix); narrower {
		f.Source.Prefix += rest
	}
	f.Source.Items = func(yield func(client.Item, error) bool) {
		_ = readBackup(func(backup io.Reader) error { // the items include any error of reading
			f.move.items(backup)(yield)
			return nil
		})
	}
}

func (a *app) rollBack(ctx context.Context, c *client.Client, f *rollbackFlags) error {
	plan, err := rollback.Prepare(ctx, c, f.Request)
	if err != nil {
		return err
	}
	f.backup.Name = cmp.Or(f.backup.Name, time.Now().UTC().Format("before-rollback-20060102T150405.000Z.backup"))
	b := &newBackup{prefix: plan.Positions}
	for _, effects := range plan.Effects {
		for !strings.HasPrefix(effects, b.prefix) {
			b.prefix = b.prefix[:len(b.prefix)-1]
		}
	}
	if err := cmp.Or(f.backup.Check(), a.Printf("%s", describeRollback(plan, b.prefix, f.backup.Name))); err != nil {
		return err
	}
	if !f.yes {
		if err := a.Confirm(ctx, "Roll back the group?"); err != nil {
			return err
		}
	}
	if err := f.backup.Write(ctx, func(out io.Writer) error { return a.fetchBackup(ctx, c, b, out, f.backup.Check) }); err != nil {
		return fmt.Errorf("nothing was changed, because no backup was written: %w", err)
	}
	count, err := plan.Run(ctx)
	if errors.As(err, new(*rollback.RefusedError)) {
		return err
	}
	if err != nil {
		return fmt.Errorf("%w\nThe rollback is not complete, and the group's workers may wait for it: run the command again", err)
	}
	again := cli.CountedEntries(count.Again)
	return a.Printf("rolled back %q, with %s to handle; the state before is in %s\n", plan.Positions, again, f.backup.Name)
}

func describeRollback(p *rollback.Plan, backupPrefix, file string) string {
	var text strings.Builder
	line := func(applies bool, format string, args ...any) {
		if applies {
			fmt.Fprintf(&text, "  "+format+"\n", args...)
		}
	}
	line(p.State == "", "creates the group; journals that began and were deleted since the source cannot be counted")
	line(p.State == keyformat.RollingBack, "overrides a rollback that is not complete; only the backup of that one can undo it")
	journals := cli.Counted(p.Count.Journals, "journal")
	line(true, "sets the position in %s of %q, with %s to handle", journals, p.Journals, cli.CountedEntries(p.Count.Again))
	line(len(p.Effects) > 0, "replaces %s below %q by %d", cli.Counted(p.EffectKeys, "key"), p.Effects, p.SourceEffectKeys)
	line(p.Count.Changed > 0, `stops %s as changed, until "ringkv group skip"`, cli.Counted(p.Count.Changed, "journal"))
	line(p.Count.Lost > 0, "loses the effects of %s, which the journals no longer have", cli.CountedEntries(p.Count.Lost))
	line(p.Count.Ahead > 0, `leaves %d of those to "ringkv group skip", because they follow entries that are left`, p.Count.Ahead)
	line(p.Count.Uncounted, "loses the effects of journals that were deleted since, which cannot be counted")
	line(backupPrefix == "", "first backs up the whole cluster to %s", file)
	line(backupPrefix != "", "first backs up %q to %s", backupPrefix, file)
	return fmt.Sprintf("the rollback of %q\n%s", p.Positions, &text)
}
