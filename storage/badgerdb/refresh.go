package badgerdb

import (
	"errors"
	"syscall"
)

// Only Open reads MANIFEST, LOST and STATE, and it refuses the directory if one of them is damaged. A running engine has their contents in
// memory. So Scrub and Close write them again, which mends damage without looking for it.

// refresh writes MANIFEST and LOST again. After an error each file is the old or the new one, and they say the same.
func (t *tree) refresh() error { return errors.Join(t.refreshManifest(), t.refreshLosses()) }

// unlessDiskFull returns the error of a refresh, or nil if that lacked space: the old file will do.
func unlessDiskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return nil
	}
	return err
}

func (t *tree) refreshManifest() error {
	t.installing.Lock()
	defer t.installing.Unlock()
	if err := t.failure(); err != nil {
		return err
	}
	l, err := t.acquire()
	if err != nil {
		return err
	}
	defer l.release()
	return t.manifest.rewrite(l, t.format())
}

func (t *tree) refreshLosses() error {
	t.recording.Lock()
	defer t.recording.Unlock()
	if ls := t.currentLosses(); len(ls) > 0 {
		return t.writeLosses(ls)
	}
	return nil
}

func (f *stateFile) refresh() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.writeLast()
}
