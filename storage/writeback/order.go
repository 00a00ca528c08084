package writeback

import (
	"bytes"
	"slices"
	"sort"
	"sync"

	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// orderedFrom is the number of keys from which on a prefix has a keyOrder. A scan sorts fewer keys itself.
	orderedFrom = 32
	// runKeys is the length at which a run of a keyOrder is split, so that an insertion moves little memory.
	runKeys = 128
)

// keyOrder has the keys of one prefix of a memtable in byte order. Scans insert the keys that have arrived since the last scan. So a
// write pays nothing for the order, and a scan pays for the keys that it reads, not for all keys of the prefix.
type keyOrder struct {
	mu   sync.Mutex // guards the fields below; locked before Engine.mu
	keys int        // how many of prefixKeys.keys are inserted
	runs [][]entry  // some version of each key; no run is empty
}

// position returns the place of the first key that is not before key. If there is none, that is the end of the last run.
func (o *keyOrder) position(key []byte) (run, at int) {
	run = sort.Search(len(o.runs)-1, func(i int) bool { return bytes.Compare(o.runs[i+1][0].key(), key) > 0 })
	keys := o.runs[run]
	return run, sort.Search(len(keys), func(i int) bool { return bytes.Compare(keys[i].key(), key) >= 0 })
}

func (o *keyOrder) insert(e entry) {
	if o.keys++; len(o.runs) == 0 {
		o.runs = [][]entry{{e}}
		return
	}
	run, at := o.position(e.key())
	keys := slices.Insert(o.runs[run], at, e)
	if len(keys) >= runKeys {
		o.runs = slices.Insert(o.runs, run+1, slices.Clone(keys[runKeys/2:]))
		keys = keys[:runKeys/2]
	}
	o.runs[run] = keys
}

// first appends the first n keys of a range in the direction of a scan, or all if it has fewer.
func (o *keyOrder) first(dst []entry, r engine.KeyRange, reverse bool, n int) []entry {
	from, step := r.Start, 1
	if reverse {
		from, step = r.End, -1
	}
	run, at := o.position(from)
	if reverse && from == nil {
		run = len(o.runs) - 1
		at = len(o.runs[run])
	}
	if reverse {
		at--
	}
	for n > 0 {
		switch {
		case at < 0 && run > 0:
			run--
			at = len(o.runs[run]) - 1
		case at == len(o.runs[run]) && run+1 < len(o.runs):
			run, at = run+1, 0
		case at < 0, at == len(o.runs[run]), !r.Contains(o.runs[run][at].key()):
			return dst
		default:
			dst, at, n = append(dst, o.runs[run][at]), at+step, n-1
		}
	}
	return dst
}

// window returns the sorted entries of both memtables in a leading part of a range, about n of each. more is false if that part is
// the whole range. Otherwise rest is the other part.
func (s *readState) window(r engine.KeyRange, reverse bool, n int) (entries []entry, rest engine.KeyRange, more bool) {
	part := r
	for _, m := range [...]*memTable{s.mutable, s.immutable} {
		var border []byte
		if entries, border = s.appendFirst(entries, m, part, reverse, n); border == nil {
			continue
		}
		if more = true; reverse {
			part.Start, rest = border, engine.KeyRange{Start: r.Start, End: border}
		} else {
			part.End, rest = border, engine.KeyRange{Start: border, End: r.End}
		}
	}
	if more {
		entries = slices.DeleteFunc(entries, func(e entry) bool { return !part.Contains(e.key()) })
	}
	return sortByKey(entries), rest, more
}

// appendFirst appends the entries that s sees of a leading part of a range in m, which may be nil: of one prefix, and of about n keys at
// most. That part ends at border, which is nil if it is the whole range.
func (s *readState) appendFirst(entries []entry, m *memTable, r engine.KeyRange, reverse bool, n int) (_ []entry, border []byte) {
	if m == nil {
		return entries, nil
	}
	mu := &s.engine.mu
	mu.RLock()
	list, border := m.firstList(r, reverse)
	if list.order == nil {
		defer mu.RUnlock()
		return m.collectKeys(entries, list.keys, r.Start, r.End, s.commit), border
	}
	mu.RUnlock()

	keys := s.firstKeys(m, list, r, reverse, n)
	if len(keys) == n {
		border = keys[n-1].key()
	}
	if reverse {
		slices.Reverse(keys) // sortByKey is fastest for ascending keys
	}
	entries = slices.Grow(entries, len(keys))
	mu.RLock()
	defer mu.RUnlock()
	for _, k := range keys {
		if at := m.findFrom(m.keys[k.keyNumber()], k.key(), s.commit); at != 0 {
			entries = append(entries, m.arena.at(at))
		}
	}
	return entries, border
}

// firstKeys brings the order of a list up to date, and returns its first n keys in a range. The writer does not wait for the sorting.
func (s *readState) firstKeys(m *memTable, list prefixKeys, r engine.KeyRange, reverse bool, n int) []entry {
	o := list.order
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.keys < len(list.keys) {
		arrived := make([]entry, 0, len(list.keys)-o.keys)
		s.engine.mu.RLock()
		for _, number := range list.keys[o.keys:] {
			arrived = append(arrived, m.arena.at(m.keys[number]))
		}
		s.engine.mu.RUnlock()
		for _, e := range arrived {
			o.insert(e)
		}
	}
	return o.first(nil, r, reverse, n)
}
