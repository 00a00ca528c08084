package engine

// The engines differ in what they can do: badgerdb has files, writeback has memtables and a goroutine that flushes them, and memdb has
// neither. Callers find the interfaces below by type assertion. Each implementation asserts its own at compile time. Otherwise a changed
// signature would switch one off, and still compile.

// BackgroundSyncer is an Engine that can sync while its owner goes on writing.
type BackgroundSyncer interface {
	// StartSync starts a sync of everything committed so far. The writer polls done between batches until it returns true or an
	// error, which means the same as one of Sync.
	StartSync() (done func() (bool, error))
}

// Retainer is a View that keeps memory alive which its engine no longer needs, such as memtables that were flushed.
type Retainer interface {
	// Retained calls visit for each piece of that memory. Views that share a piece give it the same id.
	Retained(visit func(id any, bytes int64))
}

// Backgrounder is a View of files that can be read without changing the page cache.
type Backgrounder interface {
	// Background returns another view of the same commit that reads so. The caller must close both views.
	Background() View
}

// CommitComparer is a View that knows which commit has written each record.
type CommitComparer interface {
	// WrittenTogether reports whether one commit has written all keys.
	WrittenTogether(keys [][]byte) (bool, error)
}
