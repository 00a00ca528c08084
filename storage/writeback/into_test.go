package writeback_test

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
)

// A value in chunks goes from the blocks of its tables straight to its place, also if older tables have other versions.
func TestChunksAreReadInPlace(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tables, err := badgerdb.Open(badgerdb.Config{Dir: t.TempDir()})
	check(err)
	e := writeback.New(tables)
	defer e.Close()
	key := func(chunk uint32) []byte { return layout.ItemChunkKey(1, []byte("k"), chunk) }
	value, random := make([]byte, 32*engine.MaxValueBytes), rand.NewChaCha8([32]byte{})
	for range 2 {
		_, _ = random.Read(value)
		b := e.Batch()
		check(layout.SetChunks(b, key, value))
		check(b.Commit())
		check(e.Sync())
	}
	v := e.View()
	defer v.Close()
	room := make([]byte, 0, engine.MaxValueBytes+engine.IntoSlack)
	part, err := engine.GetInto(v, room, key(1))
	if check(err); &part[0] != &room[:1][0] {
		t.Error("a chunk is not in the room for it")
	}
	got, err := layout.ReadChunks(v, key, uint64(len(value)))
	if check(err); !bytes.Equal(got, value) || cap(got) != len(value)+engine.IntoSlack {
		t.Errorf("the value differs, or its memory has grown to %d bytes", cap(got))
	}
}
