package badgerdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4/y"

	"github.com/ringkv/ringkv/storage/engine"
)

// WriteAll implements engine.BulkWriter. It waits first if compactions are far behind.
func (e *Engine) WriteAll(writes []engine.Write) error {
	if err := e.usable(); err != nil || len(writes) == 0 {
		return err
	}
	size := 0
	for _, w := range writes {
		var err error
		if size, err = engine.CheckWrite(size, maxBatchBytes, w.Key, w.Value); err != nil {
			return err
		}
	}
	e.compactor.pacer.throttle(size, e.compactor.backlog())
	e.compactor.sweeper.written.Add(int64(size))
	defer e.compactor.wake()
	return e.commit(writes)
}

var _ engine.Throttler = (*Engine)(nil)

// Behind implements engine.Throttler.
func (e *Engine) Behind() bool { return e.compactor.pacer.behind() }

// Prepay implements engine.Throttler.
func (e *Engine) Prepay(bytes int) { e.compactor.pacer.prepay(bytes, e.compactor.backlog()) }

// Unthrottle implements engine.Throttler.
func (e *Engine) Unthrottle() (end func()) { return e.compactor.pacer.unthrottle() }

// commit writes a table with the writes and the number of the commit, and adds it to level 0.
func (e *Engine) commit(writes []engine.Write) error {
	number := e.lastCommit + 1
	t, err := e.writeTable(number, writes)
	if err == nil {
		err = e.tree.install(edit{add: []*tableFile{t}})
	}
	if err != nil {
		return e.tree.fail(fmt.Errorf("commit %d: %w", number, err))
	}
	e.lastCommit = number
	if l, err := e.tree.acquire(); err == nil {
		l.countWrites(writes, number)
		l.release()
	}
	return nil
}

func (e *Engine) writeTable(number uint64, writes []engine.Write) (*tableFile, error) {
	b := e.tree.newBuilder()
	defer b.close()
	b.sizeFilter(0)
	var key, value []byte // reused
	add := func(w *engine.Write) {
		key = appendVersioned(key[:0], w.Key, number)
		if w.Deleted {
			b.add(key, y.ValueStruct{Meta: metaDelete})
			return
		}
		value = appendWithChecksum(value[:0], w.Key, w.Value)
		b.add(key, y.ValueStruct{Value: value})
	}
	add(&engine.Write{Key: []byte(commitKey), Value: binary.BigEndian.AppendUint64(nil, number)})
	sortWrites(writes)
	for i := range writes {
		add(&writes[i])
	}
	return b.write()
}

func sortWrites(writes []engine.Write) {
	slices.SortFunc(writes, func(a, b engine.Write) int { return bytes.Compare(a.Key, b.Key) })
}
