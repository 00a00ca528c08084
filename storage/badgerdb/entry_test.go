package badgerdb

import (
	"errors"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// The keys of field indexes contain values of fields, which no log may show.
func TestWrongChecksumNamesOnlyTheBeginningOfItsKey(t *testing.T) {
	for key, want := range map[string]string{"\xff\xfe\x11private": "begins with fffe11", "k": "begins with 6b"} {
		_, err := verifyChecksum([]byte(key), []byte("no checksum"))
		if !errors.Is(err, engine.ErrCorrupt) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("got %v, want an ErrCorrupt that ends with %q", err, want)
		}
	}
}
