package badgerdb

import (
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"sort"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4/y"
)

const (
	// A table is rewritten if this share of its bytes is garbage. So at most 7 bytes are written to free one, and 1 in a busy engine.
	quietShare, busyShare = 1.0 / 8, 1.0 / 2
	// busyBytesPerSecond is the rate of commits from which on an engine is busy. Its other merges then drop most garbage anyway.
	busyBytesPerSecond = 100 << 10
	// minGarbage is the least garbage for which a table is rewritten, as a fraction of policy.tableBytes.
	minGarbage = 1.0 / 128

	firstSamples = 16 // of each table
	moreSamples  = 64 // of a table whose first samples had garbage
	sweepTables  = 64 // that are sampled before other merges get their turn
	// sweepRest is the least pause between two sweeps, as a multiple of the time that sampling took.
	sweepRest = 30
)

// sweeper finds tables with much garbage: versions that no view can read, and deletions that hide nothing. A sweep samples all tables.
// It uses only what is in them, so a restart forgets no garbage.
type sweeper struct {
	tree    *tree
	policy  *policy
	written atomic.Int64 // bytes of commits since the last sweep began

	// compactor.merging guards the fields below.
	began    time.Time     // of the last sweep
	sampling time.Duration // that it has taken
	seen     treeState     // when it began
	settled  bool          // another sweep of that state would find nothing new
	share    float64       // of garbage from which on it rewrites a table
	left     []merge       // of each table that it has yet to sample
}

// treeState changes whenever new garbage may appear.
type treeState struct{ lastID, oldestView uint64 }

// due returns when next has more to do.
func (s *sweeper) due() time.Time {
	if len(s.left) > 0 {
		return s.began
	}
	return s.began.Add(max(s.policy.sweepEvery, sweepRest*s.sampling))
}

// begin starts a sweep, unless nothing has changed since the last one.
func (s *sweeper) begin(l *levels) {
	busy := float64(s.written.Swap(0)) > busyBytesPerSecond*time.Since(s.began).Seconds()
	before := s.seen
	s.began, s.sampling = time.Now(), 0
	s.seen = treeState{s.tree.lastID.Load(), min(s.tree.readers().oldest(), l.lastCommit())} // l may lack the last commit
	if s.settled && s.seen == before {
		return
	}
	if s.settled, s.share = !busy, quietShare; busy {
		s.share = busyShare
	}
	for level, tables := range l.tables { // the last level is taken first: deletions are garbage only after what they hide
		for i, t := range tables {
			if !busy || t.id <= before.lastID { // other merges soon replace the new tables of a busy engine
				s.left = append(s.left, merge{tables: tables[i : i+1], level: level, sweep: true})
			}
		}
	}
}

// next samples some tables, and returns the merge that rewrites one of at most room bytes, or false.
func (s *sweeper) next(l *levels, room int64) (merge, bool) {
	start := time.Now()
	defer func() { s.sampling += time.Since(start) }()
	for n := 0; n < sweepTables && len(s.left) > 0; n++ {
		m := s.left[len(s.left)-1]
		s.left = slices.Delete(s.left, len(s.left)-1, len(s.left))
		if t := m.tables[0]; l.has(t, m.level) && t.usable() == nil && s.worthRewriting(l, t) {
			if s.settled = false; t.size() <= room {
				return m, true
			}
		}
	}
	return merge{}, false
}

func (s *sweeper) worthRewriting(l *levels, t *tableFile) bool {
	least := max(s.share, minGarbage*float64(s.policy.tableBytes)/float64(t.size()))
	rewrite := &step{levels: l, losses: s.tree.currentLosses(), readers: s.tree.readers(), inputs: []*tableFile{t}}
	return least <= 1 && rewrite.garbageShare(firstSamples) > 0 && rewrite.garbageShare(moreSamples) >= least
}

// garbageShare estimates what share of its one table the step would drop. It takes a random byte from each of n equal parts, and judges
// the entry there as copyKey does. It returns 0 if the table is damaged.
func (s *step) garbageShare(n int) float64 {
	var err error
	t, garbage := s.inputs[0], 0
	c := newCursor(s.inputs, false, &err)
	defer c.release()
	rng := rand.New(rand.NewPCG(t.id, s.readers.oldest()))
	for i := range n {
		if !c.useTable(0) || !c.seekByte(int((float64(i)+rng.Float64())/float64(n)*float64(t.index.at))) {
			return 0
		}
		key, commit := y.ParseKey(c.key), y.ParseTs(c.key)
		if s.superseded(key, commit) || c.value.Meta&metaDelete != 0 && !s.needsDeletion(key, commit) {
			garbage++
		}
	}
	return float64(garbage) / float64(n)
}

// superseded reports whether a verified read finds a newer version that hides this one from all views. The commit key is exempt: each
// table of level 0 must keep it.
func (s *step) superseded(key []byte, commit uint64) bool {
	first := s.readers.first(commit)
	if commit == first || string(key) == commitKey {
		return false
	}
	newer, err := s.levels.getBetween(nil, nil, key, commit, first)
	return err == nil && newer.Version > commit
}

// seekByte moves to the entry at an offset in the file of the cursor's first table, or to the last one before it.
// In a compressed block it goes by the share of the block's bytes. The caller must have called useTable.
func (c *cursor) seekByte(offset int) bool {
	block := sort.Search(c.run[0].index.blocks-1, func(i int) bool {
		next, _ := c.index.place(i + 1)
		return next > offset
	})
	if !c.loadBlock(0, block) {
		return false
	}
	start, size := c.index.place(block)
	if c.run[0].compressed {
		offset = start + int(int64(offset-start)*int64(len(c.plain))/int64(size))
	}
	return c.loadEntry(sort.Search(c.block.len()-1, func(i int) bool {
		return int64(binary.NativeEndian.Uint32(c.block.offsets[(i+1)*lengthBytes:])) > int64(offset-start)
	}))
}
