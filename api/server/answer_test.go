package server

import (
	"bytes"
	"testing"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage"
)

// An answer with detached values has the same bytes as one that is encoded at once.
func TestDetachedValues(t *testing.T) {
	var items []keys.Item
	for _, value := range []string{"", "x", "\x00", "ü\"\\\n\x1f", "\xff\x00", emptyValue} {
		for _, times := range []int{1, pieceBytes + 1} {
			stored := storage.Item{Key: []byte(value + `"value`), Value: bytes.Repeat([]byte(value), times), ContentType: emptyValue}
			items = append(items, keys.Item{Item: stored})
		}
	}
	items = append(items, keys.Item{Item: storage.Item{Key: []byte("nil")}})
	want := appendLines(nil, items, false)
	rest, values := detachItems(items, false)
	text := appendLines(nil, rest, false)
	var got bytes.Buffer
	if err := values.write(&got, text, new([]byte)); err != nil || len(values) != len(items) {
		t.Fatalf("%d values were detached: %v", len(values), err)
	}
	if !bytes.Equal(got.Bytes(), want) || values.length(text) != int64(len(want)) {
		t.Errorf("%d bytes, announced as %d, differ from the %d expected ones", got.Len(), values.length(text), len(want))
	}
}
