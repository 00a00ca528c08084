package layout

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// TestItemHead: the head of a record says the same as the whole, or that the whole is needed.
func TestItemHead(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		rec := Item{
			Version:     command.Version(rapid.Uint64Min(1).Draw(t, "version")),
			ExpiresAt:   command.Millis(rapid.Uint64().Draw(t, "expires")),
			ContentType: rapid.SliceOfN(rapid.Byte(), 0, command.MaxContentTypeBytes).Draw(t, "content type"),
			Inline:      rapid.SliceOfN(rapid.Byte(), 0, 100).Draw(t, "value"),
		}
		rec.Length = uint64(len(rec.Inline))
		if rec.Chunked = rapid.Bool().Draw(t, "chunked"); rec.Chunked {
			rec.Length = rapid.Uint64().Draw(t, "length")
		}
		stored := AppendItem(nil, &rec)
		n := rapid.IntRange(min(engine.HeadBytes, len(stored)), len(stored)).Draw(t, "bytes")
		got, ok := DecodeItemHead(stored[:n], len(stored)-n)
		if ok == rec.Chunked || ok && (got.Version != rec.Version || got.ExpiresAt != rec.ExpiresAt || got.Length != rec.Length || got.Chunked) {
			t.Fatalf("%+v, %t of %+v", got, ok, rec)
		}
	})
}
