package badgerdb

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// asideTable reads a table that was set aside, and whose index is intact. It is not safe for concurrent use.
type asideTable struct {
	*tableFile
	origin origin
	reader indexReader
	bad    map[int]*remnant // the damaged blocks that were read, by number: a disk can take seconds to refuse a sector
}

// openAside opens the tables in Config.Aside, which the caller must release, also after an error. all is false if it has left out one
// without an intact index.
func (t *tree) openAside() (tables []*asideTable, all bool, err error) {
	if t.aside == "" {
		return nil, false, nil
	}
	names, err := t.fs.List(t.aside)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, false, err
	}
	private := newStore(t.fs, Config{Dir: t.aside, Logger: t.logger})
	all = true
	for i, name := range names {
		if filepath.Ext(name) != tableSuffix {
			continue
		}
		file := private.newTable(uint64(i), listing{})
		file.path = filepath.Join(t.aside, name)
		err := file.load() // fails too if only the last block is damaged
		if file.indexed.Load() {
			tables = append(tables, &asideTable{file, file.origin(numberAside(name)), indexReader{table: file}, make(map[int]*remnant)})
			continue
		}
		file.release()
		if !errors.Is(err, engine.ErrCorrupt) {
			return tables, false, err
		}
		all = false
	}
	return tables, all, nil
}

// find returns the newest version of a key that is left in the table, with Version 0 if there is none. sure says that it is verified, and
// that the table had no newer one.
func (a *asideTable) find(key []byte) (newest y.ValueStruct, sure bool, err error) {
	if !a.reader.mayHave(y.Hash(key)) {
		return newest, a.reader.err == nil, a.reader.err
	}
	sure, err = a.each(engine.OnlyKey(key), func(versioned []byte, value y.ValueStruct) {
		value.Version = y.ParseTs(versioned)
		newest = newer(newest, value)
	})
	return newest, sure, err
}

// each calls fn, unless that is nil, for the entries in a range that are left. It reports whether all blocks there are intact.
func (a *asideTable) each(keys engine.KeyRange, fn func(versioned []byte, value y.ValueStruct)) (intact bool, err error) {
	intact = true
	for n := a.reader.search(y.KeyWithTs(keys.Start, a.maxVersion)); n < a.index.blocks; n++ {
		if keys.End != nil && bytes.Compare(y.ParseKey(a.reader.firstKey(n)), keys.End) >= 0 {
			break
		}
		r, err := a.block(n)
		if err != nil {
			return false, err
		}
		intact = intact && r.intact
		if fn == nil {
			continue
		}
		r.eachLeft(func(versioned []byte, value y.ValueStruct) {
			if keys.Contains(y.ParseKey(versioned)) {
				fn(versioned, value)
			}
		})
	}
	return intact, a.reader.err
}

func (a *asideTable) block(n int) (*remnant, error) {
	if r := a.bad[n]; r != nil {
		return r, nil
	}
	at, size := a.reader.place(n)
	if a.reader.err != nil {
		return nil, a.reader.err
	}
	stored := make([]byte, size)
	if err := a.read(stored, at, false); err != nil && !errors.Is(err, engine.ErrCorrupt) { // the checksum shows what is missing
		return nil, err
	}
	r := newRemnant(&a.reader, n, stored)
	if !r.intact {
		a.bad[n] = &r
	}
	return &r, a.reader.err
}
