package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
)

func (a *app) restoreCommand() *cobra.Command {
	var (
		undo bool
		move move
	)
	cmd := a.streamCommand(&cobra.Command{
		Use:   "restore FILE|-",
		Short: "Restore a backup into an empty cluster",
		Long: `Restore a backup into a cluster that has no keys. It may have any number of nodes,
partitions and replicas.

Clients cannot use the cluster until the backup is complete. If the command is
interrupted, run it again with the same backup, or give it up with --undo, which
deletes what came.

With --prefix or --into, the keys with a prefix are written beside what the
cluster has, and clients go on. Keys that exist are left as they are. With
--into, another prefix takes the place of --prefix.`,
		Example: examples("ringkv restore ringkv.backup", "ssh safe 'cat ringkv.backup' | ringkv restore -", "ringkv restore ringkv.backup --prefix shop/ --into old-shop/", "ringkv restore --undo"),
		Args: usageArgs(func(cmd *cobra.Command, args []string) error {
			if undo {
				return cobra.NoArgs(cmd, args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		}),
		ValidArgsFunction: completeFiles,
		RunE: a.run(func(ctx context.Context, c *client.Client, args []string) error {
			if undo {
				return c.GiveUpRestore(ctx)
			}
			return a.restore(ctx, c, args[0], move)
		}),
	})
	cmd.Flags().StringVar(&move.prefix, "prefix", "", "only keys with this prefix, beside what is there")
	cmd.Flags().StringVar(&move.into, "into", "", "prefix that takes the place of --prefix (default: the same)")
	cmd.Flags().BoolVar(&undo, "undo", false, "give up an interrupted restore, and delete what came")
	cmd.MarkFlagsMutuallyExclusive("undo", "prefix")
	cmd.MarkFlagsMutuallyExclusive("undo", "into")
	return cmd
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
type move struct{ prefix, into string }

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
	}
	p := a.newProgress("restored")
	p.total = length
	if m == (move{}) {
		done, err := c.Restore(ctx, io.TeeReader(in, p))
		p.end()
		if err == nil {
			_, err = fmt.Fprintf(a.stdout, "restored %s\n", contents(done.Keys, done.Bytes))
		}
		return err
	}
	done, err := c.ImportBackup(ctx, io.TeeReader(in, p), m.prefix, m.into)
	p.end()
	if err == nil {
		_, err = fmt.Fprintf(a.stdout, "restored %s; %d existed and were left as they are\n", contents(done.Keys, done.Bytes), done.Skipped)
	}
	return err
}

// isRegular reports whether a file can be read twice.
func isRegular(f *os.File) bool {
	info, err := f.Stat()
	return err == nil && info.Mode().IsRegular()
}
