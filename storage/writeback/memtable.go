package writeback

import (
	"bytes"
	"cmp"
	"math"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// memTable has the writes of some commits, with all versions that views may need. Its entries hold no pointers, so the garbage
// collector does not scan them.
type memTable struct {
	index    table             // newest entry by hash tag of the key
	keys     []ref             // newest version of each key, in order of arrival, so that flushes are deterministic
	prefixes map[keyPrefix]int // position in lists
	lists    []prefixKeys
	arena    arena
	bytes    int // of the newest versions, as Batch.Size counts them: the size of the batch that a flush writes
}

// keyPrefix is the first bytes of a key: the partition and the record type. Scans rarely span several prefixes. A short key is
// padded with zeros, so prefixes are ordered like their keys.
type keyPrefix uint32

const prefixBytes = 3

func prefixOf(key []byte) keyPrefix {
	var b [prefixBytes]byte
	copy(b[:], key)
	return keyPrefix(b[0])<<16 | keyPrefix(b[1])<<8 | keyPrefix(b[2])
}

// firstKey returns the first key that may have the prefix.
func (p keyPrefix) firstKey() []byte {
	key := []byte{byte(p >> 16), byte(p >> 8), byte(p)}
	if byte(p) == 0 {
		return key[:engine.MinKeyBytes]
	}
	return key
}

// lastPrefix returns the last prefix that may have keys before end.
func lastPrefix(end []byte) keyPrefix {
	switch {
	case end == nil:
		return 1<<(8*prefixBytes) - 1
	case len(end) == prefixBytes && end[prefixBytes-1] != 0, len(end) < prefixBytes && prefixOf(end) > 0:
		return prefixOf(end) - 1 // a scan of one whole prefix
	}
	return prefixOf(end)
}

// keyNumber is the position of a key in memTable.keys.
type keyNumber uint32

// prefixKeys has the keys with one prefix, in order of arrival.
type prefixKeys struct {
	prefix keyPrefix
	keys   []keyNumber
	order  *keyOrder // nil while there are few
}

// version is the result of one commit for a key.
type version struct {
	commit  uint64
	value   []byte
	deleted bool
	created bool // the key is in neither an older memtable nor the inner engine: its deletion need not be flushed
	omitted int  // in the cache: bytes that are missing at the end of value
}

// isNoop reports whether v changes nothing in the inner engine.
func (v *version) isNoop() bool { return v.deleted && v.created }

// newest is higher than any commit number.
const newest = math.MaxUint64

// newMemTable returns a memtable whose index has room for a number of keys.
func newMemTable(keys int) *memTable {
	return &memTable{index: newTable(keys), prefixes: make(map[keyPrefix]int)}
}

// find returns the newest entry of key up to a commit number, or 0 if there is none.
func (m *memTable) find(t tag, key []byte, number uint64) ref {
	return m.findFrom(m.index.get(t), key, number)
}

// findFrom is find in the chain of entries that starts at r.
func (m *memTable) findFrom(r ref, key []byte, number uint64) ref {
	for r != 0 {
		e := m.arena.at(r)
		if e.commit() <= number && bytes.Equal(e.key(), key) {
			return r
		}
		r = e.next()
	}
	return 0
}

// get returns the newest version of key up to a commit number, or false if there is none. m may be nil.
func (m *memTable) get(t tag, key []byte, number uint64) (version, bool) {
	if m == nil {
		return version{}, false
	}
	r := m.find(t, key, number)
	if r == 0 {
		return version{}, false
	}
	return m.arena.at(r).version(), true
}

// put adds a copy of a version. The previous version is dropped if it is newer than newestView, since no view can see it.
// absent says that the key is known to be absent from older memtables and the inner engine.
func (m *memTable) put(t tag, key []byte, v version, newestView uint64, absent bool) {
	slot := m.index.slot(t)
	head := slot.entry
	was := m.findFrom(head, key, newest)
	next, at := head, keyNumber(len(m.keys))
	if was != 0 {
		old := m.arena.at(was)
		at, v.created = old.keyNumber(), old.created()
		if prior := old.version(); !prior.isNoop() {
			m.bytes -= cost(key, len(prior.value))
		}
		if was == head && old.commit() > newestView {
			next = old.next()
		}
	}
	v.created = v.created || absent
	r := m.arena.add(next, t, at, key, v)
	slot.entry = r
	if !v.isNoop() {
		m.bytes += cost(key, len(v.value))
	}
	if was != 0 {
		m.keys[at] = r
		return
	}
	m.keys = append(m.keys, r)
	m.addToPrefix(prefixOf(key), at)
}

// addToPrefix adds a new key to the list of its prefix.
func (m *memTable) addToPrefix(p keyPrefix, n keyNumber) {
	at, known := m.prefixes[p]
	if !known {
		at = len(m.lists)
		m.prefixes[p] = at
		if at < cap(m.lists) {
			m.lists = m.lists[:at+1] // reuse its memory
			m.lists[at] = prefixKeys{prefix: p, keys: m.lists[at].keys[:0]}
		} else {
			m.lists = append(m.lists, prefixKeys{prefix: p})
		}
	}
	list := &m.lists[at]
	if list.keys = append(list.keys, n); len(list.keys) == orderedFrom {
		list.order = new(keyOrder)
	}
}

// firstList returns the keys of the first prefix of a range in the direction of a scan, the zero value if it has none. Later writes only
// append to the keys, so they can be read without a lock. If the range has more prefixes, border is the first key of the higher of the
// first two.
func (m *memTable) firstList(r engine.KeyRange, reverse bool) (list prefixKeys, border []byte) {
	from, to := prefixOf(r.Start), lastPrefix(r.End)
	if from == to {
		if at, known := m.prefixes[from]; known {
			list = m.lists[at]
		}
		return list, nil
	}
	var first, second *prefixKeys
	for i := range m.lists {
		switch l := &m.lists[i]; {
		case l.prefix < from || l.prefix > to:
		case first == nil || l.prefix < first.prefix != reverse:
			first, second = l, first
		case second == nil || l.prefix < second.prefix != reverse:
			second = l
		}
	}
	if first != nil {
		list = *first
	}
	if second != nil {
		border = max(first.prefix, second.prefix).firstKey()
	}
	return list, border
}

// cost is the size of a write as engine.Batch.Size counts it.
func cost(key []byte, value int) int { return len(key) + value + engine.WriteOverhead }

// each calls fn for the newest version of each key in order of arrival, until fn returns an error.
func (m *memTable) each(fn func(e entry) error) error {
	for _, r := range m.keys {
		if err := fn(m.arena.at(r)); err != nil {
			return err
		}
	}
	return nil
}

// collect appends the newest entries, up to a commit number, of the keys in [start, end). They are not sorted.
func (m *memTable) collect(entries []entry, start, end []byte, number uint64) []entry {
	from, to := prefixOf(start), lastPrefix(end)
	for i := range m.lists {
		if p := m.lists[i].prefix; p >= from && p <= to {
			entries = m.collectKeys(entries, m.lists[i].keys, start, end, number)
		}
	}
	return entries
}

func (m *memTable) collectKeys(entries []entry, keys []keyNumber, start, end []byte, number uint64) []entry {
	for _, n := range keys {
		r := m.keys[n]
		key := m.arena.at(r).key()
		if bytes.Compare(key, start) < 0 || end != nil && bytes.Compare(key, end) >= 0 {
			continue
		}
		if r = m.findFrom(r, key, number); r != 0 {
			entries = append(entries, m.arena.at(r))
		}
	}
	return entries
}

// sortByKey sorts entries by key. Of several entries with the same key it keeps the first.
func sortByKey(entries []entry) []entry {
	slices.SortStableFunc(entries, func(a, b entry) int { return bytes.Compare(a.key(), b.key()) })
	return slices.CompactFunc(entries, func(a, b entry) bool { return bytes.Equal(a.key(), b.key()) })
}

// sortedWrites returns the memtable's changes by ascending keys, so that the inner engine's own sort takes one pass. It sorts each prefix
// by itself, because its keys fit into the processor's cache, and often arrive in order.
func (m *memTable) sortedWrites() []engine.Write {
	writes := make([]engine.Write, 0, len(m.keys))
	for _, list := range slices.SortedFunc(slices.Values(m.lists), func(a, b prefixKeys) int { return cmp.Compare(a.prefix, b.prefix) }) {
		from := len(writes)
		for _, n := range list.keys {
			if e := m.arena.at(m.keys[n]); !e.deleted() || !e.created() {
				writes = append(writes, engine.Write{Key: e.key(), Value: e.value(), Deleted: e.deleted()})
			}
		}
		slices.SortFunc(writes[from:], func(a, b engine.Write) int { return bytes.Compare(a.Key, b.Key) })
	}
	return writes
}

// writeTo writes the memtable to the inner engine at once, so a crash keeps all of it or nothing.
func (m *memTable) writeTo(inner engine.Engine) error {
	writes := m.sortedWrites()
	if bulk, ok := inner.(engine.BulkWriter); ok {
		return bulk.WriteAll(writes)
	}
	b := inner.Batch()
	defer b.Discard()
	for _, w := range writes {
		var err error
		if w.Deleted {
			err = b.Delete(w.Key)
		} else {
			err = b.Set(w.Key, w.Value)
		}
		if err != nil {
			return err
		}
	}
	return b.Commit()
}

// clear empties the memtable for reuse. shared says that somebody may still use slices of its arena.
func (m *memTable) clear(shared bool) {
	const small = 4096
	if len(m.index.slots) > small {
		*m = *newMemTable(0)
		return
	}
	m.index.clear()
	clear(m.prefixes)
	m.keys, m.lists, m.bytes = m.keys[:0], m.lists[:0], 0
	if shared {
		m.arena = arena{}
	}
	m.arena.clear()
}
