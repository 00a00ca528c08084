package backups

import (
	"context"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/requests/indexes"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/storage/command"
)

// IndexRegistry has the definitions of the cluster's field indexes. It is an *indexes.Registry.
type IndexRegistry interface {
	Current(ctx context.Context) (fieldindex.Set, error)
	Replace(ctx context.Context, restore uint64, definitions []fieldindex.Definition, running func() error) error
	Revert(ctx context.Context, restore uint64) error
}

// definitionsTime is how long the metadata group may be without a leader while definitions are read or changed.
const definitionsTime = 20 * time.Second

// addIndexes adds the present definitions to the header of a backup of all keys, or of changes.
func (b *Taker) addIndexes(ctx context.Context, h *backupfile.Header) error {
	ctx, cancel := context.WithTimeout(ctx, definitionsTime)
	defer cancel()
	set, err := b.cfg.Indexes.Current(ctx)
	if err != nil {
		return fmt.Errorf("read the definitions of the indexes: %w", backupError(err))
	}
	h.Indexes = set.Definitions()
	return nil
}

// checkIndexes returns an error unless this build can create the indexes of a header, in a cluster at a feature level.
func checkIndexes(h *backupfile.Header, level feature.Level) error {
	if err := indexes.Check(h.Indexes); err != nil {
		const detail = `%w: this build cannot create its indexes (%v); use a newer one, or restore only the keys with --all-keys`
		return fmt.Errorf(detail, ErrBadBackup, err)
	}
	for _, d := range h.Indexes {
		if d.HasDecimal() && level < feature.Totals {
			const detail = `%w: its index %s has a field of the type decimal, which needs feature level %d, and this cluster is at %d; ` +
				`finish its upgrade with "ringkv upgrade finish", or restore only the keys with --all-keys`
			return fmt.Errorf(detail, ErrBadBackup, d.Name, feature.Totals, level)
		}
	}
	return nil
}

// adoptIndexes gives the cluster the definitions of a header, if that has the member. running is that of IndexRegistry.Replace.
func (l *loader) adoptIndexes(ctx context.Context, h *backupfile.Header, running func() error) error {
	if h.Indexes == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, definitionsTime)
	defer cancel()
	if err := l.cfg.Indexes.Replace(ctx, l.id, h.Indexes, running); err != nil {
		return fmt.Errorf("store the definitions of the indexes: %w", err)
	}
	return nil
}

// restoreIndexes is adoptIndexes for a restore that has begun in all partitions. After the seal it changes nothing: the definitions are
// stored by then, and clients may have changed them since.
func (l *loader) restoreIndexes(ctx context.Context, h *backupfile.Header) error {
	if l.loaded[decider] {
		return nil
	}
	return l.adoptIndexes(ctx, h, func() error {
		state, err := l.step(ctx, decider, command.Restore{Step: command.RestoreState, ID: 1})
		loading := state.Count&command.RestoreLoading != 0 && state.Count&command.RestoreGivenUp == 0
		if err == nil && (uint64(state.Version) != l.id || !loading) {
			return refusalOf(command.RestoreLoad, decider)
		}
		return err
	})
}

// followIndexes is adoptIndexes for the step of a standby. It comes before the announcement, so that a failure here leaves a standby
// that can be promoted.
func (s *Standby) followIndexes(ctx context.Context, l *loader, from string, to standby.Point, h *backupfile.Header) error {
	return l.adoptIndexes(ctx, h, func() error {
		state, err := s.state(ctx, decider)
		if err != nil {
			return err
		}
		status := statusOf(state)
		isNext := status.Applied.Cursor == from && (status.Applying.Cursor == "" || status.Applying.Cursor == to.Cursor)
		if uint64(state.Version) != l.id || status.State != standby.Following || !isNext {
			return conflict(status)
		}
		return nil
	})
}

// revertIndexes takes back the definitions of a restore or a standby that is undone.
func (r *Restorer) revertIndexes(ctx context.Context, id uint64) error {
	ctx, cancel := context.WithTimeout(ctx, definitionsTime)
	defer cancel()
	if err := r.cfg.Indexes.Revert(ctx, id); err != nil {
		return fmt.Errorf("the keys are deleted, but the indexes of the backup are not; repeat %s: %w", undoCommand, err)
	}
	return nil
}
