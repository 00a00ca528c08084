package fieldindex

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// MetaKey is the key of the Set in the metadata group; since feature.FieldIndexes.
const MetaKey = "indexes"

// Set is the indexes of a cluster. Its methods return changed copies, so goroutines may share one. The zero value has no index.
type Set struct {
	// Version is that of the key in which the metadata group stores the set. It is 0 if no index was ever created.
	Version uint64
	// Indexes are ordered by name.
	Indexes []*Index
	// Replaced is nil unless the last change of the definitions was that of a restore or a standby.
	Replaced *Replaced

	// ready has the indexes whose first build has ended: at some time, all running nodes have had them.
	ready []ID
	// dropped has the names of the last MaxIndexes indexes that were dropped, the oldest first.
	dropped []string
}

// Replaced is what a cluster had before a restore or a standby brought other definitions. The undo of that restore returns to it.
type Replaced struct {
	Restore     uint64       `json:"restore"` // the ID of the restore or the standby
	Definitions []Definition `json:"definitions"`
}

// storedSet is the JSON form of a Set.
type storedSet struct {
	Indexes  []storedIndex `json:"indexes"`
	Dropped  []string      `json:"dropped,omitempty"`
	Replaced *Replaced     `json:"replaced,omitempty"`
}

type storedIndex struct {
	Definition
	ID    ID   `json:"id"`
	Ready bool `json:"ready,omitempty"`
}

// Encode returns the stored form of the set, without its version.
func (s Set) Encode() ([]byte, error) {
	stored := storedSet{Indexes: []storedIndex{}, Dropped: s.dropped, Replaced: s.Replaced}
	for _, x := range s.Indexes {
		stored.Indexes = append(stored.Indexes, storedIndex{x.Definition, x.ID, s.HasBeenReady(x.ID)})
	}
	return json.Marshal(stored)
}

// DecodeSet decodes what Encode has returned.
func DecodeSet(value []byte, version uint64) (Set, error) {
	var stored storedSet
	if err := json.Unmarshal(value, &stored); err != nil {
		return Set{}, fmt.Errorf("decode the definitions of the indexes: %w", err)
	}
	s := Set{Version: version, Replaced: stored.Replaced, dropped: stored.Dropped}
	for _, one := range stored.Indexes {
		x, err := New(one.ID, one.Definition)
		if err != nil {
			return Set{}, fmt.Errorf("decode the definition of the index %s: %w", one.Name, err)
		}
		s.Indexes = append(s.Indexes, x)
		if one.Ready {
			s.ready = append(s.ready, x.ID)
		}
	}
	return s, nil
}

// Named returns the index with a name, or nil.
func (s Set) Named(name string) *Index {
	return s.find(func(x *Index) bool { return x.Name == name })
}

// WithID returns the index with an ID, or nil.
func (s Set) WithID(id ID) *Index { return s.find(func(x *Index) bool { return x.ID == id }) }

func (s Set) find(wanted func(*Index) bool) *Index {
	if i := slices.IndexFunc(s.Indexes, wanted); i >= 0 {
		return s.Indexes[i]
	}
	return nil
}

// Covers reports whether a key is a record of any index.
func (s Set) Covers(key []byte) bool {
	return s.find(func(x *Index) bool { return x.Covers(key) }) != nil
}

// HasBeenReady reports whether the first build of an index has ended.
func (s Set) HasBeenReady(id ID) bool { return slices.Contains(s.ready, id) }

// WasDropped reports whether one of the last indexes that were dropped had this name.
func (s Set) WasDropped(name string) bool { return slices.Contains(s.dropped, name) }

// WasReplacedBy reports whether the restore or the standby with an ID has made the last change of the definitions.
func (s Set) WasReplacedBy(restore uint64) bool {
	return s.Replaced != nil && s.Replaced.Restore == restore
}

// Definitions returns those of all indexes. It never returns nil.
func (s Set) Definitions() []Definition {
	all := make([]Definition, len(s.Indexes))
	for i, x := range s.Indexes {
		all[i] = x.Definition
	}
	return all
}

// Add returns the set with x, and whether that is a change. It is none if the set has the same definition. Errors: ErrExists, and an
// *InputError if the set would exceed a limit.
func (s Set) Add(x *Index) (_ Set, changed bool, err error) {
	switch old := s.Named(x.Name); {
	case old != nil && old.Equal(&x.Definition):
		return s, false, nil
	case old != nil:
		const detail = "%w: %s has the prefix %q and the fields %v; choose another name, or drop that index first"
		return s, false, fmt.Errorf(detail, ErrExists, old.Name, old.Prefix, old.Fields)
	case len(s.Indexes) >= MaxIndexes:
		return s, false, &InputError{"the index " + x.Name, fmt.Sprintf("would exceed the limit of %d in a cluster; drop one first", MaxIndexes)}
	}
	s.Indexes = append(slices.Clone(s.Indexes), x)
	slices.SortFunc(s.Indexes, func(a, b *Index) int { return strings.Compare(a.Name, b.Name) })
	for _, inner := range s.Indexes { // the most indexes cover a key that is itself a prefix
		if names := s.namesCovering(inner.Prefix); len(names) > MaxCovering {
			const detail = "would exceed the limit of %d that cover one key: %s would all cover the prefix %q; drop one first"
			return s, false, &InputError{"the index " + x.Name, fmt.Sprintf(detail, MaxCovering, strings.Join(names, ", "), inner.Prefix)}
		}
	}
	return s, true, nil
}

func (s Set) namesCovering(key []byte) (names []string) {
	for _, x := range s.Indexes {
		if x.Covers(key) {
			names = append(names, x.Name)
		}
	}
	return names
}

// Drop returns the set without the index that has a name, and whether that is a change.
func (s Set) Drop(name string) (_ Set, changed bool) {
	if s.Named(name) == nil {
		return s, false
	}
	s.Indexes = slices.DeleteFunc(slices.Clone(s.Indexes), func(x *Index) bool { return x.Name == name })
	s.dropped = slices.Concat(s.dropped[max(len(s.dropped)-(MaxIndexes-1), 0):], []string{name})
	return s, true
}

// WithReady returns the set in which the first build of an index has ended, and whether that is a change.
func (s Set) WithReady(id ID) (_ Set, changed bool) {
	if s.WithID(id) == nil || s.HasBeenReady(id) {
		return s, false
	}
	s.ready = slices.Concat(s.ready, []ID{id})
	return s, true
}
