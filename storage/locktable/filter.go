package locktable

import (
	"slices"
	"sync/atomic"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/command"
)

// Filter tells other goroutines whether a transaction may hold the exclusive lock on a key. It has false positives, about one
// key in 60 for each lock, and no false negatives. While a range is locked exclusively, it contains all keys.
//
// A lock is in the filter from before its transaction's vote is in the engine until after the transaction's effects are. So a
// reader that finds no lock, and then reads the engine, cannot miss the writes of a decided transaction (I7): when it looked,
// either nobody knew of a vote about the key, or the outcome was readable.
type Filter struct {
	counters [filterCounters]atomic.Int32 // locks for each hash of a key
	held     atomic.Int32                 // the sum of the counters
	acquired atomic.Uint64                // locks ever acquired; raised after the counter
}

const filterCounters = 64 // a power of two

// counterOf returns the index of a key's counter. It is the same in every process, so that simulations are reproducible.
func counterOf(key []byte) uint8 {
	return uint8(codec.Checksum(key) % filterCounters)
}

// MayContain reports whether a transaction may hold the exclusive lock on a key.
func (s *Filter) MayContain(key []byte) bool { return s.counters[counterOf(key)].Load() > 0 }

// Empty reports whether no transaction holds a key or a range exclusively.
func (s *Filter) Empty() bool { return s.held.Load() == 0 }

// Check starts a read of several keys at one moment. free is false if a transaction may hold the exclusive lock on one of them.
// Otherwise open a view of the engine, and then call UnchangedSince: if it returns true, none of the keys was locked when the
// view was opened.
func (s *Filter) Check(keys [][]byte) (since uint64, free bool) {
	since = s.acquired.Load()
	return since, !slices.ContainsFunc(keys, s.MayContain)
}

// UnchangedSince reports whether no lock was acquired since Check returned that number.
func (s *Filter) UnchangedSince(since uint64) bool { return s.acquired.Load() == since }

// Filter returns the filter of the table's locks, which any goroutine may use.
func (l *Table) Filter() *Filter { return &l.filter.filter }

// Committed removes released locks from the filter. Call it when the engine shows what was written under them.
func (l *Table) Committed() { l.filter.flush() }

// filterWriter updates a Filter. A released lock stays in the filter until flush.
type filterWriter struct {
	filter   Filter
	released []uint8 // counters of released locks whose effects are not visible in the engine yet
}

func (s *filterWriter) acquire(space command.LockSpace, name []byte) {
	if space == command.ItemSpace {
		s.filter.counters[counterOf(name)].Add(1)
		s.filter.held.Add(1)
		s.filter.acquired.Add(1)
	}
}

func (s *filterWriter) release(space command.LockSpace, name []byte) {
	if space == command.ItemSpace {
		s.released = append(s.released, counterOf(name))
	}
}

func (s *filterWriter) acquireAll() {
	for i := range s.filter.counters {
		s.filter.counters[i].Add(1)
	}
	s.filter.held.Add(filterCounters)
	s.filter.acquired.Add(1)
}

func (s *filterWriter) releaseAll() {
	for i := range uint8(filterCounters) {
		s.released = append(s.released, i)
	}
}

func (s *filterWriter) flush() {
	for _, m := range s.released {
		s.filter.counters[m].Add(-1)
	}
	if len(s.released) > 0 {
		s.filter.held.Add(-int32(len(s.released)))
	}
	s.released = s.released[:0]
}
