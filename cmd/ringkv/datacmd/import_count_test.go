package datacmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// Beyond maxCountedRows the output speaks of keys only if none can be repeated.
func TestVeryLongImportIsCountedInRows(t *testing.T) {
	for keys, want := range map[string]string{"a b c": "imported 9 keys", "a b a": "imported 9 rows", "a b b": "imported 9 rows"} {
		var c keyCounter
		c.add("0")
		c.hashes = make([]uint64, maxCountedRows)
		for key := range strings.FieldsSeq(keys) {
			c.add(key)
		}
		repeated, known := c.repeated()
		var out strings.Builder
		err := (&app{App: &cli.App{Stdout: &out}}).printImported(new(importFlags), "imported", client.ImportResult{Written: 9}, fileCheck{repeated: repeated, uncounted: !known})
		if err != nil || !strings.HasPrefix(out.String(), want) {
			t.Errorf("%s: %q, %v", keys, &out, err)
		}
	}
}
