package locktable

import (
	"bytes"

	"github.com/tidwall/btree"

	"github.com/ringkv/ringkv/storage/command"
)

// A request for a range must find the locked keys in it. A transaction may request 128 ranges by its appends, and each prepared one holds
// two keys for each. So a scan of all locks for each range would be quadratic. The table sorts its keys once a range meets many, and keeps
// them sorted until few are left. Partitions without ranges never pay for that.
const (
	sortedFrom  = 64 // locked names
	sortedUntil = 16
)

// keysIn visits the entries of the keys in span, in any order.
func (l *Table) keysIn(span command.Span, visit func(*entry)) {
	if l.sorted == nil && l.exclusive+l.shared >= sortedFrom {
		const degree = 16
		less := func(a, b *entry) bool { return bytes.Compare(a.name, b.name) < 0 }
		l.sorted = btree.NewBTreeGOptions(less, btree.Options{Degree: degree, NoLocks: true})
		l.eachEntry(l.index)
	}
	if l.sorted != nil {
		l.sorted.Ascend(&entry{name: span.Start}, func(h *entry) bool {
			if bytes.Compare(h.name, span.End) >= 0 {
				return false
			}
			visit(h)
			return true
		})
		return
	}
	l.eachEntry(func(h *entry) {
		if h.space == command.ItemSpace && span.Contains(h.name) {
			visit(h)
		}
	})
}

func (l *Table) eachEntry(visit func(*entry)) {
	for _, h := range l.buckets {
		for ; h != nil; h = h.next {
			visit(h)
		}
	}
}

// index adds a new entry to the sorted keys, if the table has them.
func (l *Table) index(h *entry) {
	if l.sorted != nil && h.space == command.ItemSpace {
		l.sorted.Set(h)
	}
}

// unindex undoes index. It must precede the reuse of the entry, which changes its name.
func (l *Table) unindex(h *entry) {
	switch {
	case l.sorted == nil:
	case l.exclusive+l.shared < sortedUntil:
		l.sorted = nil
	case h.space == command.ItemSpace:
		l.sorted.Delete(h)
	}
}
