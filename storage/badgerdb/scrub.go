package badgerdb

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Scrub verifies every table on the disk, and what the page cache has of it. It brings nothing into that cache. It marks damaged tables
// for Salvage, and returns a *CorruptError for the first. It does not report lost ranges. After each table Scrub calls pace, if it is not
// nil, with the table's size, and returns its error. Scrub writes the engine's other files again. It may be called from any goroutine.
func (e *Engine) Scrub(ctx context.Context, pace func(bytes int) error) (first error) {
	if e.usable() == nil {
		err := errors.Join(e.tree.refresh(), e.state.refresh())
		if err != nil {
			e.tree.logger.Warn("the scrub could not write MANIFEST, LOST or STATE again; the old file stays", "err", err)
		}
		e.tree.board.Report(jobs.Manifest, err)
	}
	for _, t := range e.tables() {
		if err := ctx.Err(); err != nil {
			return context.Cause(ctx)
		}
		err := e.scrubTable(t)
		switch {
		case err == nil, t.retired.Load(): // a compaction has removed it
		case errors.Is(err, engine.ErrCorrupt):
			t.markDamaged()
			first = cmp.Or(first, err)
		default:
			return err
		}
		if pace != nil {
			if err := pace(int(t.size())); err != nil {
				return err
			}
		}
	}
	return first
}

func (e *Engine) scrubTable(t *tableFile) error {
	if e.closed.Load() {
		return engine.ErrClosed
	}
	if t.retired.Load() || !t.tryHold() {
		return nil
	}
	defer t.release()
	disk := fileReader{fs: e.fs, direct: true}
	defer disk.close()
	onDisk, err := disk.check(t)
	if err != nil {
		return err
	}
	err = t.store.files.use(t, func(f reader) error {
		t.store.probePageCache(f)
		return compareCached(f, t.path, onDisk.data)
	})
	if err != nil {
		return err
	}
	return t.usable() // a read may have met damage that is gone; merges refuse the table until Salvage has replaced it
}

// compareCached returns an error if a page of a file in the page cache differs from the verified contents.
func compareCached(f reader, path string, contents []byte) error {
	cached, _ := splitCached(f, span{size: len(contents)})
	buffer := make([]byte, min(len(contents), readBytes))
	for _, s := range cached {
		for at, end := s.at, min(s.at+s.size, len(contents)); at < end; at += len(buffer) {
			part := buffer[:min(len(buffer), end-at)]
			if err := readAt(f, path, part, at); err != nil {
				return err
			}
			if !bytes.Equal(part, contents[at:][:len(part)]) {
				return corrupt(path, int64(at), "the page cache differs from the disk")
			}
		}
	}
	return nil
}

// BackgroundBytes counts the bytes of the pages that views from Background have read since Open. It may be called from any goroutine.
func (e *Engine) BackgroundBytes() int64 { return e.tree.backgroundBytes.Load() }

// DamageFound holds a token after a read, a compaction or Scrub has met a damaged table. Compactions that need the table fail until Salvage
// has replaced it. Reads of lost ranges add no token.
func (e *Engine) DamageFound() <-chan struct{} { return e.tree.damageFound }

// Salvage replaces each table that was found damaged by one with its intact blocks. Before that it records the keys of the other blocks as
// lost; see Lost. Salvage may run concurrently with everything but Close.
func (e *Engine) Salvage() error {
	if err := e.compactor.salvageAll(); err != nil {
		return fmt.Errorf("replace damaged tables: %w", err)
	}
	return nil
}

// tables returns the current tables. A compaction may remove their files, unless the caller holds them.
func (e *Engine) tables() []*tableFile {
	l, err := e.tree.acquire()
	if err != nil {
		return nil
	}
	defer l.release()
	return l.all()
}
