package command

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// Limits of ranges in transactions.
const (
	MaxTxnRanges  = 16              // in the conditions and both branches, without those of appends
	MaxTxnAppends = 128             // in both branches; entries below feature.ManyAppends have at most MaxTxnRanges
	MaxRangeKeys  = 1000            // the largest Min, Max and Limit, and the keys that a delete without a Limit removes
	MaxBoundBytes = MaxKeyBytes + 1 // of Start and End: a zero byte after a key gives the next key
)

// NoMax is the Max of a count without an upper limit.
const NoMax = math.MaxUint32

// Range has the arguments of TestCount, OpList and OpDeleteRange. The Key of the condition or operation is the prefix. It
// contains a complete hash tag, so one partition has all keys of the range.
type Range struct {
	Start []byte // first key, inclusive; empty means no bound
	End   []byte // exclusive; empty means no bound

	Min, Max uint32 // count: inclusive; Max may be NoMax
	Limit    uint32 // list, delete: the first so many keys; 0 is only for delete, and means all
	KeysOnly bool   // list: without values
}

// ListedItem is a key that OpList has found.
type ListedItem struct {
	Key     []byte
	Value   []byte // nil with Range.KeysOnly, and only then
	Version Version
}

// Span is the keys in [Start, End). It is empty if both are equal. End is never nil.
type Span struct{ Start, End []byte }

// Empty reports whether s has no keys.
func (s Span) Empty() bool { return bytes.Compare(s.Start, s.End) >= 0 }

// Contains reports whether key is in s.
func (s Span) Contains(key []byte) bool {
	return bytes.Compare(s.Start, key) <= 0 && bytes.Compare(key, s.End) < 0
}

// Overlaps reports whether some key is in both spans.
func (s Span) Overlaps(o Span) bool {
	return bytes.Compare(s.Start, o.End) < 0 && bytes.Compare(o.Start, s.End) < 0 && !s.Empty() && !o.Empty()
}

// Span returns the keys with the prefix that are within the bounds. It aliases prefix and r.
func (r *Range) Span(prefix []byte) Span {
	s := Span{Start: prefix, End: tagPrefixEnd(prefix)}
	if bytes.Compare(r.Start, s.Start) > 0 {
		s.Start = r.Start
	}
	if len(r.End) > 0 && bytes.Compare(r.End, s.End) < 0 {
		s.End = r.End
	}
	if s.Empty() {
		s.End = s.Start
	}
	return s
}

// tagPrefixEnd returns the first key after all keys with the prefix. A prefix with a tag has one, since '}' is below 0xff. For an
// invalid prefix without one the result is empty.
func tagPrefixEnd(prefix []byte) []byte {
	for n := len(prefix); n > 0; n-- {
		if prefix[n-1] != 0xff {
			end := bytes.Clone(prefix[:n])
			end[n-1]++
			return end
		}
	}
	return []byte{}
}

func (r *Range) bytes() int {
	if r == nil {
		return 0
	}
	return len(r.Start) + len(r.End)
}

// HasRanges reports whether a condition or an operation of p has a Range.
func (p *Prepare) HasRanges() bool {
	for i := range p.If {
		if p.If[i].Range != nil || p.If[i].LockSpace() == RangeSpace {
			return true
		}
	}
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			if ops[i].Range != nil || ops[i].Kind.OnRange() || ops[i].Kind == OpAppend {
				return true
			}
		}
	}
	return false
}

// RangeLock is the lock that a range needs (T1).
type RangeLock struct {
	Span
	Exclusive bool
}

// RangeLocks returns one lock for each range of p, also for an empty one. They alias p.
func (p *Prepare) RangeLocks() (locks []RangeLock) {
	for i := range p.If {
		if c := &p.If[i]; c.Range != nil {
			locks = append(locks, RangeLock{Span: c.Range.Span(c.Key)})
		}
	}
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			if op := &ops[i]; op.Range != nil {
				locks = append(locks, RangeLock{Span: op.Range.Span(op.Key), Exclusive: op.Kind.Exclusive()})
			}
		}
	}
	return locks
}

// RangeLocksOf returns the RangeLocks of an encoded prepare or single, and nil for anything else. It decodes the command, so
// call it only after Inspect has reported RangeSpace.
func RangeLocksOf(cmd []byte) []RangeLock {
	c, err := Decode(cmd)
	if err != nil || c.Txn == nil || c.Txn.Prepare == nil {
		return nil
	}
	return c.Txn.Prepare.RangeLocks()
}

// ErrTooManyRanges is returned when a transaction has more than MaxTxnRanges ranges, or more than MaxTxnAppends appends.
var ErrTooManyRanges = errors.New("the transaction has more than 16 ranges, or more than 128 appends")

// countRanges returns the number of appends in p, and that of its other ranges.
func (p *Prepare) countRanges() (appends, others int) {
	for i := range p.If {
		if p.If[i].Range != nil {
			others++
		}
	}
	for _, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			switch {
			case ops[i].Kind == OpAppend:
				appends++
			case ops[i].Range != nil:
				others++
			}
		}
	}
	return appends, others
}

// RangeError says what is wrong with a range.
type RangeError struct {
	In     string // "if", "then" or "else"
	Index  int    // position in that list
	Field  string // "prefix", "start", "end", "count" or "limit"; of an append "op", "key" or "include"
	Reason string
}

// Where returns the JSON pointer of the field in the client's request.
func (e *RangeError) Where() string { return fmt.Sprintf("/%s/%d/%s", e.In, e.Index, e.Field) }

// Error implements error.
func (e *RangeError) Error() string { return e.Where() + ": " + e.Reason }

// CheckRanges returns a *RangeError for the first invalid range of p, or else ErrTooManyRanges if there are too many.
func (p *Prepare) CheckRanges() error {
	if !p.HasRanges() {
		return nil
	}
	for i := range p.If {
		if field, reason := p.If[i].rangeProblem(); field != "" {
			return &RangeError{In: "if", Index: i, Field: field, Reason: reason}
		}
	}
	for branch, ops := range [...][]TxnOp{p.Then, p.Else} {
		for i := range ops {
			if field, reason := ops[i].rangeProblem(ops[:i]); field != "" {
				return &RangeError{In: [...]string{"then", "else"}[branch], Index: i, Field: field, Reason: reason}
			}
		}
	}
	if appends, others := p.countRanges(); appends > MaxTxnAppends || others > MaxTxnRanges {
		return ErrTooManyRanges
	}
	return nil
}

func (c *TxnCondition) rangeProblem() (field, reason string) {
	r := c.Range
	switch {
	case (r != nil) != (c.LockSpace() == RangeSpace):
		return "prefix", "a count needs a range, and other conditions need a key"
	case r == nil:
		return "", ""
	case r.Min > MaxRangeKeys || r.Max > MaxRangeKeys && r.Max != NoMax:
		return "count", "min and max must be from 0 to 1000"
	case r.Min > r.Max:
		return "count", "min is above max"
	}
	return r.boundsProblem(c.Key)
}

// rangeProblem checks op, which follows the earlier operations of its branch.
func (op *TxnOp) rangeProblem(earlier []TxnOp) (field, reason string) {
	r := op.Range
	switch {
	case op.Kind == OpAppend:
		return op.journalProblem()
	case (r != nil) != op.Kind.OnRange():
		return "prefix", "only list and delete take a range, and list needs one"
	case r == nil:
		return "", ""
	case r.Limit > MaxRangeKeys || r.Limit == 0 && op.Kind == OpList:
		return "limit", "the limit must be from 1 to 1000"
	}
	if field, reason = r.boundsProblem(op.Key); field != "" {
		return field, reason
	}
	// A range is read from the stored keys, so it would not see the write.
	if span := r.Span(op.Key); slices.ContainsFunc(earlier, func(e TxnOp) bool { return e.writesIn(span) }) {
		return "prefix", "an earlier operation of the branch writes in this range; put the range before it"
	}
	return "", ""
}

func (r *Range) boundsProblem(prefix []byte) (field, reason string) {
	switch {
	case !ring.HasTag(prefix):
		return "prefix", "the prefix must contain a complete {tag}, as {jobs}/ does, which keeps its keys in one partition"
	case len(prefix) > MaxKeyBytes:
		return "prefix", "the prefix is longer than a key"
	case len(r.Start) > MaxBoundBytes:
		return "start", "the bound is longer than a key"
	case len(r.End) > MaxBoundBytes:
		return "end", "the bound is longer than a key"
	}
	return "", ""
}

// writesIn reports whether op may change a key in s.
func (op *TxnOp) writesIn(s Span) bool {
	switch op.Kind {
	case OpGet, OpInspect, OpStat, OpList:
		return false
	case OpDeleteRange, OpAppend:
		return op.Range.Span(op.Key).Overlaps(s)
	}
	return s.Contains(op.Key)
}
