package badgerdb

import (
	"bytes"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/ringkv/ringkv/storage/engine"
)

// Rebuild writes new files STATE, MANIFEST and LOST for the tables in a directory that Open refuses as damaged. Open then accepts it with
// Config.Salvage. Rebuild is for a private copy from which data is rescued, since it cannot be undone.
//
// All keys count as lost if a table, a commit or the list of losses is missing. If the manifest is, unlisted is true, and all tables in the
// directory count. Then a missing table goes unnoticed, and one that a crash has left behind can bring back deleted keys.
func Rebuild(dir string) (unlisted bool, err error) {
	r := rebuilder{}
	if r.dirFiles, err = listFiles(newOSFS(), dir); err == nil {
		err = r.run()
	}
	if err != nil {
		return false, fmt.Errorf("rebuild engine: %w", err)
	}
	return r.listed == nil, nil
}

type rebuilder struct {
	*dirFiles
	listed    map[uint64]listing // nil without a manifest
	allLost   bool
	last      uint64 // commit that was found
	unindexed bool   // some table has lost its index
}

func (r *rebuilder) run() error {
	st, err := r.readLists()
	if err != nil {
		return err
	}
	t, err := newEmptyTree(r.dirFiles, Config{Dir: r.dir}, st.format)
	if err != nil {
		return err
	}
	defer t.close()
	if err := errors.Join(r.findTables(t), r.findLogs()); err != nil {
		return err
	}
	if r.allLost || r.last < st.commit || st.phase == phaseLarge {
		if err := t.recordLost(r.last, noTable, engine.KeyRange{}); err != nil {
			return err
		}
	}
	var e edit
	if len(r.logs) == 0 { // the table with the number of the last commit may be missing
		b := t.newBuilder()
		defer b.close()
		b.addCommit(r.last + 1)
		table, err := b.write()
		if err != nil {
			return err
		}
		e.add = []*tableFile{table}
	}
	if err := t.install(e); err != nil {
		return err
	}
	return replaceFile(r.fs, filepath.Join(r.dir, stateName), state{phase: phaseOpen, format: t.format()}.encode())
}

// readLists reads those of the three files that are intact.
func (r *rebuilder) readLists() (st state, err error) {
	st, known, err := readState(r.fs, r.dir)
	if err != nil && !errors.Is(err, engine.ErrCorrupt) {
		return st, err
	}
	if !known {
		st.format = format{upgraded: true, narrow: true} // tables may be compressed
	}
	if r.manifest {
		// A last record that looks torn may be the damage.
		m, err := readManifest(r.fs, r.dir, state{phase: phaseClosed, format: st.format})
		if r.listed = m.listed; err != nil && !errors.Is(err, engine.ErrCorrupt) {
			return st, err
		}
	}
	if _, err = readLosses(r.fs, r.dir); errors.Is(err, engine.ErrCorrupt) {
		r.allLost, err = true, r.fs.Remove(filepath.Join(r.dir, lostName))
	}
	return st, err
}

// findTables gives an empty tree the tables that count, without their contents.
func (r *rebuilder) findTables(t *tree) error {
	disk := fileReader{fs: r.fs}
	defer disk.close()
	var tables [lastLevel + 1][]*tableFile
	found := 0
	for _, id := range r.tables {
		l, ok := r.listed[id]
		if !ok && r.listed != nil {
			continue
		}
		table := t.newTable(id, l)
		indexed, damage := table.describe(&disk)
		if damage != nil && !errors.Is(damage, engine.ErrCorrupt) {
			return damage
		}
		tables[l.level], found = append(tables[l.level], table), found+1
		t.upgraded.Store(t.upgraded.Load() || table.compressed)
		r.last, r.unindexed = max(r.last, table.maxVersion), r.unindexed || !indexed
	}
	if r.allLost = r.allLost || found < len(r.listed); r.listed == nil {
		tables = spread(tables[0])
	}
	t.current = newLevels(tables)
	return nil
}

// spread puts tables on the last level on which they overlap no other. Any such order will do, since entries have their versions.
func spread(all []*tableFile) (tables [lastLevel + 1][]*tableFile) {
	slices.SortFunc(all, func(a, b *tableFile) int { return bytes.Compare(a.firstKey(), b.firstKey()) })
	for _, t := range all {
		level := lastLevel
		if t.biggest == nil || string(t.firstKey()) == commitKey {
			level = 0
		}
		for level > 0 && len(tables[level]) > 0 && tables[level][len(tables[level])-1].overlaps(t.firstKey(), nil) {
			level--
		}
		tables[level] = append(tables[level], t)
	}
	return tables
}

// findLogs keeps the logs of an older build up to their first fault, if they continue the tables. Otherwise it removes them.
func (r *rebuilder) findLogs() error {
	logs, err := r.checkLogs(r.last, 0)
	switch {
	case err != nil && !errors.Is(err, engine.ErrCorrupt):
		return err
	case err == nil && !r.unindexed && logs.lastCommit > r.last:
		r.last, r.allLost = logs.lastCommit, r.allLost || logs.ended
		return nil
	}
	for _, number := range r.logs {
		if err := r.fs.Remove(logPath(r.dir, number)); err != nil {
			return err
		}
	}
	r.allLost, r.logs = r.allLost || len(r.logs) > 0, nil
	return nil
}
