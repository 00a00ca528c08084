package datacmd

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/cmd/ringkv/cgroup"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const targetHelp = `TARGET is a directory, or a bucket: s3://bucket/path?endpoint=URL&region=R.
A bucket's credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
AWS_SESSION_TOKEN. With &credentials=role they come from this machine's role.`

func (a *app) archiveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "archive",
		Short: "Back up continuously, for point-in-time recovery",
		Long: `An archive consists of full backups and, every few seconds, a file with the keys
that changed. Each file is a restore point: a consistent snapshot of the whole
cluster. "ringkv restore TARGET --at TIME" restores one of them.

` + targetHelp,
		Example: cli.Examples("ringkv archive run /mnt/safe/ringkv", "ringkv archive status /mnt/safe/ringkv", "ringkv restore /mnt/safe/ringkv --at latest"),
		Args:    cli.UsageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SuggestionsMinimumDistance = 2 // changed letters
	cmd.AddCommand(a.archiveRunCommand(), a.archiveStatusCommand(), a.archiveVerifyCommand(), a.archiveExtractCommand(), a.archiveForgetCommand())
	cmd.AddCommand(a.archiveHistoryCommand(), a.archiveChangesCommand())
	return cmd
}

// archiveFlags say how to read an archive.
type archiveFlags struct {
	keyFile, at string
	times       timeForms
}

func (f *archiveFlags) addKeyFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "file with the age identity that encrypts the archive, from age-keygen")
	cli.FileFlags(cmd, "key-file")
}

func (f *archiveFlags) addAt(cmd *cobra.Command) {
	usage := "restore point: the last one up to this time (RFC 3339), latest, or a file's number"
	if f.times >= durations {
		usage += "; or a duration back from now"
	}
	cmd.Flags().StringVar(&f.at, "at", "", usage)
}

// archiveTarget returns the target that an argument names, and the key of --key-file, which may be nil.
//
// It also keeps the rest of the command within the memory of its container. Uploads and merges hold much, and Go would let the heap double.
func (a *app) archiveTarget(cmd *cobra.Command, name string, f *archiveFlags) (t archive.Target, key *archive.Key, err error) {
	cgroup.LimitHeap(cgroup.MemoryLimit(os.DirFS("/")), a.Env)
	if t, err = target.Parse(name, a.Getenv); err != nil {
		return nil, nil, cli.UsageError(cmd, err)
	}
	if !cmd.Flags().Changed("key-file") {
		return t, nil, nil
	}
	if key, err = archive.ReadKey(f.keyFile); err != nil {
		return nil, nil, fmt.Errorf("--key-file: %w", err)
	}
	return t, key, nil
}

func (a *app) archiveRunCommand() *cobra.Command {
	var f archiveFlags
	s := archive.DefaultSettings()
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "run TARGET",
		Short: "Keep an archive up to date",
		Long: `Keep an archive up to date, until Ctrl-C or SIGTERM. Run this command at a
different site than the cluster, and name several nodes. It needs the permission
"backup", from "ringkv token create NAME --backup".

The archiver continues an existing archive, and retries whatever fails. The
cluster's health warns when the archive is more than --max-lag behind.

The exit code is 1 if the archive belongs to another cluster, or if this cluster
has since been restored from a backup. If the archiver detects that the cluster
was rolled back to older data, it closes the archive permanently. In all these
cases, name a new target.

The archiver deletes old files after it has stored a full backup. At its start
it deletes them only if the target is full. The target records --keep, and later
starts without that flag use the recorded value.

` + targetHelp,
		Example: cli.Examples("ringkv archive run /mnt/safe/ringkv --node db1:8080,db2:8080,db3:8080",
			"ringkv archive run 's3://backups/ringkv?region=eu-west-1' --key-file archive.key"),
		Args:              cobra.MatchAll(cli.UsageArgs(cobra.ExactArgs(1)), refuseDataDir),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			s.KeepIsDefault = !cmd.Flags().Changed("keep")
			if !cmd.Flags().Changed("max-lag") {
				s.MaxLag = max(s.MaxLag, 2*s.Interval)
			}
			if err := s.Check(); err != nil {
				return cli.UsageError(cmd, err)
			}
			t, key, err := a.archiveTarget(cmd, args[0], &f)
			if err != nil {
				return err
			}
			a.Endless = true
			a.Timeouts.OnOutage = func(error) {} // the archiver logs its own failures
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return archive.Run(ctx, archive.Config{Settings: s, Cluster: c, Target: t, Key: key, Logger: a.archiveLogger(), Now: time.Now})
			})
		},
	})
	cmd.Flags().DurationVar(&s.Interval, "interval", s.Interval, "time between two restore points")
	cmd.Flags().DurationVar(&s.FullEvery, "full-every", s.FullEvery, "maximum time between two full backups")
	cmd.Flags().DurationVar(&s.Keep, "keep", s.Keep, "minimum retention of restore points; if not given, the value that the target records")
	cmd.Flags().DurationVar(&s.MaxLag, "max-lag", s.MaxLag, "health warns if the last restore point is older; if not given, at least twice --interval")
	cmd.Flags().StringVar(&s.Name, "name", s.Name, "name of the archive in health and metrics")
	f.addKeyFile(cmd)
	return cmd
}

// refuseDataDir refuses a target that has the identity of a node, and no archive that could be continued.
func refuseDataDir(cmd *cobra.Command, args []string) error {
	dir := args[0]
	_, noNode := os.Stat(filepath.Join(dir, "node.json"))
	_, noArchive := os.Stat(filepath.Join(dir, "archive.json"))
	if dir != "" && noNode == nil && noArchive != nil {
		return cli.UsageError(cmd, fmt.Errorf("%s is the data directory of a node: give the archive a directory of its own", dir))
	}
	return nil
}

// archiveLogger returns a logger whose errors have the advice that other commands print.
func (a *app) archiveLogger() *slog.Logger {
	explain := func(_ []string, attr slog.Attr) slog.Attr {
		if err, ok := attr.Value.Any().(error); ok && errors.As(err, new(*client.Error)) {
			attr.Value = slog.StringValue(a.Explain(err, a.Addrs()).Error())
		}
		return attr
	}
	return slog.New(slog.NewTextHandler(a.Stderr, &slog.HandlerOptions{ReplaceAttr: explain}))
}

func (a *app) archiveForgetCommand() *cobra.Command {
	return a.ClientCommand(&cobra.Command{
		Use:   "forget NAME",
		Short: "Clear the warning about an archive that is no longer kept",
		Long: `Make the cluster forget an archive. This clears its warning and its metric. NAME
is the --name of its archiver. If several archives have that name, give the key
that "ringkv status" prints in its advice, such as default@3fa85f64.

Stop the archiver first, or it reports the archive again. The files of the
archive are not changed. This command needs the permission "admin".`,
		Example: cli.Examples("ringkv archive forget default"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			return c.ForgetArchive(ctx, args[0])
		}),
	})
}
