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

// BackgroundWriter is an Engine that tells when work that no client awaits should pause. A commit that has to wait stops the engine's only
// writer, so such work must wait between its commits instead. Only the writer may call these methods.
type BackgroundWriter interface {
	// Congested reports whether background work should pause, so that the commits of clients need not wait.
	Congested() bool
	// OwesBackground reports whether background work may take a step although the engine is congested. So it also ends beside clients that
	// keep the engine congested.
	OwesBackground() bool
	// InBackground calls write, and counts the commits that it makes as background work. With usesShare they also use up what
	// OwesBackground allows. Work that has a limit of its own must leave that to the rest.
	InBackground(usesShare bool, write func() error) error
}

// Throttler is an Engine whose commits wait while its merges are far behind. Any goroutine may call these methods.
type Throttler interface {
	// Behind reports whether the merges are far behind.
	Behind() bool
	// Prepay announces that the next commits contain so many bytes of background work. These count for Behind at once, and make no commit
	// wait.
	Prepay(bytes int)
	// Unthrottle lets all commits go on, also one that is waiting, until the returned function is called.
	Unthrottle() (end func())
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
