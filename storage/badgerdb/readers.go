package badgerdb

import (
	"maps"
	"slices"
)

// openView returns a view of the last commit. Compactions keep what it sees until closeView.
func (t *tree) openView() *view {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.views[t.commit]++
	return &view{tree: t, commit: t.commit, era: t.era}
}

func (t *tree) closeView(commit uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.views[commit]--; t.views[commit] == 0 {
		delete(t.views, commit)
	}
}

// readers are the commits of the open views at one moment, in ascending order, and then the last commit. Views that are opened afterwards
// read that one or a later one.
type readers []uint64

func (t *tree) readers() readers {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Compact(append(slices.Sorted(maps.Keys(t.views)), t.commit))
}

func (r readers) oldest() uint64 { return r[0] }
func (r readers) newest() uint64 { return r[len(r)-1] }

// first returns the oldest commit at which a view may read a version. A newer version up to that commit hides it from all views.
func (r readers) first(version uint64) uint64 {
	if i, _ := slices.BinarySearch(r, version); i < len(r) {
		return r[i]
	}
	return version
}

// before returns the newest commit before a version that a view may read, or 0.
func (r readers) before(version uint64) uint64 {
	switch i, _ := slices.BinarySearch(r, version); i {
	case 0:
		return 0
	case len(r):
		return version - 1
	default:
		return r[i-1]
	}
}
