package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/backup/backuplevel"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

// belowRedisLevel runs check if the cluster may not store sorted sets and Redis databases yet. Import and restore cannot leave that to
// the nodes: older builds take such keys, and newer ones see one batch at a time.
func belowRedisLevel(ctx context.Context, c *client.Client, check func() error) error {
	cluster, err := c.Cluster(ctx)
	if err != nil || cli.UpgradeOf(&cluster).Level >= uint32(keyformat.RedisLevel) {
		return err
	}
	if err = check(); errors.As(err, new(*keyformat.LevelError)) {
		return fmt.Errorf("nothing was written: %w: %w", api.ErrUpgradePending, err)
	}
	return err
}

// levelNeed remembers the first item of an import that needs keyformat.RedisLevel.
type levelNeed struct{ first error }

func (n *levelNeed) add(it *client.Item) {
	if n.first == nil {
		n.first = keyformat.NeedsLevel([]byte(it.Key), it.ContentType)
	}
}

func (n *levelNeed) check(ctx context.Context, c *client.Client) error {
	if n.first == nil {
		return nil
	}
	return belowRedisLevel(ctx, c, func() error { return n.first })
}

func (m move) selection() backuplevel.Selection {
	return backuplevel.Selection{Prefix: []byte(m.prefix), Into: []byte(cmp.Or(m.into, m.prefix))}
}

// admitBackup returns a backup from its start, unless it has keys that the cluster may not store yet. The caller must call release, also
// after an error.
func (m move) admitBackup(ctx context.Context, c *client.Client, in io.Reader) (backup io.Reader, release func(), err error) {
	release = func() {}
	var needsCheck bool
	backup, err = routine.Await(ctx, func() (whole io.Reader, _ error) {
		whole, needsCheck, _ = m.selection().Peek(in) // the node names what is wrong with a header
		return whole, nil
	})
	if err != nil || !needsCheck {
		return backup, release, err
	}
	err = belowRedisLevel(ctx, c, func() error {
		if file, ok := in.(*os.File); ok && cli.IsRegular(file) {
			return m.selection().Check(io.NewSectionReader(file, 0, math.MaxInt64))
		}
		copied, err := spool(ctx, io.NopCloser(backup), false)
		if err != nil {
			return err
		}
		backup, release = copied.again, copied.close
		if err := m.selection().Check(copied.first); err != nil {
			return err
		}
		_, err = copied.again.Seek(0, io.SeekStart)
		return err
	})
	return backup, release, err
}

// admitMoment returns an error if a moment has keys that the cluster may not store yet.
func (m move) admitMoment(ctx context.Context, c *client.Client, moment *archive.Moment) error {
	return belowRedisLevel(ctx, c, func() error { return checkMerged(ctx, moment, m.prefix, m.selection().Check) })
}

// checkMerged calls check with a backup of the keys of a moment that have a prefix.
func checkMerged(ctx context.Context, moment *archive.Moment, prefix string, check func(backup io.Reader) error) error {
	backup, w := io.Pipe()
	checked := make(chan error, 1)
	go func() {
		checked <- check(backup)
		_ = backup.Close() // ends the merge
	}()
	_, err := moment.Write(ctx, w, prefix, nil)
	w.CloseWithError(err)
	return <-checked
}
