package datacmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/units"
)

func (a *app) backupCommand() *cobra.Command {
	var prefix string
	var file cli.OutFile
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "backup FILE|-",
		Short: "Back up the whole cluster to a file",
		Long: `Write everything that the cluster stores to a file, or with - to standard
output: keys, idempotency keys, access tokens and the definitions of indexes.
The backup is a consistent snapshot of the whole cluster. Clients can read and
write while it is taken.
It needs the permission "backup", from "ringkv token create NAME --backup".

An existing FILE must be an earlier backup of the same cluster and prefix,
unless you add --overwrite. A backup without keys replaces none that has keys.
FILE is replaced only when the backup is complete. Symbolic links are followed.
If the command fails while it writes to standard output, a pipe or a device, do
not use what was written. Output for a slow reader is buffered in TMPDIR.`,
		Example: cli.Examples("ringkv backup ringkv.backup", `ringkv backup - | ssh safe "cat > $(date +%FT%T).backup"`, "ringkv backup verify ringkv.backup"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			file.Name = args[0]
			return a.backup(ctx, c, prefix, file)
		}),
		ValidArgsFunction: cli.CompleteFiles,
	})
	cmd.Flags().StringVar(&prefix, "prefix", "", "only keys with this prefix, without idempotency keys, access tokens and indexes")
	file.AddOverwrite(cmd)
	cmd.AddCommand(a.verifyCommand())
	return cmd
}

func (a *app) verifyCommand() *cobra.Command {
	return &cobra.Command{
		Use:               "verify FILE|-",
		Short:             "Check that a backup is complete and undamaged",
		Long:              "Read a whole backup, and check that it is complete and undamaged. This needs no cluster.",
		Example:           cli.Examples("ringkv backup verify ringkv.backup"),
		Args:              cli.UsageArgs(cobra.ExactArgs(1)),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(_ *cobra.Command, args []string) error {
			if isArchive(args[0]) {
				return errors.New(`a directory or a bucket is no backup file: check an archive with "ringkv archive verify TARGET"`)
			}
			in, _, err := a.openBackup(args[0])
			if err != nil {
				return err
			}
			defer func() { _ = in.Close() }()
			h, m, err := a.checkBackup(in, "verified")
			if err != nil {
				return fmt.Errorf("%s: %w", args[0], err)
			}
			has := contentsWithIndexes(m.Keys, m.Bytes, len(h.Indexes))
			return a.Printf("complete: %s, taken %s from cluster %s\n", has, h.Created.Format(time.RFC3339), h.Cluster)
		},
	}
}

// backup writes a backup to a file, and verifies it on the way.
func (a *app) backup(ctx context.Context, c *client.Client, prefix string, file cli.OutFile) error {
	b := &newBackup{prefix: prefix}
	if file.Name == cli.Stream || a.IsStdout(file.Name) {
		return a.fetchBackup(ctx, c, b, a.Stdout, func() error { return nil })
	}
	if !archive.IsFileName(filepath.Base(file.Name)) { // an archive's full backup has the same header, but later files depend on it
		file.MayReplace = b.mayReplace
	}
	if err := file.Write(ctx, func(out io.Writer) error { return a.fetchBackup(ctx, c, b, out, file.Check) }); err != nil {
		return fmt.Errorf("no backup was written: %w", err)
	}
	return a.Printf("%s: %s\n", file.Name, contentsWithIndexes(b.manifest.Keys, b.manifest.Bytes, len(b.header.Indexes)))
}

// fetchBackup copies a backup from the cluster to out, and describes it in b. It calls check once b has the header, before the first write.
func (a *app) fetchBackup(ctx context.Context, c *client.Client, b *newBackup, out io.Writer, check func() error) error {
	return cli.WithBacklog(ctx, out, 0, func(out io.Writer) error {
		body, err := c.Backup(ctx, b.prefix)
		if err != nil {
			return err
		}
		defer func() { _ = body.Close() }()
		in, header, err := peekHeader(body)
		if err != nil {
			return cutStream(err)
		}
		b.header = header
		if err := check(); err != nil {
			return err
		}
		_, manifest, err := a.checkBackup(io.TeeReader(in, out), "written")
		b.manifest = &manifest
		return cutStream(err)
	})
}

// peekHeader returns the header of a backup. whole yields the backup from its start, even after an error.
func peekHeader(backup io.Reader) (whole io.Reader, _ *backupfile.Header, _ error) {
	var start bytes.Buffer
	file, err := backupfile.NewReader(io.TeeReader(backup, &start))
	whole = io.MultiReader(&start, backup)
	if err != nil {
		return whole, nil, err
	}
	defer file.Close()
	return whole, &file.Header, nil
}

// cutStream explains the end of a backup that comes from a node and not from a file.
func cutStream(err error) error {
	if errors.Is(err, backupfile.ErrCut) {
		return errors.New("the node has stopped or the connection broke: run the command again")
	}
	return err
}

// checkBackup reads a backup to its end.
func (a *app) checkBackup(r io.Reader, done string) (backupfile.Header, backupfile.Manifest, error) {
	p := a.NewProgress(done)
	defer p.End()
	return backupfile.Verify(r, func(h *backupfile.Header, bytes int) { p.Add(bytes, int64(h.Bytes)) })
}

func contents(keys, bytes uint64) string {
	return fmt.Sprintf("%d keys, %s", keys, units.FormatBytes(int64(bytes)))
}

// contentsWithIndexes is contents, with the number of indexes unless that is 0.
func contentsWithIndexes(keys, bytes uint64, indexes int) string {
	switch indexes {
	case 0:
		return contents(keys, bytes)
	case 1:
		return contents(keys, bytes) + ", 1 index"
	}
	return fmt.Sprintf("%s, %d indexes", contents(keys, bytes), indexes)
}
