package badgerdb

import (
	"bytes"
	"cmp"
	"sort"
	"time"
)

// policy decides which tables are merged next.
type policy struct {
	tableBytes      int64         // size of the tables that compactions write, while there are few
	levelZeroTables int           // level 0 is merged into the base level when it has so many tables,
	levelZeroBytes  int64         // or so many bytes; one merge takes no more
	baseLevelBytes  int64         // the highest target size of the base level
	sweepEvery      time.Duration // the least time between two sweeps for garbage; 0 means that there are none

	lastMerged [lastLevel][]byte // by level: the last key of the table that was merged into the next level last
}

func defaultPolicy() policy {
	return policy{tableBytes: 4 << 20, levelZeroTables: 16, levelZeroBytes: 64 << 20, baseLevelBytes: 128 << 20, sweepEvery: 10 * time.Second}
}

// policyWith returns the default policy with those thresholds that a test has set.
func policyWith(t Thresholds) policy {
	p := defaultPolicy()
	p.tableBytes = cmp.Or(t.TableBytes, p.tableBytes)
	p.levelZeroTables = cmp.Or(t.LevelZeroTables, p.levelZeroTables)
	p.baseLevelBytes = cmp.Or(t.BaseLevelBytes, p.baseLevelBytes)
	return p
}

const (
	// levelRatio is the ratio of the target sizes of two adjacent levels. All other levels together are a fifth of the last.
	levelRatio = 6
	// smallTables is the least number of small tables on level 0 that are merged into one.
	smallTables = 4
	// With more than manyTables, new tables are larger, up to maxTableGrowth times. Each table takes memory, and time at a start.
	manyTables     = 8192
	maxTableGrowth = 4
)

// merge moves tables to a level, together with the tables there that have their keys. With level 0, it makes one table of them.
type merge struct {
	tables []*tableFile
	level  int
	sweep  bool // it also drops versions that other tables hide, and keeps no needless deletion; that takes a read for each key
	// partial lets it end early, and leave the rest of its one table on the level above.
	partial bool
}

// outputBytes returns the size of the tables that a merge writes.
func (p *policy) outputBytes(l *levels) int64 {
	return min(max(p.tableBytes, l.plainBytes[lastLevel]/manyTables), maxTableGrowth*p.tableBytes)
}

// stepBytes returns the disk space that a merge into another level needs beyond the size of its tables.
func (p *policy) stepBytes(l *levels) int64 { return (stepTables + 1) * p.outputBytes(l) }

// backlog returns how full level 0 is. At 1 it is merged.
func (p *policy) backlog(l *levels) float64 {
	return max(float64(len(l.tables[0]))/float64(p.levelZeroTables), float64(totalBytes(l.tables[0]))/float64(p.levelZeroBytes))
}

// next returns the merge that is needed most, or false if none is. A merge of level 0 takes as many tables as room bytes have space for.
func (p *policy) next(l *levels, room int64) (merge, bool) {
	if small := p.smallNewTables(l); len(small) >= smallTables {
		return merge{tables: small}, true
	}
	worst, score := 0, p.backlog(l)
	target := l.plainBytes[lastLevel]
	for level := lastLevel - 1; level > 0; level-- {
		target /= levelRatio
		if s := float64(l.plainBytes[level]) / float64(max(target, 1)); s > score {
			worst, score = level, s
		}
	}
	switch {
	case score < 1:
		return merge{}, false
	case worst == 0:
		return p.mergeLevelZero(l, room), true
	}
	return p.mergeLevel(l, worst), true
}

// smallNewTables returns the newest tables of level 0 that fit into one. It leaves out those that are much larger than the newer ones
// together, so that a byte is rewritten only when its table grows by half.
func (p *policy) smallNewTables(l *levels) []*tableFile {
	var sum int64
	for i, t := range l.tables[0] {
		if sum+t.size() > p.tableBytes || i > 0 && t.size() > 2*sum {
			return l.tables[0][:i]
		}
		sum += t.size()
	}
	return l.tables[0]
}

// mergeLevelZero takes the oldest tables of level 0, at least one.
func (p *policy) mergeLevelZero(l *levels, room int64) merge {
	tables := l.tables[0]
	for len(tables) > 1 && totalBytes(tables) > min(room-p.stepBytes(l), p.levelZeroBytes) {
		tables = tables[1:]
	}
	return merge{tables: tables, level: p.baseLevel(l)}
}

// baseLevel returns the level into which level 0 is merged. The levels between the two are empty.
func (p *policy) baseLevel(l *levels) int {
	base := lastLevel
	for target := l.plainBytes[lastLevel]; target > p.baseLevelBytes && base > 1; target /= levelRatio {
		base--
	}
	for level := 1; level < base; level++ {
		if len(l.tables[level]) > 0 {
			return level
		}
	}
	return base
}

// baseIsTooLarge reports whether the base level exceeds the highest target size that it can have. The last level has no target.
func (p *policy) baseIsTooLarge(l *levels) bool {
	base := p.baseLevel(l)
	return base < lastLevel && l.plainBytes[base] > p.baseLevelBytes
}

// mergeLevel takes one table of a level. It goes round the keys, so that it takes the range that has collected versions for longest.
func (p *policy) mergeLevel(l *levels, level int) merge {
	tables := l.tables[level]
	i := sort.Search(len(tables), func(i int) bool { return bytes.Compare(tables[i].firstKey(), p.lastMerged[level]) > 0 }) % len(tables)
	p.lastMerged[level] = tables[i].lastKey()
	return merge{tables: tables[i : i+1], level: level + 1, partial: true}
}
