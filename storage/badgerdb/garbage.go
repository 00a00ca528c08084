package badgerdb

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"sort"
	"sync/atomic"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// estimate says how much of a table may be garbage: versions that no view can read, and deletions that hide nothing.
type estimate struct {
	writes atomic.Int64 // to keys in the table's range, which share does not count yet

	// compactor.merging guards the fields below.
	share   float64 // of the table: what the last samples found, and what has been written since
	sampled bool    // nothing has changed since the last samples
	// Views from before the commit heldUntil may have kept the share held from being garbage when the table was sampled.
	held      float64
	heldUntil uint64
}

// countWrites adds the sorted writes of a commit to the estimates of the older tables.
func (l *levels) countWrites(writes []engine.Write, commit uint64) {
	for _, tables := range l.runs() {
		for rest := writes; len(rest) > 0; {
			if tables = from(tables, rest[0].Key); len(tables) == 0 {
				break
			}
			t := tables[0]
			end := sort.Search(len(rest), func(i int) bool { return bytes.Compare(rest[i].Key, t.lastKey()) > 0 })
			start := sort.Search(end, func(i int) bool { return bytes.Compare(rest[i].Key, t.firstKey()) >= 0 })
			if rest = rest[end:]; t.maxVersion < commit {
				t.garbage.writes.Add(int64(end - start))
			}
		}
	}
}

// add raises the estimate by a share that samples have yet to confirm.
func (e *estimate) add(share float64) { e.share, e.sampled = min(e.share+share, 1), false }

// update adds what has happened to a table since the last call. Each write may hide an entry of average size.
func (e *estimate) update(keys int, oldestView uint64) {
	if writes := e.writes.Swap(0); writes > 0 {
		e.add(float64(writes) / float64(max(keys, 1)))
	}
	if e.heldUntil > 0 && e.heldUntil <= oldestView {
		e.add(e.held)
		e.held, e.heldUntil = 0, 0
	}
}

// sample corrects the estimate of the step's one table. The samples suffice to tell whether it reaches a share. After an error the
// estimate stays, so that the next sweep tries again.
func (s *step) sample(share float64) error {
	const first, more = 2, 8 // samples that are garbage at that share, on average
	found, err := s.garbageShare(int(first / share))
	e := &s.inputs[0].garbage
	if found > 0 {
		found, err = s.garbageShare(int(more / share))
	} else {
		found = min(e.share, share/first)
	}
	if err != nil {
		return err
	}
	if last := s.readers.newest(); min(s.readers.oldest(), s.levels.commit) < last { // the levels may lack the last commit
		if e.held += e.share; e.heldUntil == 0 {
			e.heldUntil = last
		}
	}
	e.share, e.sampled = found, true
	return nil
}

// garbageShare estimates what share of its one table the step would drop. It takes a random byte from each of n equal parts, and judges
// the entry there as copyKey does. It returns 0 after an error.
func (s *step) garbageShare(n int) (share float64, err error) {
	t, garbage := s.inputs[0], 0
	c := newCursor(s.inputs, false, &err)
	defer c.release()
	defer s.lookups.close()
	rng := rand.New(rand.NewPCG(t.id, s.readers.oldest()))
	for i := range n {
		if !c.useTable(0) || !c.seekByte(int((float64(i)+rng.Float64())/float64(n)*float64(t.index.at))) {
			return 0, err
		}
		key, commit := y.ParseKey(c.key), y.ParseTs(c.key)
		if s.superseded(key, commit) || c.value.Meta&metaDelete != 0 && !s.needsDeletion(key, commit) {
			garbage++
		}
	}
	return float64(garbage) / float64(n), nil
}

// superseded reports whether a verified read finds a newer version that hides this one from all views. The commit key is exempt: each
// table of level 0 must keep it.
func (s *step) superseded(key []byte, commit uint64) bool {
	first := s.readers.first(commit)
	if commit == first || string(key) == commitKey {
		return false
	}
	newer, err := s.newest(nil, key, commit, first)
	return err == nil && newer.Version > commit
}

// seekByte moves to the entry at an offset in the file of the cursor's first table, or to the last one before it.
// In a compressed block it goes by the share of the block's bytes. The caller must have called useTable.
func (c *cursor) seekByte(offset int) bool {
	c.passed = 0
	block := sort.Search(c.run[0].index.blocks-1, func(i int) bool {
		next, _ := c.index.place(i + 1)
		return next > offset
	})
	start, size := c.index.place(block) // loadBlock reports its error
	if !c.loadBlock(0, block) {
		return false
	}
	if c.run[0].compressed {
		offset = start + int(int64(offset-start)*int64(len(c.plain))/int64(size))
	}
	return c.loadEntry(sort.Search(c.block.len()-1, func(i int) bool {
		return int64(binary.NativeEndian.Uint32(c.block.offsets[(i+1)*lengthBytes:])) > int64(offset-start)
	}))
}
