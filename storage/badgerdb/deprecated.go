package badgerdb

// Flush makes all commits durable in tables.
//
// Deprecated: Every commit writes a table. Use Sync.
func (e *Engine) Flush() error { return e.Sync() }
