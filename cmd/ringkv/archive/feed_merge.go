package archive

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/ringkv/ringkv/storage/command"
)

// emitWhole emits a file that has whole partitions. It has no deletions for them, so they come from the previous restore point.
func (f *feed) emitWhole(ctx context.Context, v *verifiedFile) error {
	if key := []byte(f.Prefix); f.isHistory && (!v.isWhole(key) || !v.keys.isNew(key, false)) {
		return f.emitFile(ctx, v, nil)
	}
	if f.archive.Catalog == nil {
		if err := f.relist(ctx); err != nil || f.presence != present || v.Number > f.limit() {
			return err
		}
	}
	var deleted [][]byte
	err := f.retry(ctx, func() (err error) {
		deleted, err = f.deletedBy(ctx, func(key []byte) bool { return v.isWhole(key) && v.keys.isNew(key, false) })
		return err
	})
	if err != nil {
		if ctx.Err() != nil || !isDueToFiles(err) {
			return err
		}
		reason := fmt.Sprintf("the next file has whole partitions, and their deleted keys cannot be determined: %v", err)
		f.failed[v.Name] = &GapError{From: f.at.File, To: v.File, Reason: reason}
		return nil
	}
	return f.emitFile(ctx, v, deleted)
}

// isDueToFiles reports whether an error comes from what the archive contains or lacks, and not from an unreachable target.
func isDueToFiles(err error) bool { return isDamage(err) || errors.Is(err, fs.ErrNotExist) }

// deletedBy returns the selected keys of the feed's restore point that are gone in a later one.
func (f *feed) deletedBy(ctx context.Context, isGone func(key []byte) bool) (deleted [][]byte, err error) {
	m, err := f.archive.withNames().Moment(Number(f.at.Number))
	if err != nil {
		return nil, err
	}
	collect := func(rec *command.RestoredRecord) error {
		if f.selects(rec) && isGone(rec.Item.Key) {
			deleted = append(deleted, bytes.Clone(rec.Item.Key))
		}
		return nil
	}
	err = f.merge(ctx, m, collect)
	if err == nil || !isDamage(err) {
		return deleted, err
	}
	if err := f.check(ctx, m); err != nil { // it finds a chain around the damage
		return nil, err
	}
	deleted = nil
	err = f.merge(ctx, m, collect)
	return deleted, err
}

func (f *feed) merge(ctx context.Context, m *Moment, record func(*command.RestoredRecord) error) error {
	_, stored := m.Stored()
	f.total += stored
	_, _, err := m.archive.merge(ctx, m.chain, f.countRead, sink{record, func() error { return nil }})
	return err
}

// check verifies the files of a restore point, and leaves out the damaged ones that others replace.
func (f *feed) check(ctx context.Context, m *Moment) error {
	_, stored := m.Stored()
	f.total += stored
	return f.retry(ctx, func() error {
		_, err := m.Check(ctx, f.countRead)
		for i := 0; i < len(m.Damaged) && err == nil; i++ {
			f.warn(fmt.Errorf("other files replace a damaged one: %w", m.Damaged[i]))
		}
		return err
	})
}

// emitState emits a reset, all selected keys of a checked restore point, and its commit. As in emitFile, a failure ends the query.
func (f *feed) emitState(ctx context.Context, m *Moment) error {
	return f.retry(ctx, func() error {
		p, err := f.readHeader(ctx, m.File)
		if err != nil {
			return err
		}
		if err := f.emit(&Event{Kind: Reset, At: m.File}); err != nil {
			return asSinkError(err)
		}
		if err := f.merge(ctx, m, f.recordEmitter(m.File)); err != nil {
			return err
		}
		clear(f.failed)
		return f.commit(p)
	})
}

// resetAfter emits the state at the first intact restore point after a gap. If there is none yet, it waits or returns the gap.
func (f *feed) resetAfter(ctx context.Context, gap *GapError) error {
	m, err := f.findIntact(ctx)
	if err != nil {
		return err
	}
	if m != nil {
		f.warn(fmt.Errorf("%w. The output continues with a reset", gap))
		return f.emitState(ctx, m)
	}
	stuck := fmt.Errorf("%w. There is no restore point after it until the archiver has stored a full backup", gap)
	if f.waits() {
		return f.wait(ctx, stuck)
	}
	return stuck
}

// findIntact checks the restore point that afterGap selects. If one of its files is damaged or gone, it selects again without that
// file. If it selects none, findIntact returns nil, and the last damage if there was any.
func (f *feed) findIntact(ctx context.Context) (*Moment, error) {
	a := f.archive.withNames()
	var damage error
	for i := f.afterGap(a.Catalog); i != none; i = f.afterGap(a.Catalog) {
		m := a.moment(i)
		m.byNumber = true
		err := f.check(ctx, m)
		if err == nil {
			return m, nil
		}
		failed, isFile := errors.AsType[*FileError](err)
		if ctx.Err() != nil || !isFile || !isDueToFiles(err) || errors.Is(err, ErrForeignFile) {
			return nil, err
		}
		if isDamage(err) {
			damage = err
		}
		a.Catalog = a.without(append(slices.Clone(m.Damaged), failed))
	}
	return nil, damage
}

// afterGap returns the first restore point after the feed's, or none. It is the newest one for a standby, and if a new archive has only
// lower numbers.
func (f *feed) afterGap(c *Catalog) int {
	found := none
	for i, file := range c.files {
		switch {
		case !c.restorable(i) || file.Number > f.limit():
		case file.Number > f.at.Number && f.standby == nil:
			return i
		case file.Number > f.at.Number, f.presence == lost, f.isFirst():
			found = i
		}
	}
	return found
}
