// Package sortedmap checks that a history of transactions over keys and ranges is strictly serializable, phantoms included. It
// searches for an order that agrees with real time, and in which a sorted map gives every answer. It is the one model of ranges for
// the simulator and the tests of whole nodes. It does not depend on the system under test.
//
// The map is empty at first. A request for one key or one page is a transaction with one operation. Values should be unique, because
// they stand in for versions.
//
// Limits:
//   - The search may take exponential time. Keep to about ten clients and ten keys, and begin a new history on new keys after some
//     hundred transactions or eight writes of unknown outcome.
//   - Writes that nobody reads are not checked. Read everything at the end.
//   - A system that aborts everything, or in which nothing expires, passes. Check progress separately.
package sortedmap

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Span is the keys from Start to before End. An empty End is no bound.
type Span struct{ Start, End string }

// Prefix returns the span of the keys that begin with p. p must not be empty or end with the byte 0xFF.
func Prefix(p string) Span { return Span{p, p[:len(p)-1] + string([]byte{p[len(p)-1] + 1})} }

// Key returns the span of one key.
func Key(key string) Span { return Span{key, key + "\x00"} }

// Contains reports whether key is in the span.
func (s Span) Contains(key string) bool { return s.Start <= key && (s.End == "" || key < s.End) }

func (s Span) String() string {
	if s == Key(s.Start) {
		return s.Start
	}
	return fmt.Sprintf("[%q, %q)", s.Start, s.End)
}

// NoMax is the Max of a count without an upper bound.
const NoMax = math.MaxInt32

// Condition holds if Span has Min to Max keys. Count and Is return one.
type Condition struct {
	Span     Span
	Min, Max int
	Value    string // if not empty, only keys with this value count
}

// Count returns the condition that a span has least to most keys.
func Count(s Span, least, most int) Condition { return Condition{Span: s, Min: least, Max: most} }

// Is returns the condition that a key has a value, or is absent if the value is empty.
func Is(key, value string) Condition {
	if value == "" {
		return Count(Key(key), 0, 0)
	}
	return Condition{Span: Key(key), Min: 1, Max: 1, Value: value}
}

func (c Condition) String() string {
	if c.Value != "" {
		return fmt.Sprintf("%v is %s", c.Span, c.Value)
	}
	return fmt.Sprintf("%v has %d to %d", c.Span, c.Min, c.Max)
}

// OpKind is the kind of an operation.
type OpKind uint8

// The kinds.
const (
	OpList        OpKind = iota + 1 // returns the first Limit keys of Span
	OpPut                           // writes the key Span.Start
	OpDelete                        // deletes the key Span.Start, and returns nothing
	OpDeleteRange                   // deletes the first Limit keys of Span, and returns their number
)

// Op is an operation of a transaction. It sees the writes of those before it.
type Op struct {
	Kind     OpKind
	Span     Span
	Limit    int           // 0: all keys
	KeysOnly bool          // a list returns no values
	Reverse  bool          // a list begins with the last key, and descends
	Value    string        // of a put; not empty
	TTL      time.Duration // of a put: the key may vanish from this long after the call on. 0: never
}

// Get returns an operation that lists one key.
func Get(key string) Op { return List(Key(key), 0) }

// List returns an operation that reads the first limit keys of a span, or all with 0.
func List(s Span, limit int) Op { return Op{Kind: OpList, Span: s, Limit: limit} }

// Put returns an operation that writes a key.
func Put(key, value string) Op { return Op{Kind: OpPut, Span: Key(key), Value: value} }

// Delete returns an operation that deletes a key if it exists.
func Delete(key string) Op { return Op{Kind: OpDelete, Span: Key(key)} }

// DeleteRange returns an operation that deletes the first limit keys of a span, or all with 0.
func DeleteRange(s Span, limit int) Op { return Op{Kind: OpDeleteRange, Span: s, Limit: limit} }

func (op Op) String() string {
	s := fmt.Sprintf("%s %v", [...]string{"nothing", "read", "put", "delete", "delete range"}[op.Kind], op.Span)
	if op.Kind == OpPut {
		s += "=" + op.Value
	}
	if op.TTL > 0 {
		s += fmt.Sprintf(" ttl %v", op.TTL)
	}
	if op.Limit > 0 {
		s += fmt.Sprintf(" limit %d", op.Limit)
	}
	if op.Reverse {
		s += " in reverse"
	}
	return s
}

// Request executes Then if all conditions hold, and otherwise Else.
type Request struct {
	If         []Condition
	Then, Else []Op
}

// Do returns a request without conditions.
func Do(ops ...Op) Request { return Request{Then: ops} }

// Status is how a request ended.
type Status uint8

// The statuses. Requests that failed without effect do not belong into a history.
const (
	Unknown Status = iota // may take effect at any time after its call, or never
	Then                  // all conditions held
	Else                  // a condition was false; also if the request has no such branch and was refused
)

// Item is a key with its value.
type Item struct{ Key, Value string }

// Result is the result of an operation. It is zero for a put and for the delete of one key.
type Result struct {
	Items   []Item // of a list
	Deleted int    // of a range delete
	// Summary stands in place of Items if the client has received only something that follows from them, such as their total.
	Summary Summary
}

// Summary is the answer to a read that does not return its items.
type Summary interface {
	// Describes reports whether the answer is right if the read has found these items.
	Describes(items []Item) bool
}

// agrees reports whether r is what a client may receive if the model gives want.
func (r Result) agrees(want Result) bool {
	if r.Summary != nil {
		return r.Summary.Describes(want.Items)
	}
	return r.Deleted == want.Deleted && slices.Equal(r.Items, want.Items)
}

func (r Result) String() string {
	if r.Summary != nil {
		return fmt.Sprint(r.Summary)
	}
	return fmt.Sprintf("{%v %d}", r.Items, r.Deleted)
}

// Failure is a false condition.
type Failure struct {
	Index int // in Request.If
	Count int // the keys that it counted, at most Max+1
}

// Response is what the client received.
type Response struct {
	Status  Status
	Results []Result  // one for each operation of the branch; nil if the client does not know them
	Failed  []Failure // all false conditions in order; nil if the client does not know them
}

// Txn is a request with its response. Times are of one monotonic clock. Equal times count as concurrent.
type Txn struct {
	Client       int
	Call, Return time.Duration // Return is ignored if the status is Unknown
	Request      Request
	Response     Response
}

// String returns one line, for example: client 2 [10ms, 25ms] then [read x put y=3] → then [{[{x 1}] 0} {[] 0}].
func (t Txn) String() string {
	in, out := t.Request, t.Response
	var sent strings.Builder
	if len(in.If) > 0 {
		fmt.Fprintf(&sent, "if %v ", in.If)
	}
	fmt.Fprintf(&sent, "then %v", in.Then)
	if len(in.Else) > 0 {
		fmt.Fprintf(&sent, " else %v", in.Else)
	}
	switch out.Status {
	case Then:
		return fmt.Sprintf("client %d [%v, %v] %s → then %v", t.Client, t.Call, t.Return, &sent, out.Results)
	case Else:
		return fmt.Sprintf("client %d [%v, %v] %s → else %v, false: %v", t.Client, t.Call, t.Return, &sent, out.Results, out.Failed)
	}
	return fmt.Sprintf("client %d [%v, ?] %s → ?", t.Client, t.Call, &sent)
}
