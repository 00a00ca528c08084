package badgerdb

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// A table is rewritten if this share of it is garbage. So about 1 byte is written to free one in a busy engine, 7 in a quiet one, and 31
	// while space is scarce.
	busyShare, quietShare, scarceShare = 1.0 / 2, 1.0 / 8, 1.0 / 32
	// busyBytesPerSecond is the rate of commits from which on an engine is busy. Its other merges then drop most garbage anyway.
	busyBytesPerSecond = 100 << 10
	// minGarbage is the least garbage for which a table is rewritten, as a fraction of policy.tableBytes.
	minGarbage = 1.0 / 128

	// A sweep also samples so many tables whose estimate is low, since estimates are lost by restarts and merges.
	spotChecks, scarceSpotChecks = 4, 64

	sweepTables = 64 // that are sampled before other merges get their turn
	// sweepRest is the least pause between two sweeps, as a multiple of the time that sampling took in vain.
	sweepRest = 30
)

// sweeper finds tables with much garbage. A sweep samples the tables whose estimate is high, and a few others.
type sweeper struct {
	tree    *tree
	policy  *policy
	written atomic.Int64 // bytes of commits since the last sweep began
	scarce  atomic.Bool  // see Engine.SetLowOnSpace

	// compactor.merging guards the fields below.
	began  time.Time     // of the last sweep
	wasted time.Duration // on its samples of tables that stay
	lastID uint64        // of a table when it began
	share  float64       // of garbage from which on it rewrites a table
	left   []merge       // of each table that it has yet to sample; the last one comes first
	failed bool          // it could not sample or rewrite a table

	sampleErr error // why next has returned early; its caller clears it
}

// SetLowOnSpace tells the engine whether its disk is nearly full. If so, it rewrites tables for less garbage, those with the most first,
// and its merges do not rest. SetLowOnSpace may be called from any goroutine.
func (e *Engine) SetLowOnSpace(low bool) {
	c := e.compactor
	switch was := c.sweeper.scarce.Swap(low); {
	case low && !was:
		c.pacer.hurrying.Add(1)
		c.wake()
	case was && !low:
		c.pacer.hurrying.Add(-1)
	}
}

// due returns when next has more to do.
func (s *sweeper) due() time.Time {
	switch scarce := s.scarce.Load(); {
	case len(s.left) > 0, scarce && s.share != scarceShare:
		return s.began
	case scarce:
		return s.began.Add(s.policy.sweepEvery)
	}
	return s.began.Add(max(s.policy.sweepEvery, sweepRest*s.wasted))
}

// begin starts a sweep. It reads nothing from the disk.
func (s *sweeper) begin(l *levels) {
	busy := float64(s.written.Swap(0)) > busyBytesPerSecond*time.Since(s.began).Seconds()
	checks, before, oldestView := spotChecks, s.lastID, s.tree.readers().oldest()
	s.began, s.wasted, s.lastID, s.share, s.failed = time.Now(), 0, s.tree.lastID.Load(), quietShare, false
	if s.scarce.Load() {
		checks, s.share = scarceSpotChecks, scarceShare
	} else if busy {
		s.share = busyShare
	}
	spots := reservoir{size: checks, rng: rand.New(rand.NewPCG(s.lastID, l.commit))}
	for level, tables := range l.tables {
		for i, t := range tables {
			if t.id > before {
				t.garbage.add(float64(t.staleBytes) / float64(t.plainBytes))
			}
			t.garbage.update(t.keys, oldestView)
			switch m := (merge{tables: tables[i : i+1], level: level, sweep: true}); {
			case t.usable() != nil, s.least(t) > 1:
			case s.share == busyShare && t.id > before: // other merges soon replace the new tables of a busy engine
			case t.garbage.share >= s.least(t):
				s.left = append(s.left, m)
			case !t.garbage.sampled:
				spots.offer(m)
			}
		}
	}
	s.left = append(s.left, spots.chosen...)
	slices.SortStableFunc(s.left, func(a, b merge) int { // the last level comes first: deletions are garbage only after what they hide
		return cmp.Or(cmp.Compare(a.level, b.level), cmp.Compare(a.tables[0].garbage.share, b.tables[0].garbage.share))
	})
}

// least returns the share of garbage from which on a table is rewritten.
func (s *sweeper) least(t *tableFile) float64 {
	return max(s.share, minGarbage*float64(s.policy.tableBytes)/float64(t.plainBytes))
}

// next samples some tables, and returns the merge that rewrites one, or false. The first table for which room is too small makes
// the sweep fail. Further ones are not worth their samples.
func (s *sweeper) next(l *levels, room int64) (merge, bool) {
	if s.scarce.Load() != (s.share == scarceShare) {
		s.left = nil
	}
	for n := 0; n < sweepTables && len(s.left) > 0; n++ {
		m := s.left[len(s.left)-1]
		s.left = slices.Delete(s.left, len(s.left)-1, len(s.left))
		t, start := m.tables[0], time.Now()
		if !l.has(t, m.level) || t.usable() != nil || s.failed && t.size() > room+sweepBytes {
			continue
		}
		rewrite := step{levels: l, losses: s.tree.currentLosses(), readers: s.tree.readers(), inputs: m.tables}
		if s.sampleErr = rewrite.sample(min(s.share, quietShare)); s.sampleErr != nil {
			break
		}
		if t.garbage.share >= s.least(t) {
			s.follow(l, t, m.level)
			return m, true
		}
		s.wasted += time.Since(start)
	}
	return merge{}, false
}

// follow looks for more garbage around a table that is about to be rewritten. This sweep samples its neighbors, and the next one the tables
// above it, whose deletions may then hide nothing.
func (s *sweeper) follow(l *levels, t *tableFile, level int) {
	if level == 0 {
		return
	}
	tables := l.tables[level]
	at := len(tables) - len(from(tables, t.firstKey()))
	for _, i := range []int{at - 1, at + 1} {
		if i < 0 || i == len(tables) {
			continue
		}
		if e := &tables[i].garbage; !e.sampled && e.share < s.least(tables[i]) { // otherwise it has its place in the sweep
			s.left = append(s.left, merge{tables: []*tableFile{tables[i]}, level: level, sweep: true}) // a subslice would keep the list
		}
	}
	end := keyAfter(t.lastKey())
	for above, tables := range l.tables[:level] {
		if above > 0 {
			tables = overlapping(tables, t.firstKey(), end)
		}
		for _, u := range tables {
			u.garbage.add(quietShare)
		}
	}
}

// reservoir chooses some of the merges that it is offered, each with the same chance.
type reservoir struct {
	size, offered int
	rng           *rand.Rand
	chosen        []merge
}

func (r *reservoir) offer(m merge) {
	if r.offered++; len(r.chosen) < r.size {
		r.chosen = append(r.chosen, m)
	} else if i := r.rng.IntN(r.offered); i < r.size {
		r.chosen[i] = m
	}
}
