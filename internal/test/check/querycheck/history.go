// Package querycheck judges the pages of index queries against a history of writes. It has its own idea of the order of fields, and must
// not import the packages that encode them. That order is the one from feature level 18 on, in which an unfit field is not null.
//
// A value is possible during a page if its write began before the page ended, and no later write was acknowledged before the page began.
// A write of unknown outcome stays possible for ever, unless a page shows its value: it then counts as acknowledged at the end of that
// page. The checks are:
//
//   - Each item has a value that was possible during its page, and that value matches the query.
//   - The places of the items rise strictly over all pages, or fall in reverse. So a record with unchanged fields appears at most once.
//   - A matching record appears if all its possible values have one place while the pages pass that place.
//
// A query may be answered by any definition whose create has begun, because a node that is cut off cannot learn of a drop.
package querycheck

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/serial"
)

// never is the end of a request that has no answer.
const never = time.Duration(math.MaxInt64)

// span is the time of a request.
type span struct{ began, ended time.Duration }

// Change is what a write does to one key. No two changes of a key may have the same Value, except for deletions.
type Change struct {
	Key   string
	Value string        // "" deletes the key
	TTL   time.Duration // 0 for none
}

// write is a Change that may have taken effect.
type write struct {
	Change
	span
}

// name is the history of the indexes with one name.
type name struct {
	definitions []*definition
	created     time.Duration // when the first create was acknowledged
	dropped     time.Duration // when the first drop began
}

type definition struct {
	api.Index
	since  time.Duration
	places map[*write]*place // a cache
}

// History records writes, definitions and queries. Any goroutine may call its methods.
type History struct {
	now       func() time.Duration
	expiresIn time.Duration

	mu     sync.Mutex // guards what follows, and the pages of the walks
	last   time.Duration
	writes map[string][]*write // by key
	names  map[string]*name
	walks  []*Walk
}

// New returns the History of keys that are absent so far. A key must be gone expiresIn after the end of its TTL; with 0 it may stay.
func New(now func() time.Duration, expiresIn time.Duration) *History {
	return &History{now: now, expiresIn: expiresIn, writes: map[string][]*write{}, names: map[string]*name{}}
}

// at calls record with the time. No two calls get the same one: in virtual time, a request begins at the instant at which another ends.
func (h *History) at(record func(now time.Duration)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = max(h.last+1, h.now())
	record(h.last)
}

// Write records that a request begins. The caller passes its outcome to end.
func (h *History) Write(changes ...Change) (end func(serial.Outcome)) {
	var writes []*write
	h.at(func(now time.Duration) {
		for _, c := range changes {
			if h.writes[c.Key] == nil {
				h.writes[c.Key] = []*write{{Change: Change{Key: c.Key}}} // it was absent at time 0
			}
			w := &write{c, span{now, never}}
			writes = append(writes, w)
			h.writes[c.Key] = append(h.writes[c.Key], w)
		}
	})
	return func(outcome serial.Outcome) {
		h.at(func(now time.Duration) {
			for _, w := range writes {
				switch outcome {
				case serial.Committed:
					w.ended = now
				case serial.Aborted:
					h.writes[w.Key] = slices.DeleteFunc(h.writes[w.Key], func(other *write) bool { return other == w })
				default: // it may take effect at any time
				}
			}
		})
	}
}

func (h *History) named(index string) *name {
	if h.names[index] == nil {
		h.names[index] = &name{created: never, dropped: never}
	}
	return h.names[index]
}

// Create records that the create of an index begins. The caller calls acknowledged if it succeeds.
func (h *History) Create(x api.Index) (acknowledged func()) {
	var n *name
	h.at(func(now time.Duration) {
		n = h.named(x.Name)
		n.definitions = append(n.definitions, &definition{x, now, map[*write]*place{}})
	})
	return func() { h.at(func(now time.Duration) { n.created = min(n.created, now) }) }
}

// Drop records that the drop of an index begins. Its outcome does not matter: an attempt that the SDK has given up may still take effect.
func (h *History) Drop(index string) {
	h.at(func(now time.Duration) {
		n := h.named(index)
		n.dropped = min(n.dropped, now)
	})
}

// Walk is the pages of one query, from its first one on. It may end before the last one.
type Walk struct {
	h     *History
	index string
	query api.IndexQuery
	pages []*page
}

// Answer is what the request for a page has got.
type Answer struct {
	Items []Item
	Last  bool // it has no cursor
	// Refused says that the index does not exist, or that the query or its cursor does not fit it.
	Refused bool
}

type page struct {
	span
	Answer
}

// Walk records a query. Its Limit, Cursor and Timeout do not matter.
func (h *History) Walk(index string, q api.IndexQuery) *Walk {
	w := &Walk{h: h, index: index, query: q}
	h.at(func(time.Duration) { h.walks = append(h.walks, w) })
	return w
}

// Page records that the request for the next page begins. The caller calls end if it gets an Answer. Otherwise it may ask again.
func (w *Walk) Page() (end func(Answer)) {
	var began time.Duration
	w.h.at(func(now time.Duration) { began = now })
	return func(a Answer) {
		w.h.at(func(now time.Duration) { w.pages = append(w.pages, &page{span{began, now}, a}) })
	}
}
