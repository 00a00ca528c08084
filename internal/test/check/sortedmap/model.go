package sortedmap

import (
	"slices"
	"strings"
	"time"
)

// entry is a key of the map.
type entry struct {
	Item
	expiresAt time.Duration // 0: never
}

// state is the map, sorted by key. It is never changed in place, so the search can go back to it.
type state []entry

func (s state) find(key string) (int, bool) {
	return slices.BinarySearchFunc(s, key, func(e entry, key string) int { return strings.Compare(e.Key, key) })
}

func (s state) with(e entry) state {
	s = s.without(e.Key)
	i, _ := s.find(e.Key)
	return slices.Concat(s[:i], state{e}, s[i:])
}

func (s state) without(key string) state {
	if i, found := s.find(key); found {
		return slices.Concat(s[:i], s[i+1:])
	}
	return s
}

// after returns the states in which t can leave s if it executes at the time now. There is none if its response is impossible. There
// may be several, because each key whose TTL has passed may or may not have expired. Only keys that t looks at are tried: the others
// can still expire later.
func (s state) after(t *Txn, now time.Duration) (next []state) {
	var try func(expired []string, from int)
	try = func(expired []string, from int) {
		x := execution{state: s, call: t.Call, now: now}
		for _, key := range expired {
			x.state = x.state.without(key)
		}
		if x.explains(t) {
			next = append(next, x.state)
		}
		// Without the i-th overdue key, the execution is the same until it meets that key. So each set is tried once.
		for i := from; i < len(x.overdue); i++ {
			try(append(slices.Clip(expired), x.overdue[i]), i)
		}
	}
	try(nil, 0)
	return next
}

// execution executes one transaction. It is atomic: no key expires between two operations.
type execution struct {
	state     state
	call, now time.Duration
	written   []string
	overdue   []string // the keys that it has found although they may have expired, in that order
}

// explains executes t, and reports whether that gives its response.
func (x *execution) explains(t *Txn) bool {
	in, out := &t.Request, &t.Response
	var failed []Failure
	for i, c := range in.If {
		if n := x.count(c); n < c.Min || n > c.Max {
			failed = append(failed, Failure{i, n})
		}
	}
	status, ops := Then, in.Then
	if len(failed) > 0 {
		status, ops = Else, in.Else
	}
	if out.Status != Unknown && out.Status != status || out.Failed != nil && !slices.Equal(failed, out.Failed) {
		return false
	}
	if out.Results != nil && len(out.Results) != len(ops) {
		return false
	}
	for i, op := range ops {
		got := x.execute(op)
		if out.Results != nil && !out.Results[i].agrees(got) {
			return false
		}
	}
	return true
}

func (x *execution) count(c Condition) (n int) {
	for _, it := range x.scan(Op{Span: c.Span}) {
		if n <= c.Max && (c.Value == "" || it.Value == c.Value) {
			n++
		}
	}
	return n
}

func (x *execution) execute(op Op) (r Result) {
	switch op.Kind {
	case OpList:
		r.Items = x.scan(op)
	case OpPut:
		e := entry{Item: Item{op.Span.Start, op.Value}}
		if op.TTL > 0 {
			e.expiresAt = x.call + op.TTL
		}
		x.state, x.written = x.state.with(e), append(x.written, e.Key)
	case OpDelete:
		x.state = x.state.without(op.Span.Start)
	case OpDeleteRange:
		for _, it := range x.scan(op) {
			x.state = x.state.without(it.Key)
			r.Deleted++
		}
	}
	return r
}

// scan returns the keys that op finds.
func (x *execution) scan(op Op) (found []Item) {
	entries := slices.All(x.state)
	if op.Reverse {
		entries = slices.Backward(x.state)
	}
	for _, e := range entries {
		if !op.Span.Contains(e.Key) {
			continue
		}
		if 0 < e.expiresAt && e.expiresAt <= x.now && !slices.Contains(x.overdue, e.Key) && !slices.Contains(x.written, e.Key) {
			x.overdue = append(x.overdue, e.Key)
		}
		if op.KeysOnly {
			e.Value = ""
		}
		if found = append(found, e.Item); len(found) == op.Limit {
			break
		}
	}
	return found
}

// onlyReads reports whether t writes nothing, wherever it stands in the order.
func (t *Txn) onlyReads() bool {
	in, out := &t.Request, &t.Response
	ops := in.Then
	switch out.Status {
	case Else:
		ops = in.Else
	case Unknown:
		ops = slices.Concat(in.Then, in.Else)
	}
	for i, op := range ops {
		deletedNothing := op.Kind == OpDeleteRange && i < len(out.Results) && out.Results[i].Deleted == 0
		if op.Kind != OpList && !deletedNothing {
			return false
		}
	}
	return true
}
