package writeback

import "github.com/ringkv/ringkv/storage/engine"

// clientBytesPerShare is how many bytes clients write for each byte that background work may add to a congested engine. A larger share
// would overload an engine that can just keep up with its clients.
const clientBytesPerShare = 8

// background is the share of background work in a congested engine.
type background struct {
	writing   bool // InBackground is running
	usesShare bool // its argument
	// credit is the bytes that background work may still commit. The step that uses it up makes it negative. It stays within an eighth of
	// a memtable in both directions, so neither side saves up for a burst.
	credit int
}

// allowStep lets background work take one step. Each sync does so: it writes a table anyway, and a tiny table costs the merges as much as
// one that contains a step.
func (b *background) allowStep() { b.credit = max(b.credit, 1) }

var _ engine.BackgroundWriter = (*Engine)(nil)

// Congested implements engine.BackgroundWriter. A commit waits if the mutable memtable is full while a flush runs. So background work
// leaves three quarters of that memtable to clients. It also pauses while the merges are behind.
func (e *Engine) Congested() bool {
	m := e.current.mutable
	if (m.bytes > e.maxFlushBytes/4 || m.arena.bytes > flushMemory) && !e.flushDone() {
		return true
	}
	return e.throttler != nil && e.throttler.Behind()
}

// OwesBackground implements engine.BackgroundWriter.
func (e *Engine) OwesBackground() bool { return e.background.credit > 0 }

// InBackground implements engine.BackgroundWriter.
func (e *Engine) InBackground(usesShare bool, write func() error) error {
	e.background.writing, e.background.usesShare = true, usesShare
	defer func() { e.background.writing = false }()
	return write()
}

// countCommit counts a commit of size bytes. The next flush writes only growth bytes more for it, because it may have overwritten keys
// of the memtable.
func (e *Engine) countCommit(size, growth int) {
	b, limit := &e.background, e.maxFlushBytes/clientBytesPerShare
	if !b.writing {
		b.credit = min(b.credit+size/clientBytesPerShare, limit)
		return
	}
	if b.usesShare {
		b.credit = max(b.credit-size, -limit)
	}
	if e.throttler != nil && growth > 0 {
		e.throttler.Prepay(growth)
	}
}
