package badgerdb

import (
	"errors"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	logSuffix   = ".mem"
	tableSuffix = ".sst"
)

// dirFiles are Badger's files in the directory.
type dirFiles struct {
	fs       fileSystem
	dir      string
	manifest bool
	logs     []uint64 // numbers of the log files, ascending
	tables   []uint64 // numbers of the tables, ascending
	unused   []string // names of files that only a badger.DB uses, which creates them again
}

// contents describes the files of a directory after checkAndRepair.
type contents struct {
	lastCommit uint64 // it is durable
	phase      phase  // phaseLarge: a large write has to be finished
	hasLogs    bool   // an older build has left log files
	format     format
	tables     map[uint64]listing // with complete summaries
}

// checkAndRepair checks the files of the directory. It changes nothing before all checks have succeeded. Then it cuts off the torn end of
// a log or of the manifest, removes files that do not count or that Badger refuses to open, and syncs the others.
func checkAndRepair(fs fileSystem, c Config) (contents, error) {
	found, dir := contents{phase: phaseOpen}, c.Dir
	files, err := listFiles(fs, dir)
	if err != nil {
		return found, err
	}
	st, known, err := readState(fs, dir)
	if err != nil {
		return found, err
	}
	found.format = st.format
	isNew, err := files.isNew(st, known)
	if err != nil {
		return found, err
	}
	if isNew {
		return found, files.repair(&logsResult{})
	}
	if _, err := readLosses(fs, dir); err != nil {
		return found, err
	}
	m, err := readManifest(fs, dir, st)
	if err != nil {
		return found, err
	}
	tables, err := files.checkTables(m.listed, c)
	if err != nil {
		return found, err
	}
	logs, err := files.checkLogs(tables, st.commit)
	if err != nil {
		return found, err
	}
	if err := files.checkState(st, logs.lastCommit); err != nil {
		return found, err
	}
	if st.phase == phaseLarge {
		found.phase = phaseLarge
	}
	found.lastCommit, found.hasLogs, found.tables = logs.lastCommit, len(logs.keep) > 0, m.listed
	if st.upgraded && st.phase != phaseClosed { // the last record may be torn, or only in the page cache, even after another sync
		if err := replaceFile(fs, filepath.Join(dir, manifestName), m.intact); err != nil {
			return found, err
		}
	}
	return found, files.repair(&logs)
}

func listFiles(fs fileSystem, dir string) (*dirFiles, error) {
	names, err := fs.List(dir)
	if err != nil {
		return nil, err
	}
	files := &dirFiles{fs: fs, dir: dir}
	for _, name := range names {
		switch ext := filepath.Ext(name); {
		case name == manifestName:
			files.manifest = true
		case ext == logSuffix:
			files.logs = append(files.logs, fileNumber(name))
		case ext == tableSuffix:
			files.tables = append(files.tables, fileNumber(name))
		case ext == ".vlog", name == "DISCARD", name == "KEYREGISTRY", name == manifestName+"-REWRITE":
			files.unused = append(files.unused, name)
		}
	}
	slices.Sort(files.logs)
	slices.Sort(files.tables)
	return files, nil
}

// fileNumber returns the number in a file's name, or 0 if the name is not a number. Badger refuses such names.
func fileNumber(name string) uint64 {
	n, err := strconv.ParseUint(strings.TrimSuffix(name, filepath.Ext(name)), 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// isNew reports whether the directory never had a commit.
func (files *dirFiles) isNew(st state, known bool) (bool, error) {
	switch {
	case files.manifest && known:
		return false, nil
	case files.manifest:
		return false, corrupt(filepath.Join(files.dir, stateName), 0, "the file is missing")
	case len(files.logs) > 0, len(files.tables) > 0, st.commit > 0:
		return false, corrupt(filepath.Join(files.dir, manifestName), 0, "the file is missing")
	}
	return true, nil
}

// checkState compares the last commit in the files with the state file.
func (files *dirFiles) checkState(st state, last uint64) error {
	if last < st.commit || st.phase == phaseClosed && last != st.commit {
		return corrupt(files.dir, 0, "the files end with commit %d, but had commit %d", last, st.commit)
	}
	return nil
}

// repair removes what does not count and syncs the remaining log files. Removals must be durable as well, since new
// commits reuse the numbers of dropped ones.
func (files *dirFiles) repair(logs *logsResult) error {
	if logs.tornPath != "" {
		if err := truncateFile(files.fs, logs.tornPath, logs.tornAt); err != nil {
			return err
		}
	}
	for _, path := range logs.drop {
		if err := files.fs.Remove(path); err != nil {
			return err
		}
	}
	for _, name := range files.unused {
		if err := files.fs.Remove(filepath.Join(files.dir, name)); err != nil {
			return err
		}
	}
	for _, path := range logs.keep { // the torn one is among them
		if err := syncFile(files.fs, path); err != nil {
			return err
		}
	}
	return files.fs.SyncDir(files.dir)
}

func syncFile(fs fileSystem, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func truncateFile(fs fileSystem, path string, size int64) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(f.Truncate(size), f.Close())
}
