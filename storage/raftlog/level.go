package raftlog

import (
	"errors"
	"fmt"
	"path/filepath"

	"github.com/ringkv/ringkv/internal/feature"
)

// CheckLevel returns a *LevelError if Open would return a log below a feature level. It changes no file. Its other errors are those
// of Open with Options.MustExist.
func CheckLevel(fs FS, dir string, least feature.Level) error {
	l := &Log{fs: unchangingFS{fs}, dir: dir, options: Options{MustExist: true}, format: firstFormat, index: newIndex()}
	if l.lastSegmentHas(least) {
		return nil
	}
	// The last segment may be torn, damaged or missing. Only a recovery tells such a log from one of a low level.
	if err := l.rehearseRecovery(); err != nil {
		return fmt.Errorf("open raft log: %w", err)
	}
	if l.Level() < least {
		return &LevelError{Level: l.Level()}
	}
	return nil
}

// LevelError says that a log is below the feature level that the caller needs.
type LevelError struct{ Level feature.Level }

func (e *LevelError) Error() string {
	return fmt.Sprintf("the raft log is at feature level %d", e.Level)
}

// lastSegmentHas reports whether the last segment is at a level or above, and has an intact checkpoint. A recovery keeps such a segment.
func (l *Log) lastSegmentHas(level feature.Level) bool {
	numbers, err := l.list()
	if err != nil || len(numbers) == 0 {
		return false
	}
	path := filepath.Join(l.dir, segmentName(numbers[len(numbers)-1]))
	file, err := l.fs.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	content, err := openSegment(path, file).content(nil)
	info, ok := parseSegmentInfo(content)
	if err != nil || !ok || info.version < firstFormat+uint32(level) {
		return false
	}
	_, _, ok = parseRecord(content[segmentHeaderBytes:], info.seed())
	return ok
}

// rehearseRecovery recovers a log whose file system is an unchangingFS, and closes its files.
func (l *Log) rehearseRecovery() (err error) {
	if err := l.fs.MkdirAll(l.dir); err != nil {
		return err
	}
	if l.lock, err = l.fs.Lock(filepath.Join(l.dir, lockName)); err != nil {
		return err
	}
	if err = l.witness.load(l.fs, l.dir); err == nil {
		err = l.recover()
	}
	return errors.Join(err, l.release())
}

// unchangingFS ignores the repairs of a recovery. A recovery with Options.MustExist creates no file.
type unchangingFS struct{ FS }

func (unchangingFS) Remove(string) error  { return nil }
func (unchangingFS) SyncDir(string) error { return nil }

func (u unchangingFS) Open(path string) (File, error) {
	file, err := u.FS.Open(path)
	if err != nil {
		return nil, err
	}
	return unchangingFile{file}, nil
}

type unchangingFile struct{ File }

func (unchangingFile) WriteAt(b []byte, _ int64) (int, error) { return len(b), nil }
func (unchangingFile) Truncate(int64) error                   { return nil }
func (unchangingFile) Sync() error                            { return nil }
