package writeback

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

const (
	filterBits       = 19             // the filter has 2^19 words, 4 MiB
	filterKeys       = 12 << 20       // with so many keys, it still finds about two of three absent keys
	filterStep       = 100_000        // keys read after each flush until the filter is complete: about 0.05 s
	filterStepBytes  = 32 << 20       // the most bytes of keys and values that such a step reads
	filterItemBytes  = 1 << 10        // above this mean size of an item, the filter does not pay for its scan
	filterTrialSteps = 4              // the scan reads so many full steps before it judges that size
	filterScanBytes  = int64(4 << 30) // a larger inner engine is not read for the filter
	tagsAtOnce       = 1024           // added while readers and the writer wait for the lock
)

// filter finds keys that the inner engine surely does not have, so that a new key is written without a search for an old value.
// It is a Bloom filter: each key sets three bits of one word. Engine.mu guards it; only flushes and Exclusive change it.
//
// After a start it is incomplete, and not used. Flushes then read the keys of the inner engine, some at a time, and add those that
// they write. A deleted key keeps its bits. So a filter with too many keys is emptied and filled again, unless the inner engine has
// most of them.
type filter struct {
	words     []uint64 // nil if the inner engine or its values are too large
	keys      int      // number of keys added
	next      []byte   // where the scan of the inner engine continues
	scanned   int64    // bytes of keys and values that it has read
	complete  uint64   // the filter has all keys of this generation and of later ones; 0: it is incomplete
	maxKeys   int
	step      int
	stepBytes int
}

func newFilter() filter {
	return filter{words: make([]uint64, 1<<filterBits), maxKeys: filterKeys, step: filterStep, stepBytes: filterStepBytes}
}

// position returns the word and the bits of a tag.
func (f *filter) position(t tag) (word *uint64, bits uint64) {
	const bit = 1<<6 - 1
	h := uint64(t) * 0x9E3779B97F4A7C15 // spreads the tag over 64 bits
	return &f.words[h>>(64-filterBits)], 1<<(h>>39&bit) | 1<<(h>>33&bit) | 1<<(h>>27&bit)
}

// absent reports whether a generation of the inner engine surely has no key with this tag.
func (f *filter) absent(t tag, generation uint64) bool {
	if f.complete == 0 || generation < f.complete {
		return false
	}
	word, bits := f.position(t)
	return *word&bits != bits
}

func (f *filter) add(t tag) {
	if f.words == nil {
		return
	}
	if word, bits := f.position(t); *word&bits != bits {
		*word |= bits
		f.keys++
	}
}

// reset empties the filter.
func (f *filter) reset() {
	clear(f.words)
	f.keys, f.next, f.scanned, f.complete = 0, nil, 0, 0
}

// fillFilter continues to fill the filter at the end of a flush, if that is incomplete or has too many keys.
func (e *Engine) fillFilter() error {
	f := &e.filter
	full := f.keys > f.maxKeys
	if f.words == nil || f.complete > 0 && !full {
		return nil
	}
	tooLarge := e.inner.DiskBytes() > filterScanBytes
	e.mu.Lock()
	if full {
		f.reset()
	}
	if tooLarge || f.keys > f.maxKeys/2 {
		f.words, f.complete = nil, 0
	}
	e.mu.Unlock()
	if f.words == nil {
		return nil
	}
	return e.addInnerKeys()
}

// addInnerKeys adds the next keys of the inner engine to the filter. Damage does not fail the flush. It keeps the filter incomplete, and
// each flush tries again from there.
func (e *Engine) addInnerKeys() error {
	f := &e.filter
	tags, size, next, err := e.scanTags()
	if err != nil && !errors.Is(err, engine.ErrCorrupt) {
		return err
	}
	for part := range slices.Chunk(tags, tagsAtOnce) {
		e.mu.Lock()
		for _, t := range part {
			f.add(t)
		}
		e.mu.Unlock()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	f.next, f.scanned = next, f.scanned+int64(size)
	switch {
	case next == nil && err == nil:
		f.complete = e.cache.generation
	case f.scanned >= filterTrialSteps*int64(f.stepBytes) && f.scanned > int64(f.keys)*filterItemBytes:
		f.words = nil
	}
	return nil
}

// scanTags reads one step from filter.next on. It returns the tags, the bytes of keys and values that it has read, and the key at which to
// resume, nil at the end. After an error, next is the last key that it has read, or filter.next.
func (e *Engine) scanTags() (tags []tag, size int, next []byte, err error) {
	f, v := &e.filter, e.inner.View()
	defer v.Close()
	next, more := slices.Clone(f.next), false
	err = v.Scan(f.next, nil, false, func(key, value []byte) (bool, error) {
		if e.scanOnly.Contains(key) {
			next, more = slices.Clone(e.scanOnly.End), e.scanOnly.End != nil
			return false, nil
		}
		next = append(next[:0], key...)
		if more = len(tags) == f.step || size >= f.stepBytes; !more {
			tags, size = append(tags, e.tag(key)), size+len(key)+len(value)
		}
		return !more, nil
	})
	if err == nil && !more {
		next = nil
	}
	return tags, size, next, err
}
