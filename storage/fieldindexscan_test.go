package storage_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/memdb"
)

// A position can be a thousand times as long as its key.
func TestScanOfAFieldIndexAdmitsItsPositions(t *testing.T) {
	e := memdb.New()
	b, x := newBatcher(t, e), newFieldIndex(t, 1, "", "/a", "/a", "/a", "/a")
	b.apply(0, &command.Command{Kind: command.KindPut, Key: []byte("k"), Value: []byte(`{"a":"` + strings.Repeat(`\u0000`, 300) + `"}`)})
	b.commit()
	settleFieldIndexes(t, b.batch, []*fieldindex.Index{x}, 0)
	admitted := 0
	o := storage.IndexScanOptions{Partitions: func(ring.PartitionID) bool { return true }}
	o.Start, o.End, _ = x.Bounds(fieldindex.Query{})
	o.KeysOnly = true
	o.Admit = func(bytes int) error {
		admitted += bytes
		return nil
	}
	v := e.View()
	defer v.Close()
	found, _, err := storage.ScanFieldIndex(v, x, o)
	check(t, err)
	if len(found) != 1 || admitted != len(found[0].Key) {
		t.Errorf("%d bytes are admitted for %d items", admitted, len(found))
	}
}
