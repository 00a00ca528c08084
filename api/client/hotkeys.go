package client

import (
	"sync"
	"sync/atomic"
)

const (
	// hotCalls is how many calls reserve a key at once, after a call that used only this key has lost. Their first runs would probably lose
	// too. The call after them finds out whether that is still so.
	hotCalls = 32
	// maxHotKeys limits hotKeys, which then forgets all.
	maxHotKeys = 1024
)

// hotKeys has the keys that calls reserve before their first run. It is safe for concurrent use.
//
// Calls with several keys never make one hot. Their functions read one key after the other, in any order. If they reserved their first key,
// they would wait for each other.
type hotKeys struct {
	used  atomic.Bool // calls has an entry
	mu    sync.Mutex  // guards calls
	calls map[string]int
}

// note takes what a call has asked for after a conflict, and whether the next calls should ask at once.
func (h *hotKeys) note(keys []reservedKey, helps bool) {
	if !helps || len(keys) > 1 || keys[0].isPrefix {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.calls == nil || len(h.calls) >= maxHotKeys {
		h.calls = make(map[string]int)
	}
	h.calls[keys[0].name] = hotCalls
	h.used.Store(true)
}

// take reports whether a call should reserve key, and counts that call.
func (h *hotKeys) take(key string) bool {
	if !h.used.Load() {
		return false
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	left := h.calls[key]
	if left > 1 {
		h.calls[key]--
	} else {
		delete(h.calls, key)
		h.used.Store(len(h.calls) > 0)
	}
	return left > 0
}

// forget makes the next calls read key without a reservation.
func (h *hotKeys) forget(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.calls, key)
}
