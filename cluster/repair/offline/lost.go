package offline

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// lossRecorder is an engine that knows which keys it has lost with damaged tables, and refuses to read them.
type lossRecorder interface {
	Lost() []engine.KeyRange
	ForgetLost(engine.KeyRange) error
}

var _ lossRecorder = (*badgerdb.Engine)(nil)

// lost returns the ranges that the node's engine has lost, in order.
func (n *Node) lost() []engine.KeyRange {
	if e, ok := n.Engine.(lossRecorder); ok {
		return e.Lost()
	}
	return nil
}

// lostIn returns those of the lost ranges that overlap a partition. Its layout.DamageMark has no keys, and counts only if no other range
// says where the damage is.
func lostIn(lost []engine.KeyRange, id ring.PartitionID) []engine.KeyRange {
	ranges := engine.Intersect(lost, layout.PartitionRange(id))
	if len(ranges) == 1 {
		return ranges
	}
	mark := layout.DamageMark(id)
	return slices.DeleteFunc(ranges, func(r engine.KeyRange) bool { return bytes.Equal(r.Start, mark.Start) && bytes.Equal(r.End, mark.End) })
}

// forgetLost makes what is left of a partition readable, so that a snapshot can replace it.
func (n *Node) forgetLost(id ring.PartitionID) error {
	if e, ok := n.Engine.(lossRecorder); ok {
		return e.ForgetLost(layout.PartitionRange(id))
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
	items := bucketRange(e.id, layout.BucketItem, layout.BucketItem)
	if len(e.ranges) == 0 || len(without(e.ranges, items)) > 0 {
		return "a damaged table had some of its records"
	}
	return "a damaged table had its keys " + nameKeys(e.ranges)
}

// nameKeys names the keys in ranges of a BucketItem.
func nameKeys(ranges []engine.KeyRange) string {
	const mostNamed = 20
	var parts []string
	for _, r := range ranges[:min(len(ranges), mostNamed)] {
		first, last := r.Start[layout.PrefixBytes:], bytes.TrimSuffix(r.End[layout.PrefixBytes:], []byte{0})
		switch toEnd := len(r.End) == layout.PrefixBytes; {
		case toEnd:
			parts = append(parts, fmt.Sprintf("from %q on", first))
		case len(first) == 0:
			parts = append(parts, fmt.Sprintf("up to %q", last))
		case bytes.Equal(first, last):
			parts = append(parts, fmt.Sprintf("%q", first))
		default:
			parts = append(parts, fmt.Sprintf("from %q to %q", first, last))
		}
	}
	if len(ranges) > mostNamed {
		parts = append(parts, fmt.Sprintf("in %d more ranges", len(ranges)-mostNamed))
	}
	return strings.Join(parts, " and ")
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

// readableItems is a view of a partition that leaves out the items whose records contradict each other.
type readableItems struct {
	engine.View
	id      ring.PartitionID
	leftOut func(itemKey []byte)
}

// Scan implements engine.Reader, for the values of BucketItem.
func (v readableItems) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	return v.View.Scan(start, end, keysOnly, func(key, value []byte) (bool, error) {
		item, err := layout.DecodeItem(value)
		if item.Chunked {
			_, err = item.Value(v.View, v.id, key[layout.PrefixBytes:])
		}
		if errors.Is(err, engine.ErrCorrupt) {
			v.leftOut(key)
			return true, nil
		}
		return fn(key, value)
	})
}
