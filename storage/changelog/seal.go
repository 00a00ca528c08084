package changelog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ringkv/ringkv/storage/disk"
)

// Seal ends the active file, so that DropSealed can remove the changes so far without rewriting a file. It must not be called between
// Write and Publish.
func (l *Log) Seal() {
	l.active, l.next = nil, max(l.next, 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sealed = l.next
}

// DropSealed removes the files from before the last Seal, and the names that were copied from them. That is durable when it returns. A
// reader at or after the index that Through had at the Seal can go on, even after a restart. It fails if Seal was not called since
// Open.
func (l *Log) DropSealed() error {
	l.naming.Lock()
	defer l.naming.Unlock()
	sealed, err := l.dropSealedChanges()
	if err != nil {
		return err
	}
	l.names.dropWhile(func(s *segment) bool { return s.source < sealed })
	isCurrent := func(number uint64) bool {
		return slices.ContainsFunc(l.names.segments, func(s *segment) bool { return s.number == number })
	}
	err = errors.Join(removeFiles(l.dir, func(number uint64) bool { return number >= sealed }), removeFiles(l.names.dir, isCurrent))
	if err != nil {
		return fmt.Errorf("drop the sealed changes: %w", err)
	}
	return nil
}

// dropSealedChanges returns the number of the first file that stays.
func (l *Log) dropSealedChanges() (sealed uint64, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sealed == 0 || l.closed {
		return 0, errNotSealed
	}
	for len(l.segments) > 0 && l.segments[0].number < l.sealed {
		l.dropOldest()
	}
	return l.sealed, nil
}

// separateNames starts a new file of names if the active one has names of sealed files, and next is the first file after those.
func (l *Log) separateNames(next *segment) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if names := l.names.active; names != nil && names.source < l.sealed && l.sealed <= next.number {
		l.names.active = nil
	}
}

// removeFiles durably removes the files in dir that are not to stay. It also finds those whose removal has failed, at Open or later.
func removeFiles(dir string, stays func(number uint64) bool) error {
	numbers, err := segmentNumbers(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, n := range slices.DeleteFunc(numbers, stays) {
		if failed := os.Remove(segmentPath(dir, n)); !errors.Is(failed, fs.ErrNotExist) {
			err = errors.Join(err, failed)
		}
	}
	return errors.Join(err, disk.SyncDir(dir))
}
