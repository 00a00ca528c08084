package badgerdb

// Stats describes the files of an Engine.
type Stats struct {
	TableBytes   int64
	Tables       int
	Level0Tables int
	LogBytes     int64 // always 0: an open engine has no log
	Logs         int   // always 0
}

// Stats may be called from any goroutine.
func (e *Engine) Stats() (Stats, error) {
	l, err := e.tree.acquire()
	if err != nil {
		return Stats{}, err
	}
	defer l.release()
	return Stats{TableBytes: l.diskBytes, Tables: l.len(), Level0Tables: len(l.tables[0])}, nil
}
