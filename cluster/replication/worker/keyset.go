package worker

import (
	"bytes"
	"slices"
)

// keySet has keys, and all keys that begin with one of some prefixes. The worker compares each reservation with many others, and each may
// have a thousand names, so the names are sorted.
type keySet struct {
	keys     [][]byte
	prefixes [][]byte // none begins with another, so only the last one before a key can be its prefix
}

func newKeySet(keys, prefixes [][]byte) keySet {
	s := keySet{keys: slices.SortedFunc(slices.Values(keys), bytes.Compare)}
	for _, prefix := range slices.SortedFunc(slices.Values(prefixes), bytes.Compare) {
		if !s.hasPrefixOf(prefix) {
			s.prefixes = append(s.prefixes, prefix)
		}
	}
	return s
}

func (s keySet) hasPrefixOf(key []byte) bool {
	i, found := slices.BinarySearchFunc(s.prefixes, key, bytes.Compare)
	return found || i > 0 && bytes.HasPrefix(key, s.prefixes[i-1])
}

func (s keySet) has(key []byte) bool {
	_, found := slices.BinarySearchFunc(s.keys, key, bytes.Compare)
	return found || s.hasPrefixOf(key)
}

func (s keySet) overlaps(other keySet) bool {
	return slices.ContainsFunc(other.keys, s.has) || slices.ContainsFunc(other.prefixes, s.hasPrefixOf) ||
		len(other.prefixes) > 0 && (slices.ContainsFunc(s.keys, other.hasPrefixOf) || slices.ContainsFunc(s.prefixes, other.hasPrefixOf))
}

// memory estimates the bytes of a reservation of s.
func (s keySet) memory() int {
	const perReservation, perName = 1024, 128
	size := perReservation
	for _, names := range [][][]byte{s.keys, s.prefixes} {
		for _, name := range names {
			size += perName + 2*len(name) // reservations.byKey has a copy
		}
	}
	return size
}
