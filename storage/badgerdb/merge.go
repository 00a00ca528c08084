package badgerdb

import (
	"bytes"
	"errors"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4/y"
)

const (
	// stepTables is how many tables of its target level a step of a merge replaces at most.
	stepTables = 4
	// A partial merge ends when it has replaced so many tables, or taken so many steps. A table overlaps about levelRatio of the next
	// level, but a sparse one may overlap all. Level 0 and Salvage would wait for that.
	partialTables, partialSteps = 2 * levelRatio, 48
)

// merger carries out a merge in steps, by ascending keys. Each step replaces some tables of the target level and is installed by itself.
// The tables of the merge stay until the last step. Until then some versions are stored twice, which readers do not notice. So a merge
// needs disk space only for its own tables and one step, and can end after any step.
type merger struct {
	merge
	tree        *tree
	outputBytes int64 // of a new table
	readers     readers
	pacer       *pacer
	checkSpace  func(bytes int64) error // is called before a table is written
	readErr     error                   // of all its iterators; nothing is installed after one
}

func (m *merger) run() error {
	if err := m.admit(m.tables); err != nil {
		return err
	}
	if m.canMove() {
		return m.tree.install(edit{remove: m.tables, add: m.tables, level: m.level})
	}
	var steps, replaced int
	for start, more := m.keyFrom(nil); more; steps++ {
		if m.partial && (replaced >= partialTables || steps == partialSteps) {
			m.level, m.partial = m.level-1, false // there nothing overlaps the keys from start on, so this step is the last
		}
		// Each step acquires the levels again, so that the space of the tables that it has replaced is free after it.
		l, err := m.tree.acquire()
		if err != nil {
			return err
		}
		s := m.nextStep(l, start)
		replaced += len(s.replaced)
		if more = s.end != nil; more {
			start, more = m.keyFrom(s.end)
		}
		err = m.runStep(s, !more)
		l.release()
		if err != nil {
			return err
		}
	}
	return m.readErr
}

// canMove reports whether the merge would only copy one table to the next level. That is usual for keys that arrive in order, as those of
// a replica that is installed.
func (m *merger) canMove() bool {
	l, err := m.tree.acquire()
	if err != nil {
		return false
	}
	defer l.release()
	t := m.tables[0]
	if m.level < 2 || !l.has(t, m.level-1) || t.staleBytes > 0 {
		return false
	}
	// The table may be from when the engine was small. Or it may not compress, so only the last two levels try again.
	if !t.compressed && m.level >= lastLevel-1 && m.tree.compresses(l, m.level) {
		return false
	}
	below := from(l.tables[m.level], t.firstKey())
	return len(m.tables) == 1 && (len(below) == 0 || bytes.Compare(below[0].firstKey(), t.lastKey()) > 0)
}

// admit is called for all tables before they are read. It refuses those that are known to be damaged, so that a repeated merge fails early.
func (m *merger) admit(tables []*tableFile) error {
	for _, t := range tables {
		if err := t.usable(); err != nil {
			t.markDamaged() // Scrub marks a table without a token, and may run for hours
			return err
		}
		m.pacer.resume()
		if err := m.pacer.advance(sliceBytes); err != nil { // small tables pay debt too
			return err
		}
	}
	return nil
}

// step is the part of a merge with the keys in [start, end). A nil end means no upper bound.
type step struct {
	levels     *levels
	losses     losses
	readers    readers
	start, end []byte
	replaced   []*tableFile // the tables of the target level in that range
	inputs     []*tableFile // those and the merge's tables
	lookups    lookups      // in levels; whoever calls newest closes them before it releases the levels
}

// newest returns the newest version of a key after one commit and up to another, as levels.get does.
func (s *step) newest(without []*tableFile, key []byte, after, commit uint64) (y.ValueStruct, error) {
	return s.lookups.newest(s.levels, without, key, after, commit)
}

// nextStep returns the step that begins with a key of the merge's tables. Tables that get no new versions stay as they are.
func (m *merger) nextStep(l *levels, start []byte) *step {
	var below []*tableFile
	if m.level > 0 {
		below = from(l.tables[m.level], start)
		below = slices.Clone(below[:min(len(below), stepTables+len(m.tables)+1)])
		below = slices.DeleteFunc(below, func(t *tableFile) bool { return slices.Contains(m.tables, t) })
	}
	n := 0
	for n < min(stepTables, len(below)) && m.hasKeysIn(below[n], start) {
		n++
	}
	s := &step{levels: l, losses: m.tree.currentLosses(), readers: m.readers, start: start, replaced: below[:n]}
	s.inputs = slices.Concat(s.replaced, m.tables)
	if n < len(below) {
		s.end = below[n].firstKey()
	}
	if n > 0 && bytes.Compare(below[0].firstKey(), start) < 0 {
		s.start = below[0].firstKey()
	}
	return s
}

// hasKeysIn reports whether the merge's tables have a key in the range of t that is not before start.
func (m *merger) hasKeysIn(t *tableFile, start []byte) bool {
	if bytes.Compare(t.firstKey(), start) > 0 {
		start = t.firstKey()
	}
	key, ok := m.keyFrom(start)
	return ok && bytes.Compare(key, t.lastKey()) <= 0
}

// keyFrom returns the first key of the merge's tables that is not before start.
func (m *merger) keyFrom(start []byte) ([]byte, bool) {
	it := m.iterator(nil, start)
	defer it.Close()
	if !it.Valid() {
		return nil, false
	}
	return bytes.Clone(y.ParseKey(it.Key())), true
}

// iterator returns the versions in the merge's tables and in a run of others, from a key on.
func (m *merger) iterator(run []*tableFile, start []byte) *iterator {
	runs := slices.Collect(slices.Chunk(m.tables, 1))
	if len(run) > 0 {
		runs = append(runs, run)
	}
	it := mergeRuns(runs, false, false, &m.readErr)
	it.Seek(y.KeyWithTs(start, math.MaxUint64))
	return it
}

func (m *merger) runStep(s *step, last bool) error {
	if err := m.admit(s.replaced); err != nil {
		return err
	}
	written, err := m.write(s)
	if err != nil {
		return errors.Join(err, m.tree.discard(written))
	}
	e := edit{remove: s.replaced, add: written, level: m.level}
	if last {
		e.remove = s.inputs
	}
	return m.tree.install(e)
}

// write writes the tables of a step. After an error it returns those that are complete.
func (m *merger) write(s *step) (written []*tableFile, err error) {
	it := m.iterator(s.replaced, s.start)
	defer it.Close()
	defer s.lookups.close()
	for s.contains(it) {
		t, err := m.writeTable(it, s)
		if err != nil {
			return written, err
		}
		if t != nil {
			t.merged = true
			written = append(written, t)
		}
	}
	return written, m.readErr
}

// contains reports whether an iterator is at an entry of the step.
func (s *step) contains(it *iterator) bool {
	return it.Valid() && (s.end == nil || bytes.Compare(y.ParseKey(it.Key()), s.end) < 0)
}

// writeTable writes the next table of a step. It returns nil if no version is left for one.
func (m *merger) writeTable(it *iterator, s *step) (*tableFile, error) {
	b := m.tree.newBuilder()
	defer b.close()
	b.sizeFilter(m.level)
	// What is compressed stays so when the engine shrinks. Otherwise a merge that frees space could fill the disk.
	b.compress = m.tree.compresses(s.levels, m.level) || slices.ContainsFunc(s.inputs, func(t *tableFile) bool { return t.compressed })
	m.pacer.resume()
	var key []byte
	for s.contains(it) && (b.bytes < m.outputBytes || m.level == 0) {
		key = append(key[:0], y.ParseKey(it.Key())...)
		if err := m.pacer.advance(m.copyKey(b, it, key, s)); err != nil {
			return nil, err
		}
	}
	if b.bytes == 0 || m.readErr != nil {
		return nil, m.readErr
	}
	if err := m.checkSpace(b.bytes); err != nil {
		return nil, err
	}
	return b.write()
}

// copyKey copies the versions of the iterator's key that a view may read, and moves on to the next key. It returns the bytes of all versions.
func (m *merger) copyKey(b *builder, it *iterator, key []byte, s *step) (size int) {
	newer := uint64(math.MaxUint64) // the version before this one
	for copied := false; it.Valid() && bytes.Equal(y.ParseKey(it.Key()), key); it.Next() {
		commit, value := y.ParseTs(it.Key()), it.Value()
		size += len(it.Key()) + len(value.Value)
		hidden := newer <= s.readers.first(commit) || m.sweep && s.superseded(key, commit)
		newer = commit
		switch deleted := value.Meta&metaDelete != 0; {
		case hidden, deleted && !m.keepsDeletion(s, key, commit):
			continue
		case deleted || copied:
			b.addStale(it.Key(), value)
		default:
			b.add(it.Key(), value)
		}
		copied = true
	}
	return size
}

// keepsDeletion reports whether the merge copies a tombstone. Keeping one is always safe, so it is enough that the Bloom filter of a deeper
// table has the key. That saves the read of a block for each tombstone. A sweep reads, so no false positive makes it keep one.
func (m *merger) keepsDeletion(s *step, key []byte, commit uint64) bool {
	return !m.sweep && s.levels.mayHaveBelow(m.level, key) || s.needsDeletion(key, commit)
}

// needsDeletion reports whether the step must keep a tombstone. For example, commit 5 has put the key, commit 9 has deleted it, and level 2
// is merged into level 3. The tombstone stays in four cases, which are checked in this order:
//
//  1. The key is in a lost range. Without the tombstone, a get could not tell the deleted key from a lost one.
//  2. A view of commit 7 is open. The merge keeps put@5 for it, and later views would read that too.
//  3. put@5 is in a table that the step does not read, such as one of level 6.
//  4. The tombstone is on level 3, and put@5 without it on level 2: newer versions need not be above older ones. The step replaces the
//     table of level 3 at once, but that of level 2 stays until the last step. Meanwhile, and after a crash, a get would find put@5.
//
// It also stays if a read fails. In the usual case it is on level 2, put@5 is on level 3, and no old view is open. Then both are dropped.
func (s *step) needsDeletion(key []byte, commit uint64) bool {
	if s.losses.hiding(key, 0) != nil {
		return true
	}
	if view := s.readers.before(commit); view > 0 {
		if kept, err := s.newest(nil, key, 0, view); err != nil || kept.Version > 0 {
			return true
		}
	}
	if outside, err := s.newest(s.inputs, key, 0, commit); err != nil || outside.Version > 0 {
		return true
	}
	newest, err := s.newest(s.replaced, key, 0, commit)
	return err != nil || newest.Version > 0 && newest.Meta&metaDelete == 0
}
