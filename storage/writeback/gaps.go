package writeback

import (
	"bytes"
	"cmp"
	"slices"
	"sort"

	"github.com/ringkv/ringkv/storage/engine"
)

const (
	// minGap is the least number of deleted keys in a gap. Stepping over them takes a little longer than a seek.
	minGap = 64
	// maxGaps limits the memory of gaps, and the time to copy them. The oldest one gives way.
	maxGaps = 1024
	// gapFlushes is the number of flushes after which a gap that has not grown is dropped. Merges have probably removed its deletions.
	gapFlushes = 600
)

// gap is a range without keys, in which a scan has stepped over many deleted ones. Later scans seek past it. Otherwise each pop from a
// queue would step over all earlier jobs, until merges have removed them.
type gap struct {
	engine.KeyRange        // from the first deleted key to just after the last
	deleted         int    // about how many there are
	generation      uint64 // in which it was found
}

// gaps are sorted and disjoint. They are never changed, so each reader keeps those that hold for its state.
type gaps []gap

// overlapping returns the positions of the gaps that overlap a range.
func (gs gaps) overlapping(r engine.KeyRange) (from, to int) {
	from = sort.Search(len(gs), func(i int) bool { return bytes.Compare(gs[i].End, r.Start) > 0 })
	rest := gs[from:]
	return from, from + sort.Search(len(rest), func(i int) bool { return r.End != nil && bytes.Compare(rest[i].Start, r.End) >= 0 })
}

// with returns the gaps with another one, which absorbs those that it overlaps.
func (gs gaps) with(g gap) gaps {
	from, to := gs.overlapping(g.KeyRange)
	for _, old := range gs[from:to] {
		g.deleted += old.deleted
		if bytes.Compare(old.Start, g.Start) < 0 {
			g.Start = old.Start
		}
		if bytes.Compare(old.End, g.End) > 0 {
			g.End = old.End
		}
	}
	return gs.replace(from, to, g)
}

// split returns the gaps after a key was set. Each side of the key counts half of the deleted keys. So many keys in one gap end it,
// instead of leaving small gaps that each cost a seek.
func (gs gaps) split(key []byte) gaps {
	at := sort.Search(len(gs), func(i int) bool { return bytes.Compare(gs[i].End, key) > 0 })
	if at == len(gs) || !gs[at].Contains(key) {
		return gs
	}
	before, after := gs[at], gs[at]
	after.Start = keyAfter(nil, key)
	before.End = after.Start[:len(key)]
	before.deleted, after.deleted = before.deleted/2, after.deleted/2
	parts := slices.DeleteFunc([]gap{before, after}, func(g gap) bool { return g.deleted < minGap || !g.Contains(g.Start) })
	return gs.replace(at, at+1, parts...)
}

func (gs gaps) replace(from, to int, by ...gap) gaps {
	next := slices.Concat(gs[:from], by, gs[to:])
	if len(next) <= maxGaps {
		return next
	}
	oldest := slices.MinFunc(next, func(a, b gap) int { return cmp.Compare(a.generation, b.generation) })
	return slices.DeleteFunc(next, func(g gap) bool { return bytes.Equal(g.Start, oldest.Start) })
}

// recent returns the gaps that are kept in a generation.
func (gs gaps) recent(generation uint64) gaps {
	return slices.DeleteFunc(slices.Clone(gs), func(g gap) bool { return g.generation+gapFlushes < generation })
}

// keyAfter appends the first key after key.
func keyAfter(dst, key []byte) []byte { return append(append(dst, key...), 0) }

// addGap keeps a gap that a reader of s has found, unless a later commit may have set a key in it.
func (s *readState) addGap(g gap) {
	e := s.engine
	e.mu.Lock()
	defer e.mu.Unlock()
	if s.mutable != e.current.mutable {
		return
	}
	for later := range s.mutable.arena.since(s.arenaEnd) {
		if !later.deleted() && g.Contains(later.key()) {
			return
		}
	}
	g.generation = e.cache.generation
	e.current.gaps = e.current.gaps.with(g)
}

// gapFinder passes on the keys of a scan, and finds the gaps between them.
type gapFinder struct {
	state   *readState
	reverse bool
	fn      visitFunc

	run     gap // what the scan has passed since the last key; deleted leaves out the keys in known gaps
	skipped int // known gaps in run
}

func (f *gapFinder) visit(key, value []byte, deleted bool) (bool, error) {
	if deleted {
		f.extend(key, key, true)
		f.run.deleted++
		return true, nil
	}
	f.endRun()
	return f.fn(key, value, false)
}

// skip adds a known gap to the run.
func (f *gapFinder) skip(g *gap) {
	f.extend(g.Start, g.End, false)
	f.skipped++
}

// extend adds the next range of the scan to the run. With inclusive, end is part of it.
func (f *gapFinder) extend(start, end []byte, inclusive bool) {
	first := f.run.deleted+f.skipped == 0
	if first || f.reverse {
		f.run.Start = append(f.run.Start[:0], start...)
	}
	if !first && f.reverse {
		return
	}
	if f.run.End = append(f.run.End[:0], end...); inclusive {
		f.run.End = append(f.run.End, 0)
	}
}

// endRun keeps the run as a gap if that saves the next scan many steps, or a seek.
func (f *gapFinder) endRun() {
	if f.run.deleted >= minGap || f.skipped > 1 {
		f.state.addGap(f.run)
		f.run = gap{} // the gap owns the memory
	}
	f.run.deleted, f.skipped = 0, 0
}
