package writeback

import "github.com/ringkv/ringkv/storage/engine"

// keyOverhead is about how many bytes a memtable has for each key outside of its arena: in the index and in the lists of keys.
const keyOverhead = 32

var _ engine.Retainer = (*view)(nil)

// Retained calls visit for each memtable that the engine has dropped and the view keeps alive, with its size. Views that share a memtable
// pass the same id. It may be called while the view is read, and after Close.
func (v *view) Retained(visit func(id any, bytes int64)) {
	e := v.engine
	e.mu.RLock()
	mutable, immutable := e.current.mutable, e.current.immutable
	e.mu.RUnlock()
	for _, m := range [...]*memTable{v.mutable, v.immutable} {
		if m != nil && m != mutable && m != immutable { // nothing writes to it any more
			visit(m, int64(m.arena.bytes+keyOverhead*len(m.keys)))
		}
	}
}
