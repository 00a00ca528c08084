// Package watchcheck compares the events that a watcher received with the writes that caused them. Only tests import it.
//
// Each key has only one Writer, which sends one write at a time, and never uses the key again after a write with unknown outcome. So the
// writes of a key determine its events, except for two questions: whether the key expired before the next write, and whether the last
// write was applied.
package watchcheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/api/client"
)

// writeResult is the outcome of a write.
type writeResult uint8

const (
	applied writeResult = iota
	aborted             // the response says that nothing was written
	unknown             // the write may be applied now or later, or not at all
)

func (r writeResult) String() string { return [...]string{"applied", "aborted", "unknown"}[r] }

// write is a put or delete of one key.
type write struct {
	remove  bool
	value   string
	large   bool // nodes may send its event without the value
	ttl     bool
	keepTTL bool
	result  writeResult
	version uint64   // of an applied put; 0 if the response did not contain it
	found   presence // whether the key existed before the write, if it was applied
	txn     *transaction
}

// presence is whether a key existed.
type presence uint8

const (
	notReported presence = iota
	absent
	present
)

func (p presence) String() string { return [...]string{"not reported", "absent", "present"}[p] }

func (d *write) String() string {
	what := "put " + d.value
	if d.remove {
		what = "delete"
	}
	if d.txn != nil {
		what += fmt.Sprintf(" by transaction %q", d.txn.id)
	}
	return fmt.Sprintf("%s (ttl %v, keep %v): %v, version %d, found %v", what, d.ttl, d.keepTTL, d.result, d.version, d.found)
}

// transaction is shared by the writes of one transaction.
type transaction struct {
	id   string // empty if the response did not contain it
	puts []string
}

// event is an event that a watcher received.
type event struct {
	kind    client.EventKind
	version uint64
	value   string
	large   bool // the event of a put came without its value
	txn     string
}

func (e event) String() string {
	return fmt.Sprintf("%s %d %s%s", e.kind, e.version, e.value, e.by())
}

func (e event) by() string {
	if e.txn == "" {
		return ""
	}
	return fmt.Sprintf(" by transaction %q", e.txn)
}

// Events are those that one watcher received, by key and in order.
type Events map[string][]event

// Add adds the next event.
func (es Events) Add(e client.Event) {
	es[e.Key] = append(es[e.Key], event{
		kind: e.Kind, version: uint64(e.Version), txn: e.Txn,
		value: strings.TrimRight(string(e.Value), " "), large: e.Kind == client.EventPut && e.Value == nil,
	})
}

// History holds the writes of all writers. The zero value is empty.
type History struct {
	Counts

	mu      sync.Mutex          // guards what follows
	unclear error               // of a write that did not say what became of it
	all     map[string][]*write // by key, in order
}

// add adds a write with its final result.
func (h *History) add(key string, d *write) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.all == nil {
		h.all = make(map[string][]*write)
	}
	h.all[key] = append(h.all[key], d)
}

// CountUnknownApplied counts the puts of unknown outcome that were applied according to the events, and how many of
// those keys expired.
func (h *History) CountUnknownApplied(events Events) (done, expired int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for key, writes := range h.all {
		last := writes[len(writes)-1]
		i := slices.IndexFunc(events[key], func(e event) bool { return !last.remove && e.value == last.value })
		if last.result != unknown || i < 0 {
			continue
		}
		done++
		if i+1 < len(events[key]) {
			expired++
		}
	}
	return done, expired
}

// ErrMissing means that events are missing, which may still arrive. All events so far are correct.
var ErrMissing = errors.New("not received")

// Check compares the events that a watcher of prefix received with the writes. It returns ErrMissing only if no event
// is wrong.
func (h *History) Check(prefix string, events Events) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.unclear != nil {
		return h.unclear
	}
	ids := make(transactionIDs)
	var checkAll error
	for _, key := range slices.Sorted(maps.Keys(events)) {
		if len(h.all[key]) == 0 || !strings.HasPrefix(key, prefix) {
			return fmt.Errorf("key %s: %v: no write matches this under %q", key, events[key], prefix)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(h.all)) {
		if !strings.HasPrefix(key, prefix) {
			continue
		}
		err := checkKey(h.all[key], events[key], ids)
		switch {
		case errors.Is(err, ErrMissing):
			checkAll = withWrites(key, err, h.all[key], events[key])
		case err != nil:
			return withWrites(key, err, h.all[key], events[key])
		}
	}
	if checkAll != nil {
		return checkAll
	}
	return ids.check(prefix)
}

func withWrites(key string, err error, writes []*write, events []event) error {
	var b strings.Builder
	for _, d := range writes {
		fmt.Fprintf(&b, "\n  write %v", d)
	}
	for _, e := range events {
		fmt.Fprintf(&b, "\n  event %v", e)
	}
	return fmt.Errorf("key %s: %w%s", key, err, b.String())
}

// checkKey compares the writes and the events of one key, in order.
func checkKey(writes []*write, events []event, ids transactionIDs) error {
	for i := 1; i < len(events); i++ {
		if events[i].version <= events[i-1].version {
			return fmt.Errorf("event %d, %v: not after %v", i, events[i], events[i-1])
		}
	}
	w := keyChecker{events: events, ids: ids, state: absent}
	for _, d := range writes {
		w.expire()
		if err := w.step(d); err != nil {
			return err
		}
	}
	w.expire()
	switch {
	case w.at < len(events):
		return fmt.Errorf("event %d, %v: no write matches it", w.at, events[w.at])
	case w.state == present && w.mortal:
		return fmt.Errorf("the expiry: %w", ErrMissing)
	}
	return nil
}

// keyChecker holds the position in the events of a key, and the state of the key after the events before it.
type keyChecker struct {
	events []event
	ids    transactionIDs
	at     int
	state  presence
	mortal bool
}

// expire skips the next event if that is a possible expiry.
func (w *keyChecker) expire() {
	if w.at < len(w.events) && w.state == present && w.mortal {
		if e := w.events[w.at]; e.kind == client.EventExpire && e.txn == "" && e.value == "" {
			w.at, w.state, w.mortal = w.at+1, absent, false
		}
	}
}

// step skips the event of d, if d must have one.
func (w *keyChecker) step(d *write) error {
	switch {
	case d.result == aborted:
		return nil
	case d.result == applied && d.found != notReported && d.found != w.state:
		if w.at == len(w.events) {
			return fmt.Errorf("%v: an event before it: %w", d, ErrMissing)
		}
		return fmt.Errorf("%v: the events before say that the key was %v: next was %v", d, w.state, w.events[w.at])
	case d.remove && w.state == absent:
		return nil // deleting an absent key has no event
	case w.at == len(w.events):
		if d.result == applied {
			return fmt.Errorf("%v: %w", d, ErrMissing)
		}
		return nil
	}
	e := w.events[w.at]
	if err := d.mismatch(e); err != nil {
		if d.result == unknown {
			return nil // d was not applied; the event must belong to another write
		}
		return fmt.Errorf("event %d, %v: %w: next was %v", w.at, e, err, d)
	}
	if d.txn != nil {
		if err := w.ids.note(d, e.txn); err != nil {
			return fmt.Errorf("event %d, %v: %w", w.at, e, err)
		}
	}
	w.at++
	w.mortal = d.ttl || d.keepTTL && w.mortal
	if w.state = present; d.remove {
		w.state, w.mortal = absent, false
	}
	return nil
}

// mismatch returns how e differs from the event of d.
func (d *write) mismatch(e event) error {
	switch {
	case d.remove != (e.kind == client.EventDelete) || e.kind == client.EventExpire:
		return errors.New("another kind")
	case e.value != d.value && !(d.large && e.large):
		return errors.New("another value")
	case d.version != 0 && d.version != e.version:
		return errors.New("another version")
	case (d.txn != nil) != (e.txn != ""):
		return errors.New("missing or unexpected transaction id")
	}
	return nil
}

// transactionIDs holds the ids of transactions in the events of one watcher, and how many of their puts had an event.
type transactionIDs map[*transaction]*transactionID

type transactionID struct {
	id     string
	events int
}

func (ids transactionIDs) note(d *write, id string) error {
	known := ids[d.txn]
	if known == nil {
		known = &transactionID{id: d.txn.id}
		if known.id == "" {
			known.id = id
		}
		ids[d.txn] = known
	}
	if known.id != id {
		return fmt.Errorf("the transaction is %q", known.id)
	}
	if !d.remove {
		known.events++
	}
	return nil
}

// check finds transactions with missing events, and different transactions with the same id.
func (ids transactionIDs) check(prefix string) error {
	names := make(map[string]*transaction, len(ids))
	for t, known := range ids {
		if other := names[known.id]; other != nil {
			return fmt.Errorf("two transactions have the id %q: puts of %v, of %v", known.id, t.puts, other.puts)
		}
		names[known.id] = t
	}
	for t, known := range ids {
		want := 0
		for _, key := range t.puts {
			if strings.HasPrefix(key, prefix) {
				want++
			}
		}
		if known.events != want {
			return fmt.Errorf("transaction %q: %d of the puts of %v: the others %w", known.id, known.events, t.puts, ErrMissing)
		}
	}
	return nil
}

// CheckSame finds a key for which two watchers received different events. It compares only keys with prefix.
func CheckSame(prefix string, a, b Events) error {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		if strings.HasPrefix(key, prefix) && !slices.EqualFunc(a[key], b[key], event.sameChange) {
			return fmt.Errorf("key %s: one watcher received %v, another %v", key, a[key], b[key])
		}
	}
	return nil
}

// CheckStored compares the last event of each key with the versions that are stored.
func CheckStored(events Events, stored map[string]uint64) error {
	left := maps.Clone(stored)
	for key, es := range events {
		last := es[len(es)-1]
		if version := left[key]; last.kind != client.EventPut && version != 0 || last.kind == client.EventPut && version != last.version {
			return fmt.Errorf("key %s: the last event is %v, what is stored has version %d (0: nothing is)", key, last, version)
		}
		delete(left, key)
	}
	for key, version := range left {
		return fmt.Errorf("key %s is stored with version %d, and without an event", key, version)
	}
	return nil
}

// sameChange reports whether both events describe the same change. One of them may lack a large value.
func (e event) sameChange(other event) bool {
	return e.kind == other.kind && e.version == other.version && e.txn == other.txn &&
		(e.value == other.value || e.large || other.large)
}
