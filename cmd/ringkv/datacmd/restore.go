package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/keyformat"
)

const restoreLong = `Restore a backup, or with --at a restore point of an archive, into a cluster
that contains no keys. The cluster may have any number of nodes, partitions and
replicas. It gets the indexes of the backup in place of its own.

Clients cannot use the cluster until the restore is complete. If the command is
interrupted, run it again with the same backup or restore point. Or cancel the
restore with --undo, which deletes the keys restored so far, and returns to the
cluster's own indexes. At a standby, --undo deletes all keys, so it asks first,
or needs --yes.

With --prefix or --into, the command adds the keys with a prefix to a cluster
that is in use. Existing keys are not changed, unless you add --overwrite.
--into replaces --prefix by another prefix. This kind of restore is not atomic.
It creates and drops no index.

` + groupRulesHelp + `

If a group has not declared its effects, the command writes nothing. Name them
with --effects, or restore --into an empty prefix.

--database N does the same for the keys of one Redis database, for example to
undo a FLUSHDB. Database 0 contains all keys that are in no other database.
--prefix and --into then name prefixes within that database. --all-keys selects
all databases.

TTLs are shortened by the age of the backup or restore point. Keys that have
expired since then are skipped. With --keep-ttl, or with another prefix in
--into, keys get the TTLs that they had at that time. From an archive, the
cluster gets no access token whose revocation the archive contains.

` + targetHelp

var errNoGroups = errors.New("--effects and --ignore-groups need --prefix, --into, --database or --all-keys: " +
	"an empty cluster has no consumer groups")

func (a *app) restoreCommand() *cobra.Command {
	var (
		undo     bool
		yes      bool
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
			if yes && !undo {
				return cli.UsageError(cmd, errYesWithoutUndo)
			}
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
			if (move.ignoreGroups || move.effects != nil) && !move.isPartial() {
				return cli.UsageError(cmd, errNoGroups)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				switch {
				case undo:
					return a.undoRestore(ctx, c, yes)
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
	move.addFlags(cmd)
	cmd.Flags().IntVar(&database, "database", 0, "add only the keys of this Redis database, 0 to 15, to the existing data")
	cmd.Flags().BoolVar(&move.allKeys, "all-keys", false, "add the keys of all Redis databases to the existing data")
	cmd.Flags().BoolVar(&move.keepTTL, "keep-ttl", false, "use the TTLs of the backup or restore point, even for keys that have expired since")
	cmd.Flags().BoolVar(&undo, "undo", false, "cancel an interrupted restore, and delete its keys")
	cmd.Flags().BoolVar(&yes, "yes", false, "with --undo: delete the keys of a standby without a question")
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
	groupFlags

	backupPrefix string // with which the backup was taken
	// own writes the keys, unless a node does. It and the next two fields are set by prepare.
	own    *clientrestore.Restore
	survey *liverestore.Survey
	token  *api.Token // nil if the command may do everything
}

// selectDatabase limits m to a Redis database. Its prefixes become prefixes within that database.
func (m *move) selectDatabase(n int) error {
	switch {
	case m.allKeys:
		return errors.New("--all-keys and --database exclude each other: leave out --all-keys to restore one database")
	case n < 0 || n >= keyformat.RedisDatabases:
		return fmt.Errorf("--database %d: want 0 to %d", n, keyformat.RedisDatabases-1)
	}
	root := keyformat.RedisDatabase(n).Prefix()
	m.prefix, m.database0 = root+m.prefix, n == 0
	if m.into != "" {
		m.into = root + m.into
	}
	return nil
}

// selects reports whether a key with the prefix is restored.
func (m move) selects(key []byte) bool { return !m.database0 || keyformat.RedisDatabaseOf(key) == 0 }

func (m move) isPartial() bool { return m.prefix != "" || m.into != "" || m.allKeys || m.database0 }

// exceedsNode reports whether the flags ask for more than a node's import can do. That replaces no key, and selects only by a prefix.
func (m move) exceedsNode() bool {
	return m.overwrite || m.database0 || m.allKeys && m.into == ""
}

// restore verifies a file before it sends it.
func (a *app) restore(ctx context.Context, c *client.Client, name string, m move) error {
	in, length, err := a.openBackup(name)
	if err != nil {
		return err
	}
	defer func(opened io.Closer) { _ = opened.Close() }(in)
	file, isFile := in.(*os.File)
	if isFile = isFile && cli.IsRegular(file); isFile {
		err = a.verifyFirst(name, file, file, &m)
	} else if m.exceedsNode() {
		err = &cli.CodedError{Code: cli.ExitUsage, Err: errors.New("with --overwrite, --all-keys or --database 0 the command verifies a backup before it writes, so it needs a file and no pipe")}
	}
	if err == nil {
		err = a.prepare(ctx, c, &m)
	}
	if err != nil {
		return err
	}
	if m.own != nil && !isFile { // the command reads the backup more than once
		copied, err := spool(ctx, in, false)
		if err != nil {
			return err
		}
		defer copied.close()
		if err := a.verifyFirst(name, copied.first, copied.again, &m); err != nil {
			return err
		}
		in, file = copied.again, copied.again
	}
	err = m.readFirst(ctx, func(check func(io.Reader) error) error {
		return check(m.age(io.NewSectionReader(file, 0, math.MaxInt64)))
	})
	if err != nil {
		return err
	}
	return a.restoreVerified(ctx, c, in, length, m)
}

// prepare refuses a restore into a live cluster that has a group with unknown effects, and decides who writes the keys. Below the feature
// level of protected keys the command does, because the node may be of a release with other rules.
func (a *app) prepare(ctx context.Context, c *client.Client, m *move) (err error) {
	if !m.isPartial() {
		return nil
	}
	if m.token, err = a.limitedToken(ctx, c); err != nil {
		return err
	}
	m.survey = &liverestore.Survey{}
	cfg := m.config(m.survey)
	cfg.Prefix, cfg.Into, cfg.BackupPrefix, cfg.ReadNumbers = m.prefix, cmp.Or(m.into, m.prefix), m.backupPrefix, m.overwrite
	own, err := clientrestore.New(ctx, c, m.token, cfg, client.ImportOptions{IfAbsent: !m.overwrite})
	if err == nil && (m.exceedsNode() || !own.Protects) {
		m.own = own
	}
	return err
}

// verifyFirst reads a backup to its end, and rewinds the file that has it.
func (a *app) verifyFirst(name string, backup io.Reader, file io.Seeker, m *move) error {
	header, _, err := a.checkBackup(backup, "verified")
	if err != nil {
		return fmt.Errorf("%s: %w\nNothing was restored", name, err)
	}
	m.backupPrefix = string(header.Prefix)
	_, err = file.Seek(0, io.SeekStart)
	return err
}

// restoreVerified restores a backup that the command has verified, or that a node verifies.
func (a *app) restoreVerified(ctx context.Context, c *client.Client, in io.Reader, length int64, m move) error {
	p := a.NewProgress("restored")
	p.Total = length
	report := &restoreReport{stderr: a.Stderr}
	err := m.send(ctx, c, io.TeeReader(in, p), report)
	if p.End(); err != nil {
		return err
	}
	return a.printReport(report)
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
	if err := a.prepare(ctx, c, &m); err != nil {
		return m.adviseMoment(err, f.at, moment)
	}
	if err := a.checkMoment(ctx, moment, a.Stdout); err != nil {
		return fmt.Errorf("%w\nNothing was restored", err)
	}
	moment.Select(m.selects)
	if err := m.readFirst(ctx, func(check func(io.Reader) error) error { return m.checkMerged(ctx, moment, check) }); err != nil {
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
	report := &restoreReport{stderr: a.Stderr}
	err = m.send(ctx, c, backup, report)
	stop()
	_ = backup.Close()
	failed := <-merged
	if err == nil {
		if !m.isPartial() {
			a.noteTokens(written)
		}
		return a.printReport(report)
	}
	if failed != nil && !errors.Is(failed, io.ErrClosedPipe) && !errors.Is(failed, context.Canceled) && !errors.Is(err, failed) {
		err = fmt.Errorf("%w\n%w", failed, err)
	}
	return m.adviseMoment(err, f.at, moment)
}

// checkMerged calls check with a backup of the keys of a moment that have the prefix.
func (m move) checkMerged(ctx context.Context, moment *archive.Moment, check func(backup io.Reader) error) error {
	backup, w := io.Pipe()
	checked := make(chan error, 1)
	go func() {
		checked <- check(m.age(backup))
		_ = backup.Close() // ends the merge
	}()
	_, err := moment.Write(ctx, w, m.prefix, nil)
	w.CloseWithError(err)
	return <-checked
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

// send sends a backup to the cluster, and reports what that brought.
func (m move) send(ctx context.Context, c *client.Client, source io.Reader, report *restoreReport) error {
	backup := m.age(source)
	var indexes []fieldindex.Definition
	if backup.header != nil {
		indexes = backup.header.Indexes
	}
	restore := m.restoreWhole
	if m.isPartial() {
		restore = m.restorePart
	}
	if err := restore(ctx, c, backup, indexes, report); err != nil {
		return err
	}
	m.reportTTLs(backup, report)
	return nil
}

// restoreWhole restores a backup into an empty cluster. indexes are those of the backup.
func (move) restoreWhole(ctx context.Context, c *client.Client, backup io.Reader, indexes []fieldindex.Definition, report *restoreReport) error {
	own, _ := c.Indexes(ctx) // a cluster that cannot list them is restored all the same
	done, err := c.Restore(ctx, backup)
	report.addf("restored %s", contentsWithIndexes(done.Keys, done.Bytes, done.Indexes))
	for _, x := range own {
		if indexes != nil && !slices.ContainsFunc(indexes, func(d fieldindex.Definition) bool { return d.Name == x.Name }) {
			report.addf(indexDroppedNote, x.Name)
		}
	}
	return err
}

// restorePart adds the selected keys of a backup to a live cluster. indexes are those of the backup.
func (m move) restorePart(ctx context.Context, c *client.Client, backup io.Reader, indexes []fieldindex.Definition, report *restoreReport) error {
	write := m.importItems
	if m.own != nil {
		write = m.writeItems
	}
	if err := write(ctx, c, backup, report); err != nil || len(indexes) == 0 {
		return err
	}
	own, err := c.Indexes(ctx)
	if err == nil { // without the list, nothing is known to be absent
		report.addAbsentIndexes(indexes, own)
	}
	return nil
}

// importItems has a node write the selected keys.
func (m move) importItems(ctx context.Context, c *client.Client, backup io.Reader, report *restoreReport) error {
	options := client.ImportBackupOptions{Prefix: m.prefix, Into: m.into, Effects: m.effects, IgnoreGroups: m.ignoreGroups}
	done, err := c.ImportBackupWith(ctx, backup, options)
	if incomplete, ok := errors.AsType[*api.IncompleteError](err); ok {
		report.missing, err = incomplete, nil
	}
	report.addf("restored %s; %d existed and were left as they are", contents(done.Keys, done.Bytes), done.Skipped)
	report.add(done)
	return err
}

func (m move) writeItems(ctx context.Context, _ *client.Client, backup io.Reader, report *restoreReport) error {
	done, err := m.own.Run(ctx, m.items(backup))
	switch {
	case err != nil:
		return fmt.Errorf("%d keys were restored; run the command again, which is safe: %w", done.Keys, err)
	case !m.overwrite:
		report.addf("restored %d keys; %d existed and were left as they are", done.Keys, done.Skipped)
	case done.Skipped > 0:
		report.addf("restored %d keys; those that existed were replaced, except %d keys of journals and groups", done.Keys, done.Skipped)
	default:
		report.addf("restored %d keys; those that existed were replaced", done.Keys)
	}
	report.addResult(&done)
	return nil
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
