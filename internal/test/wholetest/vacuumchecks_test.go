//go:build unix

package wholetest

import (
	"errors"
	"os"
	"slices"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/internal/test/filesearch"
)

const (
	countErasedTracers = countVacuums + "tracers that no file had"
	countLiveTracers   = countVacuums + "live tracers that the search has found"
)

// searchAfterVacuums searches the files of each site at which a vacuum has been reported as completed since the last call.
func (w *world) searchAfterVacuums() {
	if w.standby != nil {
		w.standby.searchAfterVacuums()
	}
	v := w.vacuumer.Load()
	if v == nil {
		return
	}
	v.mu.Lock()
	completed := v.unsearched
	v.unsearched = nil
	v.mu.Unlock()
	for _, x := range completed {
		w.searchFiles(v, x, time.Time{})
	}
}

// searchFiles requires that no member has a tracer that a completed vacuum must have erased, and that some node has each live one. The
// records of the transactions before recordsGone were gone when the vacuum started.
func (w *world) searchFiles(v *vacuumer, x api.Vacuum, recordsGone time.Time) {
	before := x.Started
	if x.Standby && x.RestorePoint == nil {
		return
	}
	if x.Standby {
		before = w.source.load.CutBegan(x.RestorePoint.Time)
	}
	tracers := slices.DeleteFunc(v.items.tracers(), func(t tracer) bool {
		mayStay := x.Standby && t.expired || !x.Standby && x.Now && t.inRecords && !t.since.Before(recordsGone)
		return !t.since.Before(before) || t.gone && mayStay
	})
	synctest.Wait()
	seen := map[string]bool{}
	for _, n := range w.filter((*node).present) {
		found := w.tracersAt(n)
		for _, t := range tracers {
			files := found[t.text]
			seen[t.text] = seen[t.text] || len(files) > 0
			if t.gone && len(files) > 0 && n.isSettled() { // the others may no longer be members
				w.fail("%safter vacuum %d, %v has %s in %v. That is %s", v.label, x.Number, n, t.text, files, t.what)
			}
		}
	}
	for _, t := range tracers {
		switch {
		case t.gone:
			w.add(v.label+countErasedTracers, 1)
		case seen[t.text]:
			w.add(v.label+countLiveTracers, 1)
		case !w.ruined:
			w.fail("%safter vacuum %d, the search finds %s in no file. That is %s", v.label, x.Number, t.text, t.what)
		}
	}
}

// tracersAt returns the files of a node that contain each tracer. All goroutines must be blocked.
func (w *world) tracersAt(n *node) map[string][]string {
	d := n.disk
	if n.volume != nil {
		d = n.volume
	}
	found, err := filesearch.Find(d.dir, tracerPattern)
	if _, damaged := w.damaged.Load(n.name); !damaged || !errors.Is(err, filesearch.ErrDamaged) {
		w.must(err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	segments, err := d.log.List("log")
	w.must(err)
	for _, name := range segments {
		texts, err := filesearch.FindIn(name, d.log.Content(inLog(name)), tracerPattern)
		w.must(err)
		for _, text := range texts {
			found[text] = append(found[text], inLog(name))
		}
	}
	return found
}

// hasFilesSetAside reports whether a node has files that only the operator may delete, and that therefore stop each vacuum.
func (w *world) hasFilesSetAside() bool {
	return slices.ContainsFunc(w.filter((*node).present), func(n *node) bool {
		replaced, _ := os.ReadDir(datadir.Replaced(n.disk.dir)) // the directories exist only once they are needed
		damaged, _ := os.ReadDir(datadir.Damaged(n.disk.dir))
		return len(replaced)+len(damaged) > 0
	})
}

// keepsChanges reports whether all change logs stay complete during an action. The others move replicas, destroy data or fill disks.
func keepsChanges(action string) bool {
	return slices.Contains([]string{
		"kill", "power-loss", "blackout", "stop", "split", "cut", "one-way-cut", "loss", "reset", "slow-disk", "disk-error", "backup",
		"revoke-token", "ask-health", restoreAndUndo, "revoke-during-cut", "expire-in-ranges", "suspend", limitToken, "live-restore",
		"standby", "stall", "linger", vacuumAction, pauseAction,
	}, action)
}

// onlyVacuumsDropChanges reports whether the run has vacuums, and nothing else can have taken a change from a change log so far. Large
// values can fill a log.
func (w *world) onlyVacuumsDropChanges() bool {
	return w.shape.vacuums && !w.large && w.shape.largestValue <= 16<<10 && !w.changesLost.Load()
}

// mayDropChanges reports whether a watch that has begun at a time of the trace may find its cursor too old. Any goroutine may call it.
func (w *world) mayDropChanges(began time.Duration) bool {
	v := w.vacuumer.Load()
	return !w.onlyVacuumsDropChanges() || v != nil && int64(began) <= v.activeUntil.Load()
}
