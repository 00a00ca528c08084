package lockqueue

import (
	"bytes"
	"sort"

	"github.com/ringkv/ringkv/storage/command"
)

// requestSpans has the locks of a request in a form that a binary search compares with a lock.
type requestSpans struct {
	locked, exclusive spanSet // the keys in its ranges, and in the exclusive ones
	keys              []Lock  // its locks in ItemSpace, ascending
}

func spansOf(r *Request) *requestSpans {
	s := &requestSpans{}
	for _, lock := range r.ranges() {
		s.locked = s.locked.add(lock.span())
		if lock.Exclusive {
			s.exclusive = s.exclusive.add(lock.span())
		}
	}
	s.keys = r.Locks[:sort.Search(len(r.Locks), func(i int) bool { return r.Locks[i].Space != command.ItemSpace })] // Merge sorts them first
	return s
}

// conflicting returns the keys in those ranges whose mode conflicts with that of lock.
func (s *requestSpans) conflicting(lock *Lock) spanSet {
	if lock.Exclusive {
		return s.locked
	}
	return s.exclusive
}

// conflictsByKey reports whether a lock on a key conflicts with lock, which is on a range.
func (s *requestSpans) conflictsByKey(lock *Lock) bool {
	i := sort.Search(len(s.keys), func(i int) bool { return bytes.Compare(s.keys[i].Key, lock.Key) >= 0 })
	for ; i < len(s.keys) && bytes.Compare(s.keys[i].Key, lock.End) < 0; i++ {
		if lock.Exclusive || s.keys[i].Exclusive {
			return true
		}
	}
	return false
}

// spanSet is a set of keys as ascending spans. None is empty, and no two overlap.
type spanSet []command.Span

// add returns the set with the keys of span, which must not start before a span that was added earlier.
func (s spanSet) add(span command.Span) spanSet {
	last := len(s) - 1
	switch {
	case span.Empty():
	case last < 0 || bytes.Compare(s[last].End, span.Start) < 0:
		return append(s, span)
	case bytes.Compare(s[last].End, span.End) < 0:
		s[last].End = span.End
	}
	return s
}

// from returns the spans that end after key.
func (s spanSet) from(key []byte) spanSet {
	return s[sort.Search(len(s), func(i int) bool { return bytes.Compare(s[i].End, key) > 0 }):]
}

func (s spanSet) contains(key []byte) bool {
	s = s.from(key)
	return len(s) > 0 && bytes.Compare(s[0].Start, key) <= 0
}

func (s spanSet) overlaps(span command.Span) bool {
	s = s.from(span.Start)
	return len(s) > 0 && bytes.Compare(s[0].Start, span.End) < 0 && !span.Empty()
}
