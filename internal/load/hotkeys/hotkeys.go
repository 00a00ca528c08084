// Package hotkeys finds the keys with the most events, such as requests or conflicts, in the last seconds.
//
// A Log keeps the latest events and counts them when it is asked. Its memory is bounded, and adding an event takes no lock. It has no
// clock: times are durations since the start of the node.
package hotkeys

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// size is how many events a Log keeps.
const size = 4096

// Log has the latest events. The zero Log is empty and ready for use by several goroutines.
type Log struct {
	added  atomic.Uint64
	events [size]atomic.Pointer[event]
}

type event struct {
	key      string
	at, wait time.Duration
}

// Add adds an event at the time now that made a request wait, or not (0).
func (l *Log) Add(key []byte, now, wait time.Duration) {
	l.events[(l.added.Add(1)-1)%size].Store(&event{string(key), now, wait})
}

// Key is a key with its events. It travels between nodes as JSON.
type Key struct {
	Key       []byte        `json:"key"`
	PerSecond float64       `json:"per_second"`
	WaitP99   time.Duration `json:"wait_p99,omitempty"` // of its events
}

// Top returns up to n keys with the most events between now-window and now, the most first. It leaves out keys with fewer events than
// least. If there were more events than a Log keeps, the latest ones stand for the window.
func (l *Log) Top(now, window time.Duration, least, n int) []Key {
	waits := make(map[string][]time.Duration)
	oldest := now
	for i := range l.events {
		if e := l.events[i].Load(); e != nil && e.at > now-window {
			waits[e.key] = append(waits[e.key], e.wait)
			oldest = min(oldest, e.at)
		}
	}
	if l.added.Load() > size { // older events of the window may have been overwritten
		window = min(window, now-oldest)
	}
	var keys []Key
	for key, w := range waits {
		if len(w) >= least {
			slices.Sort(w)
			keys = append(keys, Key{[]byte(key), float64(len(w)) / max(window, time.Millisecond).Seconds(), w[(len(w)*99-1)/100]})
		}
	}
	SortKeys(keys)
	return keys[:min(n, len(keys))]
}

// SortKeys orders keys by their events, the most first.
func SortKeys(keys []Key) {
	slices.SortFunc(keys, func(a, b Key) int {
		return cmp.Or(cmp.Compare(b.PerSecond, a.PerSecond), slices.Compare(a.Key, b.Key))
	})
}
