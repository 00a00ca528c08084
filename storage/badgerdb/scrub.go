package badgerdb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// Scrub reads every table and returns a *CorruptError for the first damaged one. Reads do not report all damage (DESIGN.md).
// After each table Scrub calls pace, if it is not nil, with the number of bytes read, and returns its error. Scrub may be
// called from any goroutine.
func (e *Engine) Scrub(ctx context.Context, pace func(bytes int) error) (first error) {
	for _, t := range e.tables() {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		_, err := checkTable(tablePath(e.dir, t.ID()))
		switch {
		case err == nil, !slices.Contains(e.tables(), t): // a compaction has removed it
		case errors.Is(err, engine.ErrCorrupt):
			t.damaged.Store(true)
			first = cmp.Or(first, err)
		default:
			return err
		}
		if pace != nil && first == nil {
			if err := pace(int(t.Size())); err != nil {
				return err
			}
		}
	}
	return first
}

// DamageFound holds a token after a compaction has found a damaged table. Compactions that need the table fail until Salvage has replaced it.
func (e *Engine) DamageFound() <-chan struct{} { return e.tree.damageFound }

// Salvage replaces the tables that Scrub or a compaction has found damaged. Entries may be missing afterwards, so the caller must verify
// its data. Salvage may run concurrently with everything but Close.
func (e *Engine) Salvage() error {
	if err := e.compactor.salvageAll(); err != nil {
		return fmt.Errorf("replace damaged tables: %w", err)
	}
	return nil
}

// tables returns the current tables. Their contents must not be read: a compaction may unmap them.
func (e *Engine) tables() []*tableFile {
	l, err := e.tree.acquire()
	if err != nil {
		return nil
	}
	defer l.release()
	return l.all()
}
