package main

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
	"github.com/ringkv/ringkv/internal/app/archive"
	"github.com/ringkv/ringkv/internal/app/archive/target"
)

const targetHelp = `TARGET is a directory, or a bucket: s3://bucket/path?endpoint=URL&region=R.
A bucket's credentials come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and
AWS_SESSION_TOKEN. With &credentials=role they come from this machine's role.`

func (a *app) archiveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "archive",
		Short: "Back up continuously, to restore any moment",
		Long: `An archive is full backups plus, every few seconds, the keys that changed.
"ringkv restore TARGET --at TIME" restores any of its moments. Each has whole
transactions.

` + targetHelp,
		Example: examples("ringkv archive run /mnt/safe/ringkv", "ringkv archive status /mnt/safe/ringkv", "ringkv restore /mnt/safe/ringkv --at latest"),
		Args:    usageArgs(cobra.NoArgs),
		RunE:    func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.SuggestionsMinimumDistance = 2 // changed letters
	cmd.AddCommand(a.archiveRunCommand(), a.archiveStatusCommand(), a.archiveVerifyCommand(), a.archiveExtractCommand(), a.archiveForgetCommand())
	return cmd
}

// archiveFlags say how to read an archive.
type archiveFlags struct{ keyFile, at string }

func (f *archiveFlags) addKeyFile(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.keyFile, "key-file", "", "file with the age identity that encrypts the archive, from age-keygen")
	fileFlags(cmd, "key-file")
}

func (f *archiveFlags) addAt(cmd *cobra.Command) {
	cmd.Flags().StringVar(&f.at, "at", "", "the archive's last moment up to this time (RFC 3339), or latest, or a file's number")
}

// archiveTarget returns the target that an argument names, and the key of --key-file, which may be nil.
func (a *app) archiveTarget(cmd *cobra.Command, name string, f *archiveFlags) (t archive.Target, key *archive.Key, err error) {
	if t, err = target.Parse(name, a.getenv); err != nil {
		return nil, nil, usageError(cmd, err)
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
	cmd := a.streamCommand(&cobra.Command{
		Use:   "run TARGET",
		Short: "Keep an archive up to date",
		Long: `Keep an archive up to date, until Ctrl-C or SIGTERM. Run it at another site than
the cluster, with the right admin, and name several nodes.

It continues an archive that exists, and repeats whatever fails. Beyond
--max-lag the cluster's health warns. It exits with 1 if the archive is of
another cluster, also after a restore: name a new target then. If it sees that
the cluster was put back to older data, it ends the archive for good.

It deletes old files after it has stored a full backup, and at its start only if
the target is full. The target records --keep for starts without that flag.

` + targetHelp,
		Example: examples("ringkv archive run /mnt/safe/ringkv --node db1:8080,db2:8080,db3:8080",
			"ringkv archive run 's3://backups/ringkv?region=eu-west-1' --key-file archive.key"),
		Args:              cobra.MatchAll(usageArgs(cobra.ExactArgs(1)), refuseDataDir),
		ValidArgsFunction: completeFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			s.KeepIsDefault = !cmd.Flags().Changed("keep")
			if !cmd.Flags().Changed("max-lag") {
				s.MaxLag = max(s.MaxLag, 2*s.Interval)
			}
			if err := s.Check(); err != nil {
				return usageError(cmd, err)
			}
			t, key, err := a.archiveTarget(cmd, args[0], &f)
			if err != nil {
				return err
			}
			return a.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				return archive.Run(ctx, archive.Config{Settings: s, Cluster: c, Target: t, Key: key, Logger: a.archiveLogger(), Now: time.Now})
			})
		},
	})
	cmd.Flags().DurationVar(&s.Interval, "interval", s.Interval, "time between two files of changes")
	cmd.Flags().DurationVar(&s.FullEvery, "full-every", s.FullEvery, "longest time between two full backups")
	cmd.Flags().DurationVar(&s.Keep, "keep", s.Keep, "how far back moments can be restored, at least; unless set, what the target records")
	cmd.Flags().DurationVar(&s.MaxLag, "max-lag", s.MaxLag, "age of the last moment beyond which health warns; unless set, at least twice --interval")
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
		return usageError(cmd, fmt.Errorf("%s is the data directory of a node: give the archive a directory of its own", dir))
	}
	return nil
}

// archiveLogger returns a logger whose errors have the advice that other commands print.
func (a *app) archiveLogger() *slog.Logger {
	explain := func(_ []string, attr slog.Attr) slog.Attr {
		if err, ok := attr.Value.Any().(error); ok && errors.As(err, new(*client.Error)) {
			attr.Value = slog.StringValue(a.explain(err, a.addrs()).Error())
		}
		return attr
	}
	return slog.New(slog.NewTextHandler(a.stderr, &slog.HandlerOptions{ReplaceAttr: explain}))
}

func (a *app) archiveForgetCommand() *cobra.Command {
	return a.clientCommand(&cobra.Command{
		Use:   "forget NAME",
		Short: "End the warning about an archive that is no longer kept",
		Long: `Make the cluster forget an archive, which ends its warning and its metric. NAME
is the --name of its archiver. Stop that first, or it reports again. The files
stay as they are.`,
		Example: examples("ringkv archive forget default"),
		Args:    usageArgs(cobra.ExactArgs(1)),
		RunE: a.run(func(ctx context.Context, c *client.Client, args []string) error {
			return c.ForgetArchive(ctx, args[0])
		}),
	})
}
