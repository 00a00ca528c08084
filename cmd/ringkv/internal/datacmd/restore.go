package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/internal/cli"
	"github.com/ringkv/ringkv/internal/app/archive"
	"github.com/ringkv/ringkv/internal/app/archive/target"
	"github.com/ringkv/ringkv/internal/redisformat"
)

const restoreLong = `Restore a backup, or with --at a restore point of an archive, into a cluster
that contains no keys. The cluster may have any number of nodes, partitions and
replicas.

Clients cannot use the cluster until the restore is complete. If the command is
interrupted, run it again with the same backup or restore point. Or cancel the
restore with --undo, which deletes the keys restored so far.

With --prefix or --into, the command adds the keys with a prefix to a cluster
that is in use. Existing keys are not changed, unless you add --overwrite.
--into replaces --prefix by another prefix. This kind of restore is not atomic.

--database N does the same for the keys of one Redis database, for example to
undo a FLUSHDB. Database 0 contains all keys that are in no other database.
--prefix and --into then name prefixes within that database. --all-keys selects
all databases.

With --at and --prefix, --database or --all-keys, TTLs are shortened by the age
of the restore point. Keys that have expired since then are skipped. With
--keep-ttl or --into, keys get the TTLs that they had at the restore point.

` + targetHelp

func (a *app) restoreCommand() *cobra.Command {
	var (
		undo     bool
		database int
		move     move
		from     archiveFlags
	)
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "restore FILE|-|TARGET",
		Short: "Restore a backup, or a restore point of an archive",
		Long:  restoreLong,
		Example: cli.Examples("ringkv restore ringkv.backup", "ssh safe 'cat ringkv.backup' | ringkv restore -", "ringkv restore ringkv.backup --prefix shop/ --into old-shop/",
			"ringkv restore /mnt/safe/ringkv --at latest", "ringkv restore /mnt/safe/ringkv --at 2030-01-31T14:05:00Z --prefix shop/",
			"ringkv restore /mnt/safe/ringkv --at 2030-01-31T14:05:00Z --database 0", "ringkv restore --undo"),
		Args: cli.UsageArgs(func(cmd *cobra.Command, args []string) error {
			if undo {
				return cobra.NoArgs(cmd, args)
			}
			return cobra.ExactArgs(1)(cmd, args)
		}),
		ValidArgsFunction: cli.CompleteFiles,
		RunE: func(cmd *cobra.Command, args []string) error {
			if move.allKeys && cmd.Flags().Changed("prefix") {
				return cli.UsageError(cmd, errors.New("--all-keys and --prefix exclude each other: leave one out"))
			}
			if cmd.Flags().Changed("database") {
				if err := move.selectDatabase(database); err != nil {
					return cli.UsageError(cmd, err)
				}
			}
			if move.overwrite && !move.isPartial() {
				return cli.UsageError(cmd, errors.New("--overwrite needs --prefix, --into, --database or --all-keys: without them, a restore needs an empty cluster"))
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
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
	cmd.Flags().StringVar(&move.prefix, "prefix", "", "add only the keys with this prefix to the existing data")
	cmd.Flags().StringVar(&move.into, "into", "", "prefix that replaces --prefix (default: the same)")
	cmd.Flags().BoolVar(&move.overwrite, "overwrite", false, "with --prefix, --into, --database or --all-keys, also replace keys that exist")
	cmd.Flags().IntVar(&database, "database", 0, "add only the keys of this Redis database, 0 to 15, to the existing data")
	cmd.Flags().BoolVar(&move.allKeys, "all-keys", false, "add the keys of all Redis databases to the existing data")
	cmd.Flags().BoolVar(&move.keepTTL, "keep-ttl", false, "use the TTLs of the restore point, even for keys that have expired since")
	cmd.Flags().BoolVar(&undo, "undo", false, "cancel an interrupted restore, and delete its keys")
	from.addAt(cmd)
	from.addKeyFile(cmd)
	number := cmd.Flags().Lookup("database")
	number.Value = cli.IntegerValue{Value: number.Value} // 010 is database 10, not 8
	for _, other := range []string{"prefix", "into", "at", "database", "all-keys", "keep-ttl"} {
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
	return info.IsDir() && name != cli.Stream
}

// openBackup opens a file, or standard input. length is 0 if it is not known.
func (a *app) openBackup(name string) (in io.ReadCloser, length int64, err error) {
	if name == cli.Stream {
		return io.NopCloser(a.Stdin), 0, nil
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
	allKeys      bool
	database0    bool // only keys of Redis database 0, which no prefix selects
	overwrite    bool
	keepTTL      bool
}

// selectDatabase limits m to a Redis database. Its prefixes become prefixes within that database.
func (m *move) selectDatabase(n int) error {
	switch {
	case m.allKeys:
		return errors.New("--all-keys and --database exclude each other: leave out --all-keys to restore one database")
	case n < 0 || n >= redisformat.Databases:
		return fmt.Errorf("--database %d: want 0 to %d", n, redisformat.Databases-1)
	}
	root := redisformat.Database(n).Prefix()
	m.prefix, m.database0 = root+m.prefix, n == 0
	if m.into != "" {
		m.into = root + m.into
	}
	return nil
}

// selects reports whether a key with the prefix is restored.
func (m move) selects(key []byte) bool { return !m.database0 || redisformat.DatabaseOf(key) == 0 }

func (m move) isPartial() bool { return m.prefix != "" || m.into != "" || m.allKeys || m.database0 }

// shortensTTLs reports whether the keys of a moment return to where clients use them. An expired session or lock must not be valid there.
func (m move) shortensTTLs() bool { return m.isPartial() && m.into == "" && !m.keepTTL }

// writesItems reports whether the command writes the keys itself. A node's import replaces no key, and selects only by a prefix.
func (m move) writesItems() bool { return m.overwrite || m.database0 || m.allKeys && m.into == "" }

// restore verifies a file before it sends it.
func (a *app) restore(ctx context.Context, c *client.Client, name string, m move) error {
	in, length, err := a.openBackup(name)
	if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	if file, ok := in.(*os.File); ok && cli.IsRegular(file) {
		if _, _, err := a.checkBackup(file, "verified"); err != nil {
			return fmt.Errorf("%s: %w\nNothing was restored", name, err)
		}
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			return err
		}
	} else if m.writesItems() {
		return &cli.CodedError{Code: cli.ExitUsage, Err: errors.New("with --overwrite, --all-keys or --database 0 the command verifies a backup before it writes, so it needs a file and no pipe")}
	}
	backup, release, err := m.admitBackup(ctx, c, in)
	defer release()
	if err != nil {
		return err
	}
	p := a.NewProgress("restored")
	p.Total = length
	report, err := m.send(ctx, c, io.TeeReader(backup, p))
	if p.End(); err != nil {
		return err
	}
	return a.Printf("%s\n", report)
}

// restoreArchive merges a moment once to check it, and again to send it.
func (a *app) restoreArchive(cmd *cobra.Command, c *client.Client, name string, f *archiveFlags, m move) error {
	ctx := cmd.Context()
	moment, err := a.openMoment(cmd, name, f, a.Stdout)
	if err != nil {
		return err
	}
	if err := m.askFirst(ctx, c); err != nil {
		return m.adviseMoment(err, f.at, moment)
	}
	if err := a.checkMoment(ctx, moment, a.Stdout); err != nil {
		return fmt.Errorf("%w\nNothing was restored", err)
	}
	moment.Select(m.selects)
	if m.shortensTTLs() {
		moment.ShortenTTLs(time.Now)
		if ahead := time.Until(moment.Time); ahead > time.Second {
			_, _ = fmt.Fprintf(a.Stderr, "the restore point is %v ahead of this machine's clock, so TTLs are not shortened\n",
				ahead.Round(time.Second))
		}
	}
	if err := m.admitMoment(ctx, c, moment); err != nil {
		return m.adviseMoment(err, f.at, moment)
	}
	var written archive.Contents
	backup, w := io.Pipe()
	merging, stop := context.WithCancel(ctx)
	defer stop()
	merged := make(chan error, 1)
	go func() {
		var err error
		written, err = a.writeMoment(merging, moment, w, m.prefix, "restored")
		merged <- err
		w.CloseWithError(err)
	}()
	report, err := m.send(ctx, c, backup)
	stop()
	_ = backup.Close()
	failed := <-merged
	if err == nil {
		if written.Expired > 0 {
			report += fmt.Sprintf("\nskipped %d keys that have expired since the restore point; --keep-ttl restores them", written.Expired)
		}
		return a.Printf("%s\n", report)
	}
	if failed != nil && !errors.Is(failed, io.ErrClosedPipe) && !errors.Is(failed, context.Canceled) && !errors.Is(err, failed) {
		err = fmt.Errorf("%w\n%w", failed, err)
	}
	return m.adviseMoment(err, f.at, moment)
}

// askFirst finds a wrong --node, and a cluster that has keys, before a merge that may take hours. The node decides again when the backup
// arrives. So a listing may fail, as it does after an interrupted restore.
func (m move) askFirst(ctx context.Context, c *client.Client) error {
	if _, err := c.Cluster(ctx); err != nil || m.isPartial() {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	for _, err := range c.List(ctx, client.ListOptions{KeysOnly: true, Limit: 1}) {
		if err == nil {
			return fmt.Errorf("%w: a whole restore point can only be restored into a cluster without keys", api.ErrNotEmpty)
		}
	}
	return nil
}

// adviseMoment adds to the error of a restore how to select the same moment again.
func (m move) adviseMoment(err error, at string, moment *archive.Moment) error {
	if m.isPartial() && strings.EqualFold(strings.TrimSpace(at), "latest") {
		return fmt.Errorf("%w\nTo retry the command, give --at %s: latest may be another restore point by then",
			err, archive.FormatTime(moment.Time))
	}
	return err
}

// send sends a backup to the cluster, and says what that brought.
func (m move) send(ctx context.Context, c *client.Client, backup io.Reader) (report string, err error) {
	switch {
	case m.writesItems():
		done, err := c.Import(ctx, m.items(backup), client.ImportOptions{IfAbsent: !m.overwrite})
		if err != nil {
			return "", fmt.Errorf("%d keys were restored; run the command again, which is safe: %w", done.Written, err)
		}
		if !m.overwrite {
			return fmt.Sprintf("restored %d keys; %d existed and were left as they are", done.Written, done.Existed), nil
		}
		return fmt.Sprintf("restored %d keys; those that existed were replaced", done.Written), nil
	case m.isPartial():
		done, err := c.ImportBackup(ctx, backup, m.prefix, m.into)
		return fmt.Sprintf("restored %s; %d existed and were left as they are", contents(done.Keys, done.Bytes), done.Skipped), err
	}
	done, err := c.Restore(ctx, backup)
	return "restored " + contents(done.Keys, done.Bytes), err
}

// items yields the selected keys of a backup, under their new names.
func (m move) items(backup io.Reader) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for item, err := range archive.Items(backup, m.prefix, m.prefix) {
			if err == nil && !m.selects([]byte(item.Key)) {
				continue
			}
			if err == nil {
				item.Key = cmp.Or(m.into, m.prefix) + item.Key[len(m.prefix):]
			}
			if !yield(item, err) {
				return
			}
		}
	}
}
