package offline

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// lossRecorder is an engine that knows which keys it has lost with damaged tables, and refuses to read them.
type lossRecorder interface {
	Lost() []engine.KeyRange
	ForgetLost(engine.KeyRange) error
}

// rangeOf returns the range of all engine keys of a partition.
func rangeOf(id ring.PartitionID) engine.KeyRange {
	r := engine.KeyRange{Start: layout.AppendPrefix(nil, id, layout.BucketMeta)}
	_, r.End = layout.StateRange(id)
	return r
}

// lost returns the ranges that the node's engine has lost, in order.
func (n *Node) lost() []engine.KeyRange {
	if e, ok := n.Engine.(lossRecorder); ok {
		return e.Lost()
	}
	return nil
}

// lostIn returns the lost ranges that overlap a partition. Its layout.DamageMark has no keys, and counts only if no other range says
// where the damage is.
func (n *Node) lostIn(id ring.PartitionID) []engine.KeyRange {
	ranges := slices.DeleteFunc(slices.Clone(n.lost()), func(r engine.KeyRange) bool { return !r.Overlaps(rangeOf(id)) })
	if len(ranges) == 1 {
		return ranges
	}
	mark := layout.DamageMark(id)
	return slices.DeleteFunc(ranges, func(r engine.KeyRange) bool { return bytes.Equal(r.Start, mark.Start) && bytes.Equal(r.End, mark.End) })
}

// forgetLost makes what is left of a partition readable, so that a snapshot can replace it.
func (n *Node) forgetLost(id ring.PartitionID) error {
	if e, ok := n.Engine.(lossRecorder); ok {
		return e.ForgetLost(rangeOf(id))
	}
	return nil
}

// lossError says what a replica has lost.
type lossError struct {
	id     ring.PartitionID
	ranges []engine.KeyRange
}

func (e *lossError) Unwrap() error { return engine.ErrCorrupt }

func (e *lossError) Error() string {
	const mostNamed = 10
	items, _ := layout.BucketRange(e.id, layout.BucketItem)
	var parts []string
	for _, r := range e.ranges {
		first, isItem := bytes.CutPrefix(r.Start, items)
		last, endIsItem := bytes.CutPrefix(r.End, items)
		if !isItem || !endIsItem || len(e.ranges) > mostNamed {
			return "a damaged table had some of its records"
		}
		parts = append(parts, fmt.Sprintf("from %q to %q", first, bytes.TrimSuffix(last, []byte{0})))
	}
	return "a damaged table had its keys " + strings.Join(parts, " and ")
}

// onlyItems reports whether all that is lost belongs to single keys: their records, chunks and expiry times. The other keys of the
// replica can then be exported. The metadata are of use only as a whole.
func (e *lossError) onlyItems() bool {
	start, _ := layout.BucketRange(e.id, layout.BucketItem)
	_, end := layout.BucketRange(e.id, layout.BucketExpiry)
	return e.id != ring.MetaPartition && !slices.ContainsFunc(e.ranges, func(r engine.KeyRange) bool {
		return bytes.Compare(r.Start, start) < 0 || r.End == nil || bytes.Compare(r.End, end) > 0
	})
}

// survivingView is a view whose Scan leaves out the lost ranges instead of failing there.
type survivingView struct {
	engine.View
	lost []engine.KeyRange // sorted and disjoint
}

// Scan implements engine.Reader.
func (v survivingView) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	more := true
	visit := func(key, value []byte) (_ bool, err error) {
		more, err = fn(key, value)
		return more, err
	}
	for _, lost := range v.lost {
		if !lost.Overlaps(engine.KeyRange{Start: start, End: end}) {
			continue
		}
		if err := v.View.Scan(start, lost.Start, keysOnly, visit); err != nil || !more || lost.End == nil {
			return err
		}
		start = lost.End
	}
	return v.View.Scan(start, end, keysOnly, visit)
}

// survivingItems is a survivingView of a partition that also leaves out the items whose chunks are lost.
type survivingItems struct {
	survivingView
	id ring.PartitionID
}

// Scan implements engine.Reader, for the values of BucketItem.
func (v survivingItems) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.survivingView.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		if item, err := layout.DecodeItem(value); err == nil && item.Chunked {
			if _, err := item.Value(v.View, v.id, key[layout.PrefixBytes:]); errors.Is(err, engine.ErrCorrupt) {
				return true, nil
			}
		}
		return fn(key, value)
	})
}
