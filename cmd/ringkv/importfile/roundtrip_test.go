package importfile_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/importfile"
	"github.com/ringkv/ringkv/internal/test/seed"
)

func newClient(t *testing.T) *client.Client {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), Direct: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// randomItems returns items with all that a PUT can store, and one at every limit.
func randomItems(random *rand.Rand, n int) []client.Item {
	pick := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	text := func(pieces ...string) (s string) {
		for range random.IntN(6) {
			s += pick(pieces...)
		}
		return s
	}
	inHeader := []string{"a", " ", "\t", `"`, `\`, ",", "ü", "世", "😀", "\ufeff", "\ufffd", "\u2028", "\xfc", "\xed\xa0\x80"}
	anywhere := append([]string{"\x00", "\n", "\r", "\x7f", "%", "key", `"count"`, `{"end":true}`, "MQ=="}, inHeader...)
	items := []client.Item{{
		Key: strings.Repeat("\x01", api.MaxKeyBytes), Value: make([]byte, api.DefaultMaxValueBytes), TTL: api.MaxTTL,
		ContentType: strings.Repeat("t", api.MaxContentTypeBytes), ContentEncoding: strings.Repeat("e", api.MaxContentTypeBytes),
	}}
	for i := range n {
		items = append(items, client.Item{
			Key: fmt.Sprintf("%s<%d>%s", text(anywhere...), i, text(anywhere...)), Value: []byte(text(anywhere...)),
			TTL:             time.Duration(random.IntN(2)) * (time.Hour + time.Duration(random.IntN(1e9))*time.Millisecond),
			ContentType:     pick("", api.TypeJSON, api.TypeOctetStream, `application/pdf; name="`+text(inHeader...)+`"`),
			ContentEncoding: pick("", "", "gzip", "deflate,\tbr"),
		})
	}
	return items
}

// TestExportRoundTrip puts random items into a cluster, and imports its export into another one.
func TestExportRoundTrip(t *testing.T) {
	items, from, to := randomItems(seed.Rand(t), 300), newClient(t), newClient(t)
	for _, it := range items {
		opts := []client.PutOption{client.ContentType(cmp.Or(it.ContentType, api.TypeOctetStream)), client.ContentEncoding(it.ContentEncoding)}
		if it.TTL != 0 {
			opts = append(opts, client.TTL(it.TTL))
		}
		if _, err := from.Put(t.Context(), it.Key, it.Value, opts...); err != nil {
			t.Fatal(err)
		}
	}
	var file bytes.Buffer
	if _, err := from.Export(t.Context(), &file, client.ExportOptions{}); err != nil {
		t.Fatal(err)
	}
	r := importfile.New(&file, "")
	result, err := to.Import(t.Context(), func(yield func(client.Item, error) bool) {
		for row, err := range r.Rows() {
			if !yield(row.Item, cmp.Or(err, row.Err)) {
				return
			}
		}
	}, client.ImportOptions{})
	if err != nil || result.Written != len(items) || len(r.Notes()) > 0 {
		t.Fatalf("%+v, %v, notes %q", result, err, r.Notes())
	}
	for _, want := range items {
		got, err := to.Get(t.Context(), want.Key)
		if err != nil || !bytes.Equal(got.Value, want.Value) || got.TTL != want.TTL || // the clock of these clusters stands still
			got.ContentType != cmp.Or(want.ContentType, api.TypeOctetStream) || got.ContentEncoding != want.ContentEncoding {
			t.Errorf("%.40q: got %.40q as %q, %q for %v: %v", want.Key, got.Value, got.ContentType, got.ContentEncoding, got.TTL, err)
		}
	}
}
