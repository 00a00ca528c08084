package storage

import (
	"cmp"
	"slices"
	"sort"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	// maxKnownBytes limits the memory of a partition's knownSpans. It holds the 1,001 keys of a count if they have up to 80 bytes.
	maxKnownBytes = 128 << 10
	// maxKnownTotal limits that of all partitions of a Batch, which are those of a node.
	maxKnownTotal = 8 << 20
	// The memory of a key and of a span, beside their strings. That of a span is set high, so that there are few of them.
	knownKeyBytes  = 48
	knownSpanBytes = 512
)

// knownSpans remembers the keys of spans that were costly to read: they had many expired keys, or long values that the reader did not need.
// Later ranges take these spans from memory. It is a cache, and replicas differ in it, so it must never change a result: each write of an
// item updates it.
type knownSpans struct {
	spans   []knownSpan // sorted and disjoint
	uses    uint64
	bytes   int // memory of spans, or more
	counted int // the part of a knownTotal
}

// knownTotal limits the memory of the knownSpans of several partitions.
type knownTotal struct {
	all   []*knownSpans // by the time of their first span; also those of partitions that were closed since
	bytes int
}

// count takes over the size of k, and empties the oldest knownSpans until the rest fits. None of them may be in use by a scan.
func (t *knownTotal) count(k *knownSpans) {
	if k.counted == 0 && k.bytes > 0 {
		t.all = append(t.all, k)
	}
	t.bytes, k.counted = t.bytes+k.bytes-k.counted, k.bytes
	for ; t.bytes > maxKnownTotal; t.all = t.all[1:] {
		t.bytes -= t.all[0].counted
		*t.all[0] = knownSpans{}
	}
}

// knownSpan has every stored key in [start, end) that has not expired. It may have expired ones too.
type knownSpan struct {
	start, end string
	keys       []knownKey // ascending
	keyBytes   int        // memory of keys
	lastUse    uint64
}

// knownKey is an item without its value and content type.
type knownKey struct {
	key        string
	version    command.Version
	expiresAt  command.Millis
	length     uint64
	chunked    bool
	protection command.OpFailure
}

func newKnownKey(key []byte, rec *layout.Item) knownKey {
	return knownKey{string(key), rec.Version, rec.ExpiresAt, rec.Length, rec.Chunked, cmp.Or(rec.Protection, command.ProtectionOf(rec.ContentType))}
}

func (k *knownKey) head() layout.Item {
	return layout.Item{Version: k.version, ExpiresAt: k.expiresAt, Length: k.length, Chunked: k.chunked, Protection: k.protection}
}

// search returns the position of the first key at or after key, and whether that is key.
func (s *knownSpan) search(key string) (int, bool) {
	return slices.BinarySearchFunc(s.keys, key, func(k knownKey, key string) int { return cmp.Compare(k.key, key) })
}

func (s *knownSpan) setKeys(keys []knownKey) {
	s.keys, s.keyBytes = keys, 0
	for i := range keys {
		s.keyBytes += knownKeyBytes + len(keys[i].key)
	}
}

// after returns the position of the first span that ends after key.
func (k *knownSpans) after(key string) int {
	return sort.Search(len(k.spans), func(i int) bool { return k.spans[i].end > key })
}

// piece returns where the first piece of [start, end) ends: a part that is known, with its keys, or one that is not.
func (k *knownSpans) piece(start, end string) (until string, keys []knownKey, known bool) {
	at := k.after(start)
	if at == len(k.spans) {
		return end, nil, false
	}
	s := &k.spans[at]
	if s.start > start {
		return min(s.start, end), nil, false
	}
	k.uses++
	s.lastUse = k.uses
	from, _ := s.search(start)
	to, _ := s.search(end)
	return min(s.end, end), s.keys[from:to], true
}

// add remembers the keys of [start, end), together with the spans that it overlaps or touches.
func (k *knownSpans) add(start, end string, keys []knownKey) {
	from := sort.Search(len(k.spans), func(i int) bool { return k.spans[i].end >= start })
	to := sort.Search(len(k.spans), func(i int) bool { return k.spans[i].start > end })
	if from < to {
		first, last := &k.spans[from], &k.spans[to-1]
		before, _ := first.search(start)
		behind, _ := last.search(end)
		start, end, keys = min(start, first.start), max(end, last.end), slices.Concat(first.keys[:before], keys, last.keys[behind:])
	}
	k.uses++
	s := knownSpan{start: start, end: end, lastUse: k.uses}
	s.setKeys(keys)
	k.spans = slices.Replace(k.spans, from, to, s)
	k.shrink()
}

// update notes that a key is stored, or removed if rec is nil.
func (k *knownSpans) update(key []byte, rec *layout.Item) {
	if len(k.spans) == 0 {
		return
	}
	name := string(key)
	at := k.after(name)
	if at == len(k.spans) || k.spans[at].start > name {
		return
	}
	s := &k.spans[at]
	switch i, found := s.search(name); {
	case found && rec != nil:
		s.keys[i] = newKnownKey(key, rec)
	case found:
		s.keys, s.keyBytes = slices.Delete(s.keys, i, i+1), s.keyBytes-knownKeyBytes-len(key)
		if len(s.keys) < cap(s.keys)/2 {
			s.keys = append([]knownKey(nil), s.keys...) // keyBytes does not count the capacity
		}
	case rec != nil:
		s.keys, s.keyBytes = slices.Insert(s.keys, i, newKnownKey(key, rec)), s.keyBytes+knownKeyBytes+len(key)
		k.shrink()
	}
}

// shrink forgets the spans that were not used for the longest time, until the rest fits. Of the last one it keeps the beginning, where
// ranges begin to read.
func (k *knownSpans) shrink() {
	for {
		size, oldest := 0, 0
		for i := range k.spans {
			s := &k.spans[i]
			size += knownSpanBytes + len(s.start) + len(s.end) + s.keyBytes
			if s.lastUse < k.spans[oldest].lastUse {
				oldest = i
			}
		}
		switch s := &k.spans[oldest]; {
		case size <= maxKnownBytes:
			k.bytes = size
			return
		case len(k.spans) > 1:
			k.spans = slices.Delete(k.spans, oldest, oldest+1)
		default:
			keep := len(s.keys) * 7 / 8
			s.end = s.keys[keep].key
			s.setKeys(slices.Clone(s.keys[:keep]))
		}
	}
}
