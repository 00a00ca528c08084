package badgerdb

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	// vacuumPoll is how often Vacuum looks whether the reads that it waits for have ended.
	vacuumPoll = 100 * time.Millisecond
	// maxRepeats is how often one Vacuum repeats a merge that has kept a tombstone because a read failed.
	maxRepeats = 3
)

// VacuumProgress says how far a Vacuum is.
type VacuumProgress struct {
	// Percent is the share of the tables that it has merged or examined.
	Percent int
	// WaitsForViews says that a view from before the call is open, and may still read what is to be erased.
	WaitsForViews bool
	// WaitsForFiles says that a replaced table is still on the disk, because a scan reads it.
	WaitsForFiles bool
}

// Vacuum is Compact for erasure. When it returns nil, no file of the engine has a value that a commit before the call has deleted or
// overwritten, nor a key that was absent at the call and that no later commit writes or deletes. A power cut brings none of them back. That
// does not hold if ForgetLost was called meanwhile, because older versions may have come back.
//
// Vacuum rests as other compactions do, and stops when ctx ends. The next call skips what is done, but reads it again. report must not
// block. Vacuum may run concurrently with everything but Close. It fails if keys are lost, if a file cannot be removed, or if it must merge
// and the disk has less than about 100 MiB free.
func (e *Engine) Vacuum(ctx context.Context, report func(VacuumProgress)) error {
	if err := e.usable(); err != nil {
		return err
	}
	v := vacuum{tree: e.tree, pacer: e.compactor.pacer, commit: e.tree.lastCommit(), report: report}
	v.all = fullMerge{mustRewrite: v.mustRewrite, onStep: v.reportStep}
	err := v.checkLosses()
	if err == nil {
		err = v.awaitViews(ctx)
	}
	if err == nil {
		err = e.compactor.compactAll(ctx, &v.all)
	}
	if err == nil {
		err = v.awaitRemovals(ctx)
	}
	if err == nil {
		err = v.replaceLists()
	}
	if err != nil {
		return fmt.Errorf("vacuum the tables: %w", err)
	}
	return nil
}

// vacuum is one call of Vacuum.
type vacuum struct {
	tree   *tree
	pacer  *pacer
	commit uint64 // the last one before the call
	all    fullMerge
	// repeats counts the tables that merges have written with garbage after the other levels were emptied.
	repeats int

	report     func(VacuumProgress)
	totalBytes int64 // of the tables at the first step
}

// checkLosses returns an error if keys are lost. Merges keep the tombstones in a lost range, and the file LOST has its bounds.
func (v *vacuum) checkLosses() error {
	if lost := v.tree.currentLosses(); len(lost) > 0 {
		return lost[0].err()
	}
	return nil
}

// awaitViews returns when no view reads a commit before v.commit. From then on, merges drop all that this commit hides.
func (v *vacuum) awaitViews(ctx context.Context) error {
	for v.tree.readers().oldest() < v.commit {
		if err := v.pause(ctx, VacuumProgress{WaitsForViews: true}); err != nil {
			return err
		}
	}
	return nil
}

// pause reports what the vacuum waits for, and sleeps until it should look again. A failure of the engine ends the wait, because a table
// that could not be installed stays on the disk.
func (v *vacuum) pause(ctx context.Context, waiting VacuumProgress) error {
	v.report(waiting)
	if !routine.Sleep(ctx, vacuumPoll) {
		return context.Cause(ctx)
	}
	return v.tree.failure()
}

func (v *vacuum) reportStep(bytesLeft int64) {
	v.totalBytes = max(v.totalBytes, bytesLeft, 1)
	v.report(VacuumProgress{Percent: int(100 * (v.totalBytes - bytesLeft) / v.totalBytes)})
}

// mustRewrite reports whether a table of the last level has something to erase. By now no other level has a version up to v.commit.
//
// Merges count the tombstones and the hidden versions that they keep. Older builds and salvages may not, so all other tables are read.
// A merge that ran after the other levels were emptied keeps such an entry only for a lost range or a failed read.
func (v *vacuum) mustRewrite(t *tableFile) (bool, error) {
	if t.merged && t.staleBytes == 0 {
		return false, nil
	}
	found, err := v.findGarbage(t)
	if !found || !t.merged || t.id <= v.all.levelID {
		return found, err
	}
	if err := v.checkLosses(); err != nil {
		return false, err
	}
	v.repeats++
	if v.repeats > maxRepeats {
		return false, errors.New("merges keep a deleted key, because reads of other tables fail")
	}
	return true, nil
}

// findGarbage reports whether a table has a tombstone up to v.commit, or a version up to v.commit that a newer one hides.
//
// That newer one may be from after v.commit. For example, v.commit is 10, and a key has the versions 5, 9 and 20. A merge beside a view of
// commit 7 keeps only 5 and 20. But a table that was rewritten after awaitViews has 5 only for a view from v.commit on, so 5 was live at
// v.commit. There only the newer versions up to v.commit count.
func (v *vacuum) findGarbage(t *tableFile) (found bool, err error) {
	rewritten := t.merged && t.id > v.all.levelID
	c := newCursor([]*tableFile{t}, false, &err)
	defer c.release()
	c.background = true
	v.pacer.resume()
	var previous []byte // the key of the last version that counts as hiding
	for c.Rewind(); c.Valid(); c.Next() {
		key, old := y.ParseKey(c.key), y.ParseTs(c.key) <= v.commit
		if old && (c.value.Meta&metaDelete != 0 || bytes.Equal(key, previous)) {
			return true, nil
		}
		if old || !rewritten {
			previous = append(previous[:0], key...)
		}
		if err := v.pacer.advance(len(c.key) + len(c.value.Value)); err != nil {
			return false, err
		}
	}
	return false, err
}

// awaitRemovals returns when the files of all tables that were replaced so far are gone.
func (v *vacuum) awaitRemovals(ctx context.Context) error {
	left, err := v.unlistedTables()
	for err == nil && len(left) > 0 {
		if err := v.pause(ctx, VacuumProgress{Percent: 100, WaitsForFiles: true}); err != nil {
			return err
		}
		var still []uint64
		still, err = v.unlistedTables()
		left = slices.DeleteFunc(left, func(id uint64) bool { return !slices.Contains(still, id) })
	}
	return err
}

// unlistedTables returns the tables in the directory that the manifest does not list: replaced ones, and those that are being written.
// It first repeats the removals that have failed.
func (v *vacuum) unlistedTables() ([]uint64, error) {
	if err := v.tree.removeAgain(); err != nil {
		return nil, err
	}
	files, err := listFiles(v.tree.fs, v.tree.dir)
	if err != nil {
		return nil, err
	}
	l, err := v.tree.acquire()
	if err != nil {
		return nil, err
	}
	defer l.release()
	listed := make(map[uint64]bool)
	for _, t := range l.all() {
		listed[t.id] = true
	}
	return slices.DeleteFunc(files.tables, func(id uint64) bool { return listed[id] }), nil
}

// replaceLists erases the keys and values in the files beside the tables. The manifest's records have the first and the last key of
// replaced tables, and LOST has the bounds of its ranges. A crash may have left LARGE, with a batch that is committed or was never begun.
// The new manifest comes last, because its sync of the directory makes all removals durable.
func (v *vacuum) replaceLists() error {
	if err := v.removeLostList(); err != nil {
		return err
	}
	if err := v.remove(largeName); err != nil {
		return err
	}
	return v.tree.refreshManifest()
}

// removeLostList removes what a failed write of the file LOST has left. It fails if keys are lost.
func (v *vacuum) removeLostList() error {
	v.tree.recording.Lock()
	defer v.tree.recording.Unlock()
	if err := v.checkLosses(); err != nil {
		return err
	}
	return v.remove(lostName)
}

// remove removes a file that replaceFile writes, under both of its names.
func (v *vacuum) remove(name string) error {
	path := filepath.Join(v.tree.dir, name)
	return errors.Join(removeIfThere(v.tree.fs, path), removeIfThere(v.tree.fs, path+temporarySuffix))
}
