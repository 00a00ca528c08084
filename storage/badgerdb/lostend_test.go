package badgerdb

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// The two last commits have written the key. Each version fills a block of one table, and the newer one is damaged.
func TestKillOlderVersionInTheNextBlockIsNotServed(t *testing.T) {
	e, err := Open(quiet(t.TempDir()))
	must(t, err)
	defer func() { must(t, e.Close()) }()
	key := []byte("key")
	must(t, e.WriteAll([]engine.Write{{Key: key, Value: bytes.Repeat([]byte("old "), 2000)}}))
	old := e.View()
	must(t, e.WriteAll([]engine.Write{{Key: key, Value: bytes.Repeat([]byte("new "), 2000)}}))
	must(t, e.Compact())
	old.Close()
	table := e.tables()[0]
	at := 8 * int64(bytes.Index(table.contents(), []byte("new new")))
	flipBit(t, table.path, at)
	flipBit(t, table.path, at+1) // one bit alone is corrected
	_ = e.Scrub(t.Context(), nil)
	must(t, e.Salvage())
	v := e.View()
	defer v.Close()
	if got, err := v.Get(key); !errors.Is(err, engine.ErrCorrupt) {
		t.Errorf("%.8q, %v", got, err)
	}
}
