package client

import (
	"time"

	"github.com/ringkv/ringkv/api"
)

// EventKind is the kind of a change.
type EventKind string

// The kinds of events.
const (
	EventPut    EventKind = api.EventPut
	EventDelete EventKind = api.EventDelete
	EventExpire EventKind = api.EventExpire // the key's TTL has ended

	// Only with WatchInitial, and without a key.
	EventReset EventKind = api.EventReset // empty your copy; the state follows
	EventReady EventKind = api.EventReady // your copy is exactly the state at this event's cursor
)

// CursorInitial is the cursor from EventReset until EventReady. No position lies within the state, so a watch that continues from this
// cursor begins with the whole state again.
const CursorInitial = "initial" // the cursors of nodes are longer

// Event is a change of one key.
type Event struct {
	Kind    EventKind
	Key     string
	Value   []byte // of an EventPut; nil if it is large and was replaced since
	Version api.Version
	Txn     string // id of the transaction that made the change; "" if none
	Cursor  string // continue after this event with WatchFrom; CursorInitial from EventReset until EventReady

	TTL time.Duration // of an EventPut, when it happened; 0 if the key does not expire
}

// WatchOption is an option of Watch.
type WatchOption interface{ forWatch(w *Watcher) }

type fromOption struct{ cursor string }

// WatchFrom continues an earlier watch of the same prefix or key after the event with this cursor. Any node accepts it.
// CursorInitial implies WatchInitial. The empty cursor, which no event has, is like no WatchFrom.
func WatchFrom(cursor string) WatchOption { return fromOption{cursor} }

func (o fromOption) forWatch(w *Watcher) {
	w.cursor = o.cursor
	if o.cursor == CursorInitial {
		w.cursor, w.initial = "", true
	}
}

type watchFlag func(w *Watcher)

func (f watchFlag) forWatch(w *Watcher) { f(w) }

// WatchKey watches exactly one key: the argument of Watch is not a prefix. Only the key's partition must be available.
func WatchKey() WatchOption { return watchFlag(func(w *Watcher) { w.exact = true }) }

// WatchInitial begins with the current state: EventReset, the keys as changes with CursorInitial, and EventReady. Apply these changes in
// their order; a key may repeat, also with an older version. The state comes again, from EventReset on, if its stream breaks or the
// context of Next ends during it, and in place of ErrCursorTooOld.
//
// With WatchFrom the state comes only if the cursor is empty, CursorInitial or too old. Otherwise the first event is EventReady. So a
// worker passes both options at every start.
func WatchInitial() WatchOption { return watchFlag(func(w *Watcher) { w.initial = true }) }
