package writeback

import (
	"bytes"

	"github.com/ringkv/ringkv/storage/engine"
)

// A scan takes entries from the memtables in windows, which double from minWindow to maxWindow keys.
const (
	minWindow = 16
	maxWindow = 512
)

// visitFunc is called for the keys of a scan, also for deleted ones.
type visitFunc = func(key, value []byte, deleted bool) (more bool, err error)

// scanRequest is the range of a scan and how it is read.
type scanRequest struct {
	engine.KeyRange
	reverse, keysOnly bool
}

// scan implements engine.Reader.Scan and engine.View.ScanReverse. own are a batch's writes in the range, sorted.
func (s *readState) scan(own []entry, q scanRequest, fn func(key, value []byte) (bool, error)) error {
	top := overlay{entries: own, reverse: q.reverse, fn: func(key, value []byte, deleted bool) (bool, error) {
		switch {
		case deleted:
			return true, nil
		case q.keysOnly:
			return fn(key, nil)
		}
		return fn(key, value)
	}}
	if err := s.scanCommitted(q, top.visitBelow); err != nil {
		return err
	}
	return top.finish()
}

// scanCommitted scans the parts of a range between its gaps. An uncached view reads the gaps too, since it looks for damage.
func (s *readState) scanCommitted(q scanRequest, fn visitFunc) error {
	finder := gapFinder{state: s, reverse: q.reverse, fn: fn}
	from, to := s.gaps.overlapping(q.KeyRange)
	for known := s.gaps[from:to]; len(known) > 0 && !s.uncached; {
		var g *gap
		part := q
		if q.reverse {
			g, known = &known[len(known)-1], known[:len(known)-1]
			part.Start, q.End = g.End, g.Start
		} else {
			g, known = &known[0], known[1:]
			part.End, q.Start = g.Start, g.End
		}
		if ended, err := s.scanPart(part, finder.visit); ended || err != nil {
			return err
		}
		finder.skip(g)
	}
	_, err := s.scanPart(q, finder.visit)
	if err == nil {
		finder.endRun()
	}
	return err
}

// scanPart merges the memtables with the inner engine. It reports whether fn has ended the scan.
func (s *readState) scanPart(q scanRequest, fn visitFunc) (ended bool, err error) {
	if !q.Contains(q.Start) {
		return false, nil
	}
	memory := overlay{reverse: q.reverse, fn: fn, state: s, unread: q.KeyRange, window: minWindow}
	if err = s.innerView.scan(q, memory.visitBelow); err == nil {
		err = memory.finish()
	}
	return memory.ended, err
}

// scan shows deleted keys only if the inner engine does.
func (v *innerView) scan(q scanRequest, fn visitFunc) error {
	if deletions, ok := v.View.(engine.DeletionScanner); ok {
		return deletions.ScanWithDeletions(q.KeyRange, q.reverse, q.keysOnly, fn)
	}
	visit := func(key, value []byte) (bool, error) { return fn(key, value, false) }
	if q.reverse {
		return v.ScanReverse(q.Start, q.End, visit)
	}
	return v.Scan(q.Start, q.End, q.keysOnly, visit)
}

// overlay merges entries into a scan of older versions below them. If both have a key, the entry counts.
type overlay struct {
	entries []entry // ascending; those that are still to come
	reverse bool
	fn      visitFunc
	ended   bool // by fn

	// More entries come from the memtables of state, unless that is nil.
	state  *readState
	unread engine.KeyRange
	window int
}

// visitBelow is called for each key of the scan below.
func (o *overlay) visitBelow(key, value []byte, deleted bool) (bool, error) {
	for e := o.peek(); e != nil; e = o.peek() {
		order := bytes.Compare(e.key(), key)
		if order != 0 && order < 0 == o.reverse {
			break
		}
		if more, err := o.take(e); err != nil || !more || order == 0 {
			return more, err
		}
	}
	return o.emit(key, value, deleted)
}

// finish passes on the entries after the last key of the scan below.
func (o *overlay) finish() error {
	for !o.ended {
		e := o.peek()
		if e == nil {
			break
		}
		if _, err := o.take(e); err != nil {
			return err
		}
	}
	return nil
}

// peek returns the entry that comes next in the scan's order, nil if there is none.
func (o *overlay) peek() entry {
	for len(o.entries) == 0 && o.state != nil {
		var more bool
		if o.entries, o.unread, more = o.state.window(o.unread, o.reverse, o.window); !more {
			o.state = nil
		}
		o.window = min(2*o.window, maxWindow)
	}
	switch {
	case len(o.entries) == 0:
		return nil
	case o.reverse:
		return o.entries[len(o.entries)-1]
	}
	return o.entries[0]
}

// take passes on the entry that peek has returned.
func (o *overlay) take(e entry) (bool, error) {
	if o.reverse {
		o.entries = o.entries[:len(o.entries)-1]
	} else {
		o.entries = o.entries[1:]
	}
	return o.emit(e.key(), e.value(), e.deleted())
}

func (o *overlay) emit(key, value []byte, deleted bool) (bool, error) {
	more, err := o.fn(key, value, deleted)
	o.ended = !more || err != nil
	return more, err
}
