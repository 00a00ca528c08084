package storage

import (
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// A scan is costly, and its span is remembered, if it steps over so many expired keys or bytes that nobody needs.
	costlyKeys  = 64
	costlyBytes = 256 << 10
	// After maxUnneededBytes of long values a scan asks the engine only for keys, and looks up their heads, which the engine caches. For
	// short values that would be slower.
	maxUnneededBytes = 1 << 20
	longValueBytes   = 4 << 10
)

// rangeScan visits the keys of a range in a transaction. The worker of every replica waits for it, so its work must not be repeated for each
// entry. No limit may end it early: a replica that has purged the expired keys must find the same (T5).
type rangeScan struct {
	partitionSource
	values bool // visit needs whole items
	visit  func(key []byte, rec *layout.Item) (bool, error)

	found    []knownKey
	stopped  bool // by visit
	keysOnly bool // of the engine's scans
	expired  int  // keys that the engine has returned in vain
	unneeded int  // the same in bytes, with the values that visit does not need
}

func (s *partitionSource) scan(span command.Span, values bool, visit func(key []byte, rec *layout.Item) (bool, error)) (err error) {
	r := rangeScan{partitionSource: *s, values: values, visit: visit}
	start, end := string(span.Start), string(span.End)
	for from := start; from < end && !r.stopped; {
		until, keys, known := s.p.known.piece(from, end)
		if known {
			err = r.fromMemory(keys)
		} else {
			until, err = r.fromEngine(from, until)
		}
		if err != nil {
			return err
		}
		from = until
	}
	if r.expired >= costlyKeys || r.unneeded >= costlyBytes {
		if r.stopped {
			end = r.found[len(r.found)-1].key + "\x00"
		}
		s.p.known.add(start, end, r.found)
	}
	return nil
}

func (r *rangeScan) fromMemory(keys []knownKey) (err error) {
	for i := 0; i < len(keys) && !r.stopped && err == nil; i++ {
		key, rec := []byte(keys[i].key), keys[i].head()
		if r.p.expired(key, &rec) {
			continue
		}
		if r.values {
			if rec, err = r.lookup(key, true); err != nil {
				return err
			}
		}
		err = r.pass(key, &rec)
	}
	return err
}

// fromEngine scans [start, end), or a beginning of that. It returns where it has ended.
func (r *rangeScan) fromEngine(start, end string) (until string, err error) {
	until = end
	items := itemRange(r.p.id, []byte(start), []byte(end))
	err = r.r.Scan(items.Start, items.End, r.keysOnly, func(k, value []byte) (_ bool, err error) {
		key := k[layout.PrefixBytes:]
		var rec layout.Item
		if r.keysOnly {
			rec, err = r.lookup(key, false)
		} else {
			rec, err = layout.DecodeItem(value)
		}
		switch {
		case err != nil:
		case r.p.expired(key, &rec):
			r.expired++
			r.unneeded += len(value)
		case r.values:
			err = r.pass(key, &rec)
		default:
			r.unneeded += len(value)
			err = r.pass(key, &rec)
		}
		if !r.values && len(value) >= longValueBytes && r.unneeded >= maxUnneededBytes {
			r.keysOnly, until = true, string(key)+"\x00"
			return false, err
		}
		return !r.stopped, err
	})
	return until, err
}

// lookup returns the item of a key that is stored, or only its head.
func (r *rangeScan) lookup(key []byte, whole bool) (rec layout.Item, err error) {
	if whole {
		rec, err = r.p.lookup(r.r, key)
	} else {
		rec, err = r.p.lookupHead(r.r, key)
	}
	if err == nil && !rec.Exists() {
		err = layout.Missing(engine.ErrNotFound, r.p.id, key)
	}
	return rec, err
}

func (r *rangeScan) pass(key []byte, rec *layout.Item) error {
	r.found = append(r.found, newKnownKey(key, rec))
	more, err := r.visit(key, rec)
	r.stopped = !more
	return err
}
