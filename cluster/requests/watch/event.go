package watch

import (
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// Event is a change. Several watchers share it, so it must not be modified.
type Event struct {
	change.Change
	Partition ring.PartitionID

	once    sync.Once
	encoded []byte

	memory  *budget.Pool // nil unless a Hub has made the event
	charged atomic.Int64 // what it counts in memory, without its slots
	holders atomic.Int32 // watchers that have it queued, or have returned it last
}

// queueSlot is the memory that a watcher needs for an event in addition to the event itself, in bytes.
const queueSlot = 16

// newEvent copies c, which is part of a larger buffer.
func (h *Hub) newEvent(p ring.PartitionID, c *change.Change) *Event {
	return &Event{Change: c.Clone(), Partition: p, memory: h.cfg.Memory}
}

// Encoded returns the result of encode, which is called once for all watchers.
func (e *Event) Encoded(encode func(*Event) []byte) []byte {
	e.once.Do(func() {
		e.encoded = encode(e)
		if more := int64(cap(e.encoded) - e.Size()); more > 0 && e.holders.Load() > 0 {
			e.charged.Add(more)
			e.memory.Add(more)
		}
	})
	return e.encoded
}

// large reports whether the event counts as a large request.
func (e *Event) large() bool { return e.Size() > budget.Small }

// hold counts the event for one more watcher. The first one pays for the change, and as much again for its encoding.
func (e *Event) hold() {
	size := int64(queueSlot)
	if e.holders.Add(1) == 1 {
		size += 2 * int64(e.Size())
		e.charged.Add(2 * int64(e.Size()))
	}
	e.memory.Add(size)
}

// release undoes hold for each event.
func release(events ...*Event) {
	size := int64(0)
	for _, e := range events {
		size += queueSlot
		if e.holders.Add(-1) == 0 {
			size += e.charged.Swap(0)
		}
	}
	if size > 0 {
		events[0].memory.Add(-size)
	}
}
