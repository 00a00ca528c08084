package badgerdb

import (
	"bytes"
	"errors"

	"github.com/ringkv/ringkv/storage/engine"
)

// With Config.CheckBytes and Config.Salvage, the caller's start may read tables that Open has not verified. Until Started, a read that
// meets damage salvages the table and goes on. So the caller sees what it would see if Open had salvaged the table.

// maxSalvages is how often Open or one read salvages. It ends the attempts on a disk that damages new tables too.
const maxSalvages = 100

// Started tells the engine that the caller has read what it needs to start, and watches DamageFound. Reads then salvage no more.
func (e *Engine) Started() { e.tree.salvageForRead.Store(nil) }

// mended reports whether a read that has failed so often should be repeated, since the damaged table is replaced.
func (t *tree) mended(err error, failures int) bool {
	salvage := t.salvageForRead.Load()
	if salvage == nil || failures > maxSalvages {
		return false
	}
	if _, ok := errors.AsType[*CorruptError](err); !ok {
		return false
	}
	t.logger.Error("a table is damaged; setting it aside, and keeping its intact entries", "err", err)
	return (*salvage)() == nil
}

// scanMending is scanParts. After a salvage it goes on behind the last key that it has passed to fn.
func (v *view) scanMending(r engine.KeyRange, reverse, keysOnly bool, fn visitFunc) error {
	var refused error // by fn
	visit := func(key, value []byte, deleted bool) (more bool, _ error) {
		if reverse {
			r.End = bytes.Clone(key)
		} else {
			r.Start = keyAfter(key)
		}
		more, refused = fn(key, value, deleted)
		return more, refused
	}
	for failures := 1; ; failures++ {
		if err := v.scanParts(r, reverse, keysOnly, visit); err == nil || refused != nil || !v.tree.mended(err, failures) {
			return err
		}
	}
}
