package badgerdb

import (
	"bytes"
	"math"
	"slices"

	"github.com/dgraph-io/badger/v4/y"
)

// missesPerSeek is after how many misses of a Bloom filter a lookup seeks anyway. It then knows the table's next key, and all keys up to
// that cost one comparison. A seek takes about as long as so many misses.
const missesPerSeek = 32

// lookups finds the versions of keys for a step of a merge. A step asks up to four times for each key, and its keys ascend. So it keeps
// a cursor in each run of tables, and reads most blocks once instead of once for each question. The zero value is ready.
type lookups struct {
	key  []byte      // of the last call
	runs []runLookup // one for each table of level 0, and for each further level
}

// runLookup is what is known of a run of tables, at lookups.key.
type runLookup struct {
	tables []*tableFile // those that do not end before the key
	// next is a lower bound of the keys in tables that follow the last key which was read. It may be a part of the cursor's key.
	next     []byte
	state    lookupState
	versions []y.ValueStruct // without their values
	err      error           // the table may have further versions

	// cursor is nil before the first read. If it is valid, it is at the first entry of its table after the last key which was read.
	cursor *cursor
	misses int // since the last seek
}

// lookupState says whether the first table of a runLookup has the key.
type lookupState uint8

const (
	keyAbsent lookupState = iota // No table of the run has it.
	keyUnread                    // It is in the table's range.
	keyRead                      // The versions and the error are set.
)

// newest is levels.get in the foreground, without some tables and without the value. All calls must pass the same levels.
func (ls *lookups) newest(l *levels, without []*tableFile, key []byte, after, commit uint64) (newest y.ValueStruct, err error) {
	ls.moveTo(l, key)
	newest.Version = after
	var unread uint64 // the newest version that a damaged table may have
	for i := range ls.runs {
		r := &ls.runs[i]
		if r.state == keyAbsent || r.tables[0].maxVersion <= newest.Version || slices.Contains(without, r.tables[0]) {
			continue
		}
		if r.state == keyUnread {
			r.read(key)
		}
		if r.err != nil {
			err, unread = r.err, max(unread, r.tables[0].maxVersion)
		}
		for _, v := range r.versions {
			if v.Version > newest.Version && v.Version <= commit {
				newest = v
			}
		}
	}
	if unread > newest.Version {
		return y.ValueStruct{}, err
	}
	return newest, nil
}

// moveTo reads no table. It begins anew if the key is before the last one.
func (ls *lookups) moveTo(l *levels, key []byte) {
	order := bytes.Compare(key, ls.key)
	if order == 0 && ls.runs != nil {
		return
	}
	if order < 0 || ls.runs == nil {
		ls.close()
		for _, tables := range l.runs() {
			ls.runs = append(ls.runs, runLookup{tables: tables})
		}
	}
	ls.key = append(ls.key[:0], key...)
	for i := range ls.runs {
		ls.runs[i].moveTo(key)
	}
}

func (r *runLookup) moveTo(key []byte) {
	r.state = keyAbsent
	if len(r.tables) == 0 || bytes.Compare(key, r.next) < 0 {
		return
	}
	if bytes.Compare(key, r.tables[0].lastKey()) > 0 {
		r.tables = from(r.tables, key)
	}
	switch {
	case len(r.tables) == 0:
	case bytes.Compare(key, r.tables[0].firstKey()) < 0:
		r.next = r.tables[0].firstKey()
	default:
		r.state = keyUnread
	}
}

// read collects the versions of a key in the first table. It steps only within the block that it has. Beyond that, the Bloom filter and
// a seek cost less if the step's keys are sparse, and at most once for each block if they are dense.
func (r *runLookup) read(key []byte) {
	if r.cursor == nil {
		r.cursor = newCursor(r.tables[:1], false, nil)
	}
	c := r.cursor
	c.valid = c.valid && c.run[0] == r.tables[0]
	for c.valid && c.isBefore(key) && c.inBlock+1 < c.block.len() {
		c.Next()
	}
	if !c.valid || c.isBefore(key) {
		r.misses++
		_, _ = c.find(r.tables[:1], y.KeyWithTs(key, math.MaxUint64), y.Hash(key), r.misses > missesPerSeek) // the cursor has the results
	}
	r.versions = r.versions[:0]
	for ; c.valid && bytes.Equal(y.ParseKey(c.key), key); c.Next() {
		r.versions = append(r.versions, y.ValueStruct{Meta: c.value.Meta, Version: y.ParseTs(c.key)})
	}
	r.state, r.err, r.next = keyRead, c.findErr, nil
	if c.valid {
		r.next, r.misses = y.ParseKey(c.key), 0
	} else if r.err != nil {
		r.misses = 0 // the filter may show that the next key needs no damaged block
	}
}

func (c *cursor) isBefore(key []byte) bool { return bytes.Compare(y.ParseKey(c.key), key) < 0 }

// close releases the cursors.
func (ls *lookups) close() {
	for _, r := range ls.runs {
		if r.cursor != nil {
			r.cursor.release()
		}
	}
	ls.runs = nil
}
