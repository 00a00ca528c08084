package badgerdb

import (
	"bytes"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// RecoveryView is a view that also reads in lost ranges, by asking the tables that were set aside. Most keys in the range of a sparse
// block were never in it. It is not safe for concurrent use.
type RecoveryView struct {
	*view
	opened  bool // the fields below are set
	aside   []*asideTable
	allOpen bool // no file in Config.Aside is left out
	openErr error
}

// RecoveryView opens a RecoveryView of everything committed so far.
func (e *Engine) RecoveryView() *RecoveryView { return &RecoveryView{view: e.view()} }

// Close implements engine.View.
func (r *RecoveryView) Close() {
	for _, a := range r.aside {
		a.release()
	}
	r.aside = nil
	r.view.Close()
}

// Recover is Get. In a lost range it also succeeds if the damaged tables prove which version is the newest.
//
// head, unless it is nil, is a key that each commit writes which writes key. If the newest version of head is known, and key has a value
// of the same commit, that is its newest too. Otherwise a value of many chunks would be lost by a filter's error for any of them.
func (r *RecoveryView) Recover(key, head []byte) ([]byte, error) {
	found, err := r.newest(key)
	if err != nil {
		return nil, err
	}
	hasValue := found.verified.Version > 0 && found.verified.Meta&metaDelete == 0
	if found.doubt != nil && head != nil && hasValue {
		other, err := r.newest(head)
		if err != nil {
			return nil, err
		}
		if other.doubt == nil && other.verified.Version == found.verified.Version {
			found.doubt = nil
		}
	}
	if found.doubt != nil {
		return nil, found.doubt.err()
	}
	return valueOf(key, found.verified)
}

// Guess returns what a Get would return after Glean and ForgetLost. The value may be outdated or deleted: a node must not serve it.
func (r *RecoveryView) Guess(key []byte) ([]byte, error) {
	found, err := r.newest(key)
	if err != nil {
		return nil, err
	}
	return valueOf(key, newer(found.verified, found.gleaned))
}

// versions are the newest versions of a key that are left. Version is 0 where there is none.
type versions struct {
	verified y.ValueStruct
	gleaned  y.ValueStruct
	doubt    *loss // may have taken a version after verified; nil if none has
}

func newer(a, b y.ValueStruct) y.ValueStruct {
	if b.Version > a.Version {
		return b
	}
	return a
}

func (r *RecoveryView) newest(key []byte) (found versions, err error) {
	l, err := r.acquire()
	if err != nil {
		return found, err
	}
	defer l.release()
	if found.verified, err = l.newest(key, r.commit); err != nil {
		return found, err
	}
	lost := r.tree.lossesSince(r.era)
	for i := 0; i < len(lost) && err == nil; i++ {
		if lost[i].hides(key, found.verified.Version) {
			err = r.consult(&lost[i], key, &found)
		}
	}
	return found, err
}

// consult adds to found what the tables of a loss say about a key.
func (r *RecoveryView) consult(l *loss, key []byte, found *versions) error {
	tables, err := r.tablesOf(l)
	if err != nil {
		return err
	}
	explained, err := r.explains(tables, l, key)
	if err != nil {
		return err
	}
	if !explained {
		found.doubt = l
	}
	for _, a := range tables {
		if a.maxVersion <= found.verified.Version {
			continue
		}
		version, sure, err := a.find(key)
		switch {
		case err != nil:
			return err
		case sure && version.Version <= found.verified.Version:
		case sure && l.origin != unknownOrigin && len(tables) == 1 && version.Version <= r.commit:
			// Only the table of the loss may give a version. A deletion that hid a version in another one may be dropped by now.
			found.verified = version
		default:
			found.gleaned = newer(found.gleaned, version)
			found.doubt = l
		}
	}
	return nil
}

// explains reports whether tables include the one that has caused the loss of a key.
//
// An origin shows that if all files are readable. Otherwise an unreadable one may have had the same origin, so a table must also have a
// damaged block at the key. A loss of unknown origin needs both: it may stand for older ones, which an older build has dropped.
func (r *RecoveryView) explains(tables []*asideTable, l *loss, key []byte) (bool, error) {
	switch {
	case l.origin != unknownOrigin && r.allOpen:
		return len(tables) > 0, nil
	case l.origin == unknownOrigin && !r.allOpen:
		return false, nil
	}
	for _, a := range tables {
		if a.maxVersion != l.version {
			continue
		}
		if intact, err := a.each(engine.OnlyKey(key), nil); err != nil || !intact {
			return err == nil, err
		}
	}
	return false, nil
}

// tablesOf returns the tables in Config.Aside from which a loss may come.
func (r *RecoveryView) tablesOf(l *loss) ([]*asideTable, error) {
	if !r.opened {
		r.opened = true
		r.aside, r.allOpen, r.openErr = r.tree.openAside()
	}
	if l.origin == unknownOrigin {
		return r.aside, r.openErr
	}
	return slices.DeleteFunc(slices.Clone(r.aside), func(a *asideTable) bool { return a.origin != l.origin }), r.openErr
}

// ScanRemains is that of the view, with the lost keys that only the tables in Config.Aside have.
func (r *RecoveryView) ScanRemains(keys engine.KeyRange, fn func(key []byte) (bool, error)) error {
	extra, err := r.keysAside(keys)
	if err != nil {
		return err
	}
	more := true
	visitUpTo := func(key []byte) {
		for ; len(extra) > 0 && (key == nil || bytes.Compare(extra[0], key) <= 0) && more && err == nil; extra = extra[1:] {
			if !bytes.Equal(extra[0], key) {
				more, err = fn(extra[0])
			}
		}
	}
	err = r.view.ScanRemains(keys, func(key []byte) (bool, error) {
		visitUpTo(key)
		if more && err == nil {
			more, err = fn(key)
		}
		return more, err
	})
	visitUpTo(nil)
	return err
}

// keysAside returns in order the keys that the tables in Config.Aside have in the lost parts of a range.
func (r *RecoveryView) keysAside(within engine.KeyRange) (keys [][]byte, err error) {
	collect := func(versioned []byte, _ y.ValueStruct) {
		keys = append(keys, bytes.Clone(y.ParseKey(versioned)))
	}
	for _, l := range r.tree.lossesSince(r.era).overlapping(within) {
		tables, err := r.tablesOf(&l)
		for i := 0; i < len(tables) && err == nil; i++ {
			_, err = tables[i].each(engine.Overlap(l.KeyRange, within), collect)
		}
		if err != nil {
			return nil, err
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	return slices.CompactFunc(keys, bytes.Equal), nil
}
