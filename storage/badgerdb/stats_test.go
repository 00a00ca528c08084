package badgerdb_test

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
)

func TestStatsAfterFlushAndCompact(t *testing.T) {
	e := mustOpen(t, t.TempDir())
	check := func(tables, level0 int) {
		t.Helper()
		want := badgerdb.Stats{TableBytes: e.DiskBytes(), Tables: tables, Level0Tables: level0}
		if got, err := e.Stats(); got != want || err != nil {
			t.Errorf("stats are %+v, %v; want %+v", got, err, want)
		}
	}
	commitUpTo(t, e, 1)
	if err := e.Sync(); err != nil {
		t.Fatal(err)
	}
	check(1, 1)
	compact(t, e)
	check(1, 0)
	mustClose(t, e)
	if _, err := e.Stats(); !errors.Is(err, engine.ErrClosed) {
		t.Errorf("stats of a closed engine: %v, want ErrClosed", err)
	}
}
