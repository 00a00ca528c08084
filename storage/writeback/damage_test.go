package writeback_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/writeback"
)

// lossy is an engine in front of tables that have the keys aa, mm and zz.
type lossy struct {
	*writeback.Engine
	t      *testing.T
	tables *badgerdb.Engine
}

func newLossy(t *testing.T) *lossy {
	t.Helper()
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	l := &lossy{t: t, tables: tables}
	l.check(err)
	l.check(tables.WriteAll([]engine.Write{{Key: []byte("aa")}, {Key: []byte("mm")}, {Key: []byte("zz")}}))
	l.Engine = writeback.New(tables)
	t.Cleanup(func() { l.check(l.Close()) })
	return l
}

func (l *lossy) check(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// flush commits a batch and writes it to the tables.
func (l *lossy) flush(write func(b engine.Batch) error) {
	l.t.Helper()
	b := l.Batch()
	l.check(errors.Join(write(b), b.Commit(), l.Sync()))
}

func (l *lossy) expect(key string, want error) {
	l.t.Helper()
	v := l.View()
	defer v.Close()
	if _, err := v.Get([]byte(key)); !errors.Is(err, want) {
		l.t.Errorf("get %s: %v, want %v", key, err, want)
	}
}

func setOther(b engine.Batch) error { return b.Set([]byte("other"), nil) }

// The scan that fills the filter ends at a lost range. Flushes go on, and the keys after it are not taken for absent.
func TestFilterStaysIncompleteAtDamage(t *testing.T) {
	for _, start := range []string{"", "m"} {
		l, lost := newLossy(t), engine.KeyRange{Start: []byte(start), End: []byte("n")}
		l.check(l.tables.RecordLost(lost))
		for range 2 {
			l.flush(setOther)
			l.expect("mm", engine.ErrCorrupt)
			l.expect("zz", nil)
		}
		l.check(l.tables.ForgetLost(lost))
		l.flush(setOther) // completes the filter
		l.expect("aa", nil)
		l.expect("mm", nil)
	}
}

// A deleted key is back after its deletion was lost. Cache and filter take it for absent, and would skip its next deletion.
func TestResetCacheLetsReturnedKeyBeDeleted(t *testing.T) {
	l, key := newLossy(t), []byte("ghost")
	l.flush(setOther)
	l.expect("ghost", engine.ErrNotFound)
	l.check(l.tables.WriteAll([]engine.Write{{Key: key}}))
	l.check(errors.Join(l.tables.RecordLost(engine.KeyRange{}), l.tables.ForgetLost(engine.KeyRange{})))
	l.ResetCache()
	l.expect("ghost", nil)
	l.flush(func(b engine.Batch) error { return b.Delete(key) })
	v := l.tables.View()
	defer v.Close()
	if _, err := v.Get(key); !errors.Is(err, engine.ErrNotFound) {
		t.Errorf("in the tables after its deletion: %v", err)
	}
}
