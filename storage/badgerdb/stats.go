package badgerdb

// Stats describes the tables of an Engine.
type Stats struct {
	TableBytes   int64
	Tables       int
	Level0Tables int
}

// Stats may be called from any goroutine.
func (e *Engine) Stats() (Stats, error) {
	l, err := e.tree.acquire()
	if err != nil {
		return Stats{}, err
	}
	defer l.release()
	all := l.all()
	return Stats{TableBytes: totalBytes(all), Tables: len(all), Level0Tables: len(l.tables[0])}, nil
}

// DiskBytes returns the disk space of the tables.
func (e *Engine) DiskBytes() int64 {
	s, _ := e.Stats() // a closed engine has none
	return s.TableBytes
}
