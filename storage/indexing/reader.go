package indexing

import (
	"slices"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Reader reads the field indexes in one state of an engine. Its methods return fieldindex.ErrDamaged if they cannot.
type Reader struct{ r engine.Reader }

// NewReader returns the Reader of a state.
func NewReader(r engine.Reader) Reader { return Reader{r} }

// Check returns fieldindex.ErrBuilding unless an index is complete in all of the partitions. overflowed are those of them whose newest
// entries are still being written. Nobody may read these, but a view that is opened a little later has them.
func (r Reader) Check(id fieldindex.ID, partitions []ring.PartitionID) (overflowed []ring.PartitionID, err error) {
	root, s, err := r.readLive(id)
	if err != nil {
		return nil, err
	}
	if len(s.pending) > 0 && slices.ContainsFunc(partitions, s.pending.has) {
		return nil, fieldindex.ErrBuilding
	}
	for _, p := range root.overflowed.list() {
		if slices.Contains(partitions, p) {
			overflowed = append(overflowed, p)
		}
	}
	return overflowed, nil
}

// readLive returns the root and the state of an index, or fieldindex.ErrBuilding unless that is live.
func (r Reader) readLive(id fieldindex.ID) (root root, s state, err error) {
	if root, err = readRoot(r.r); err != nil {
		return root, s, err
	}
	if !slices.Contains(root.ids, id) {
		return root, s, fieldindex.ErrBuilding
	}
	if s, err = readState(r.r, id); err == nil && s.dropped {
		err = fieldindex.ErrBuilding
	}
	return root, s, err
}

// Usage returns the size of a partition's entries in each index that has some.
func (r Reader) Usage(p ring.PartitionID) (map[fieldindex.ID]int64, error) {
	var t tally
	if err := t.read(r.r, p); err != nil {
		return nil, err
	}
	usage := make(map[fieldindex.ID]int64, len(t))
	for _, x := range t {
		usage[x.id] = x.bytes()
	}
	return usage, nil
}

// Bytes returns the size of a partition's entries in all indexes. It returns 0 if it cannot read that: queries and the scrub report damage.
func (r Reader) Bytes(p ring.PartitionID) (sum int64) {
	usage, _ := r.Usage(p)
	for _, bytes := range usage {
		sum += bytes
	}
	return sum
}

// Prefetch brings the record that a write of a key reads into the engine's caches.
func (r Reader) Prefetch(p ring.PartitionID, key []byte) {
	_, _ = r.r.Get(appendReverseKey(nil, p, key)) // the write meets the same error
}

// Scan calls visit for the entries of an index at the positions [low, high), until it returns false or an error. The position is valid
// until visit returns. The errors of visit are returned unchanged.
func Scan(v engine.View, id fieldindex.ID, low, high []byte, reverse bool, visit func(position []byte, p ring.PartitionID) (bool, error)) error {
	index := appendID(nil, id)
	start, end := appendEntryKey(nil, index, low), appendEntryKey(nil, index, high)
	var visitErr error
	each := func(k, value []byte) (more bool, _ error) {
		position, p, err := decodeEntry(k, value)
		if err != nil {
			return false, err
		}
		more, visitErr = visit(position, p)
		return more && visitErr == nil, nil
	}
	var err error
	if reverse {
		err = v.ScanReverse(start, end, each)
	} else {
		err = v.Scan(start, end, false, each)
	}
	if visitErr != nil {
		return visitErr
	}
	return asDamaged(err, "an entry")
}
