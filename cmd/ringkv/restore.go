package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/archive"
	"github.com/ringkv/ringkv/internal/archive/target"
)

const restoreLong = `Restore a backup, or with --at a moment of an archive, into a cluster that has no
keys. It may have any number of nodes, partitions and replicas.

Clients cannot use the cluster until the backup is complete. If the command is
interrupted, run it again with the same backup or moment, or give it up with
--undo, which deletes what came.

With --prefix or --into, the keys with a prefix are written beside what the
cluster has, and clients go on. Keys that exist are left as they are, unless you
add --overwrite. With --into, another prefix takes the place of --prefix. The
keys do not all appear at once.

` + targetHelp

func (a *app) restoreCommand() *cobra.Command {
	var (
		undo bool
		move move
		from archiveFlags
	)
	cmd := a.streamCommand(&cobra.Command{
		Use:   "restore FILE|-|TARGET",
		Short: "Restore a backup, or a moment of an archive",
		Long:  restoreLong,
		Example: examples("ringkv restore ringkv.backup", "ssh safe 'cat ringkv.backup' | ringkv restore -", "ringkv restore ringkv.backup --prefix shop/ --into old-shop/",
			"ringkv restore /mnt/safe/ringkv --at latest", "ringkv restore /mnt/safe/ringkv --at 2030-01-31T14:05:00Z --prefix shop/", "ringkv restore --undo"),
		Args: usageArgs(func(cmd *cobra.Command, args []string) error {
			if undo {
				return cobra.NoArgs(cmd, args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		}),
		ValidArgsFunction: completeFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if move.overwrite && !move.isPartial() {
				return usageError(cmd, errors.New("--overwrite needs --prefix or --into: everything is restored only into an empty cluster"))
			}
			return a.withClient(cmd, func(ctx context.Context, c *client.Client) error {
				switch {
				case undo:
					return c.GiveUpRestore(ctx)
				case cmd.Flags().Changed("at") || cmd.Flags().Changed("key-file") || isArchive(args[0]):
					return a.restoreArchive(cmd, c, args[0], &from, move)
				}
				return a.restore(ctx, c, args[0], move)
			})
		},
	})
	cmd.Flags().StringVar(&move.prefix, "prefix", "", "only keys with this prefix, beside what is there")
	cmd.Flags().StringVar(&move.into, "into", "", "prefix that takes the place of --prefix (default: the same)")
	cmd.Flags().BoolVar(&move.overwrite, "overwrite", false, "with --prefix or --into, also replace keys that exist")
	cmd.Flags().BoolVar(&undo, "undo", false, "give up an interrupted restore, and delete what came")
	from.addAt(cmd)
	from.addKeyFile(cmd)
	for _, other := range []string{"prefix", "into", "at"} {
		cmd.MarkFlagsMutuallyExclusive("undo", other)
	}
	return cmd
}

// isArchive reports whether an argument is a directory or a bucket.
func isArchive(name string) bool {
	info, err := os.Stat(name)
	if err != nil {
		return target.IsURL(name)
	}
	return info.IsDir() && name != stream
}

// openBackup opens a file, or standard input. length is 0 if it is not known.
func (a *app) openBackup(name string) (in io.ReadCloser, length int64, err error) {
	if name == stream {
		return io.NopCloser(a.stdin), 0, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err != nil {
		return nil, 0, errors.Join(err, f.Close())
	}
	return f, info.Size(), nil
}

// move says which keys to write beside those of a cluster. The zero value restores everything into an empty one.
type move struct {
	prefix, into string
	overwrite    bool
}

func (m move) isPartial() bool { return m.prefix != "" || m.into != "" }

// restore verifies a file before it sends it.
func (a *app) restore(ctx context.Context, c *client.Client, name string, m move) error {
	in, length, err := a.openBackup(name)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	if file, ok := in.(*os.File); ok && isRegular(file) {
		if _, _, err := a.checkBackup(file, "verified"); err != nil {
			return fmt.Errorf("%s: %w\nNothing was restored", name, err)
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
	} else if m.overwrite {
		return &codedError{code: exitUsage, err: errors.New("--overwrite verifies a backup before it replaces keys, so it needs a file and no pipe")}
	}
	p := a.newProgress("restored")
	p.total = length
	report, err := m.send(ctx, c, io.TeeReader(in, p))
	if p.end(); err != nil {
		return err
	}
	return a.printf("%s\n", report)
}

// restoreArchive merges a moment once to check it, and again to send it.
func (a *app) restoreArchive(cmd *cobra.Command, c *client.Client, name string, f *archiveFlags, m move) error {
	ctx := cmd.Context()
	moment, err := a.openMoment(cmd, name, f, a.stdout)
	if err != nil {
		return err
	}
	_, stored := moment.Stored()
	p := a.newArchiveProgress("verified", stored)
	_, err = moment.Check(ctx, p.read)
	if p.end(); err != nil {
		return fmt.Errorf("%w\nNothing was restored", err)
	}
	backup, w := io.Pipe()
	merging, stop := context.WithCancel(ctx)
	defer stop()
	merged := make(chan error, 1)
	go func() {
		_, err := a.writeMoment(merging, moment, w, m.prefix, "restored")
		merged <- err
		w.CloseWithError(err)
	}()
	report, err := m.send(ctx, c, backup)
	stop()
	_ = backup.Close()
	if failed := <-merged; err == nil {
		return a.printf("%s\n", report)
	} else if failed != nil && !errors.Is(failed, io.ErrClosedPipe) && !errors.Is(failed, context.Canceled) && !errors.Is(err, failed) {
		return fmt.Errorf("%w\n%w", failed, err)
	}
	return err
}

// send sends a backup to the cluster, and says what that brought.
func (m move) send(ctx context.Context, c *client.Client, backup io.Reader) (report string, err error) {
	switch {
	case m.overwrite:
		done, err := c.Import(ctx, archive.Items(backup, m.prefix, cmp.Or(m.into, m.prefix)), client.ImportOptions{})
		if err != nil {
			return "", fmt.Errorf("%d keys were restored; run the command again, which is safe: %w", done.Written, err)
		}
		return fmt.Sprintf("restored %d keys; those that existed were replaced", done.Written), nil
	case m.isPartial():
		done, err := c.ImportBackup(ctx, backup, m.prefix, m.into)
		return fmt.Sprintf("restored %s; %d existed and were left as they are", contents(done.Keys, done.Bytes), done.Skipped), err
	}
	done, err := c.Restore(ctx, backup)
	return "restored " + contents(done.Keys, done.Bytes), err
}

// isRegular reports whether a file can be read twice.
func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
