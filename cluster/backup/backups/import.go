package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/storage/command"
)

// ImportOptions are the options of an import.
type ImportOptions struct {
	// Prefix selects the keys of the backup, and Into takes its place in their names.
	Prefix, Into []byte
	// Effects and IgnoreGroups are as in liverestore.Config.
	Effects      []string
	IgnoreGroups bool
	// KeepTTL gives the keys the TTLs that they have in the backup, even if they have expired since. So does another prefix in Into.
	KeepTTL bool
}

// aging returns how an import shortens the TTLs of a backup, nil if they stay. No client takes a copy under another prefix for valid.
func (o *ImportOptions) aging(h *backupfile.Header) *backupfile.Aging {
	aging := agingOf(h, o.KeepTTL || !bytes.Equal(o.Prefix, o.Into))
	if aging != nil {
		aging.Marks = liverestore.HasEntryForm // they show which keys are journals
	}
	return aging
}

// selection is the keys of a spooled backup that begin with prefix, with into in its place.
type selection struct {
	file         *os.File
	prefix, into []byte
	header       backupfile.Header // set by eachItem
	aging        *backupfile.Aging // applies to items; nil if TTLs stay
}

// Import writes the keys of a backup that opts selects, by the rules of package liverestore. Keys that exist are left as they are. The
// result says whether other keys were left out. Nothing is written before the whole backup has been verified: until then it is in a
// temporary file of this node. After any error Import may be repeated. ErrUnknownOutcome means that some keys were written.
func (r *Restorer) Import(ctx context.Context, body io.Reader, opts ImportOptions) (Restored, error) {
	if r.cfg.Router.State() == nil {
		return Restored{}, router.ErrNotMember
	}
	defer r.running.Add(-1)
	if err := r.enter(); err != nil {
		return Restored{}, err
	}
	if err := r.refuseStandby(ctx); err != nil {
		return Restored{}, err
	}
	file, err := r.spool(body)
	if err != nil {
		return Restored{}, err
	}
	defer func() { _ = file.Close() }()
	s := &selection{file: file, prefix: opts.Prefix, into: opts.Into}
	var survey liverestore.Survey
	err = s.eachItem(func(it *command.RestoredItem) error {
		survey.Add(&liverestore.Item{Key: string(it.Key), Value: it.Value, ContentType: it.ContentType})
		return checkKeyLength(it)
	})
	if err != nil {
		return Restored{}, err
	}
	done, err := r.write(ctx, s, &survey, opts)
	switch {
	case err != nil && done.Keys > 0:
		err = fmt.Errorf("%w: %d keys were written; send the backup again for the others: %s", router.ErrUnknownOutcome, done.Keys, err.Error())
	case errors.Is(err, liverestore.ErrTempFile):
		err = fmt.Errorf("%w: %w", router.ErrUnavailable, err)
	}
	return done, err
}

func (r *Restorer) write(ctx context.Context, s *selection, survey *liverestore.Survey, opts ImportOptions) (Restored, error) {
	live := r.newLiveCluster()
	groups, err := listing.Groups(ctx, live.list)
	if err != nil {
		return Restored{}, err
	}
	restore, err := liverestore.New(ctx, liverestore.Config{
		Cluster: live, Groups: groups, Source: survey, Effects: opts.Effects, IgnoreGroups: opts.IgnoreGroups,
		Prefix: string(s.prefix), Into: string(s.into), BackupPrefix: string(s.header.Prefix),
		Workers: importJournals * r.cfg.readsAtOnce(), TempDir: r.cfg.DataDir, CheckSpace: func() error { return checkSpace(r.cfg.DiskUsage) },
	})
	if err != nil {
		return Restored{}, err
	}
	s.aging = opts.aging(&s.header)
	res, err := restore.Run(ctx, s.items)
	done := Restored{Keys: res.Keys, Bytes: res.Bytes, Live: res}
	done.Expired, _ = s.aging.Expired()
	return done, err
}

// spool copies a backup to a file without a name, which is gone when it is closed.
func (r *Restorer) spool(body io.Reader) (*os.File, error) {
	file, err := os.CreateTemp(r.cfg.DataDir, "import-*")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", router.ErrUnavailable, err)
	}
	err = os.Remove(file.Name())
	if err == nil {
		_, err = io.Copy(struct{ io.Writer }{file}, &spaceGuard{body, r.cfg.DiskUsage})
	}
	if err == nil {
		return file, nil
	}
	_ = file.Close()
	if !errors.Is(err, diskspace.ErrFull) {
		err = badBackup(err)
	}
	return nil, err
}

// spaceGuard ends a copy when the disk has too little space left.
type spaceGuard struct {
	r     io.Reader
	usage func() worker.DiskUsage
}

// Read implements io.Reader.
func (g *spaceGuard) Read(b []byte) (int, error) {
	if err := checkSpace(g.usage); err != nil {
		return 0, err
	}
	return g.r.Read(b)
}

func checkSpace(usage func() worker.DiskUsage) error {
	if usage() >= worker.Tight {
		return fmt.Errorf("%w: the backup needs space on this node until it is verified and its journals are sorted", diskspace.ErrFull)
	}
	return nil
}

// eachItem calls fn for the selected keys.
func (s *selection) eachItem(fn func(it *command.RestoredItem) error) error {
	if _, err := s.file.Seek(0, io.SeekStart); err != nil {
		return fmt.Errorf("%w: %w", router.ErrUnavailable, err)
	}
	b, err := backupfile.NewReader(s.file)
	if err != nil {
		return badBackup(err)
	}
	defer b.Close()
	s.header = b.Header
	return eachRecord(b, func(r *command.RestoredRecord) error {
		if r.Item == nil || !bytes.HasPrefix(r.Item.Key, s.prefix) {
			return nil
		}
		r.Item.Key = slices.Concat(s.into, r.Item.Key[len(s.prefix):])
		return fn(r.Item)
	})
}

// items yields the selected keys, with copies of their values.
func (s *selection) items(yield func(liverestore.Item, error) bool) {
	stopped := errors.New("stopped")
	err := s.eachItem(func(it *command.RestoredItem) error {
		if !s.aging.Shorten(it) {
			return nil
		}
		item := liverestore.Item{
			Key: string(it.Key), Value: slices.Clone(it.Value), ContentType: it.ContentType, TTL: time.Duration(it.TTL) * time.Millisecond,
		}
		if !yield(item, nil) {
			return stopped
		}
		return nil
	})
	if err != nil && !errors.Is(err, stopped) {
		yield(liverestore.Item{}, err)
	}
}

func checkKeyLength(it *command.RestoredItem) error {
	if len(it.Key) == 0 || len(it.Key) > command.MaxKeyBytes {
		return fmt.Errorf("%w: with the new prefix a key would be %d bytes long; it must be 1 to %d", ErrBadBackup, len(it.Key), command.MaxKeyBytes)
	}
	return nil
}
