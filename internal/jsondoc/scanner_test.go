package jsondoc_test

import (
	"encoding/json"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// The scanner tests eight bytes of a string at once, so each byte must be judged alike at each offset, in names and in values.
func TestEveryByteAtEveryOffset(t *testing.T) {
	const length = 18
	for c := range 256 {
		for offset := range length {
			text := `"` + strings.Repeat("n", offset) + string([]byte{byte(c)}) + strings.Repeat("n", length-1-offset) + `"`
			for _, doc := range []string{text, `[` + text + `,"padding"]`, `{"a":0,` + text + `:1}`, `{"a":0,` + text + `:"padding"}`} {
				want := json.Valid([]byte(doc)) && utf8.ValidString(doc)
				if err := jsondoc.Check([]byte(doc)); (err == nil) != want {
					t.Errorf("Check(%q) = %v, want valid: %t", doc, err, want)
				}
			}
		}
	}
}
