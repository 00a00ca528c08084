package badgerdb

// logsResult is the result of checking all log files. Commits are identified by their numbers.
type logsResult struct {
	tablesCommit uint64 // last commit in the tables
	syncedCommit uint64 // all commits up to this one must exist

	lastCommit uint64   // last commit before the first missing one
	tornPath   string   // file whose end must be cut off, if any
	tornAt     int64    // the length to cut it to
	drop       []string // files to remove: empty, already in tables, or after the end of the log
	keep       []string // the other files
	ended      bool     // a commit is missing: later files do not count
}

// checkLogs checks the log files, oldest first. Commits are numbered without gaps, from the tables on and over all log files.
// The first missing or damaged commit is corruption if it was synced. Otherwise it ends the log: after a power loss any part of
// the unsynced commits may be on the disk, also later ones and whole files.
func (files *dirFiles) checkLogs(tables, synced uint64) (logsResult, error) {
	r := logsResult{tablesCommit: tables, syncedCommit: synced, lastCommit: tables}
	logs := make([]logSummary, len(files.logs))
	for i, number := range files.logs {
		var err error
		if logs[i], err = readLogFile(logPath(files.dir, number)); err != nil {
			return logsResult{}, err
		}
	}
	for i, number := range files.logs {
		if err := r.addLog(logPath(files.dir, number), &logs[i], logs[i+1:]); err != nil {
			return logsResult{}, err
		}
	}
	return r, nil
}

// addLog checks one file. later are the files after it.
func (r *logsResult) addLog(path string, log *logSummary, later []logSummary) error {
	out, err := r.isInTables(path, log, later)
	switch {
	case err != nil:
		return err
	case log.empty || r.ended || out:
		r.drop = append(r.drop, path)
		return nil
	case log.first == 0 && !log.trailingData:
		r.keep = append(r.keep, path) // a new log
		return nil
	case log.first == 0:
		return r.dropAndEnd(path, log.end, "bad record where commit %d is expected", r.lastCommit+1)
	case log.first > r.lastCommit+1:
		return r.dropAndEnd(path, 0, "begins with commit %d, those before end with %d: a file is missing", log.first, r.lastCommit)
	case log.first <= r.lastCommit:
		return corrupt(path, 0, "begins with commit %d, the file before ends with %d", log.first, r.lastCommit)
	}
	r.lastCommit = log.last
	r.keep = append(r.keep, path)
	if !log.trailingData {
		return nil
	}
	r.tornPath, r.tornAt = path, log.end
	return r.endAt(path, log.end, "bad record where commit %d is expected", r.lastCommit+1)
}

// isInTables reports whether all commits of a file are in the tables. Badger removes a log once it is in a table, but does not
// sync the removal. So after a power loss the file may be back, in any state. It must not be replayed: a part of it could
// restore keys whose deletion was in the lost part, and is no longer in the tables after a compaction.
func (r *logsResult) isInTables(path string, log *logSummary, later []logSummary) (bool, error) {
	if log.first == 0 {
		return log.trailingData && r.lastCommit == r.tablesCommit && startsBy(later, r.tablesCommit+1), nil
	}
	if log.first > r.tablesCommit {
		return false, nil
	}
	if log.last > r.tablesCommit {
		return false, corrupt(path, 0, "has commits %d to %d, the tables end with %d", log.first, log.last, r.tablesCommit)
	}
	return true, nil
}

// startsBy reports whether the first commit in the logs has at most the given number.
func startsBy(logs []logSummary, number uint64) bool {
	for i := range logs {
		if logs[i].first != 0 {
			return logs[i].first <= number
		}
	}
	return false
}

// dropAndEnd drops a whole file and ends the log.
func (r *logsResult) dropAndEnd(path string, offset int64, format string, args ...any) error {
	r.drop = append(r.drop, path)
	return r.endAt(path, offset, format, args...)
}

// endAt ends the log after r.lastCommit. It fails if a later commit was synced.
func (r *logsResult) endAt(path string, offset int64, format string, args ...any) error {
	if r.lastCommit < r.syncedCommit {
		return corrupt(path, offset, format+" (synced up to %d)", append(args, r.syncedCommit)...)
	}
	r.ended = true
	return nil
}
