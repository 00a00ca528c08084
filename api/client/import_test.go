package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// numbered yields items with the keys k0, k1, …
func numbered(n int) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for i := range n {
			if !yield(client.Item{Key: fmt.Sprintf("k%d", i), Value: fmt.Append(nil, i)}, nil) {
				return
			}
		}
	}
}

func itemsOf(items ...client.Item) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for _, it := range items {
			if !yield(it, nil) {
				return
			}
		}
	}
}

func mustCount(t *testing.T, c *client.Client, want int) {
	t.Helper()
	if n, err := c.Count(t.Context(), ""); err != nil || n != want {
		t.Errorf("%d keys, want %d: %v", n, want, err)
	}
}

func TestImportLeavesOutProtectedKeys(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		if _, err := c.Transact(t.Context(), client.NewTxn().Append("{t}log", nil)); err != nil {
			t.Fatal(err)
		}
		var named []string
		r, err := c.Import(t.Context(), itemsOf(
			client.Item{Key: "{t}a"}, client.Item{Key: "{t}log", Value: []byte("9")}, client.Item{Key: "{t}b"},
			client.Item{Key: "{t}at", Value: []byte("1@0"), ContentType: keyformat.TypePosition}, client.Item{Key: "{t}c"},
		), client.ImportOptions{OnProtected: func(key string) { named = append(named, key) }})
		if !errors.Is(err, client.ErrRestoreIncomplete) || r != (client.ImportResult{Written: 3}) || fmt.Sprint(named) != "[{t}log {t}at]" {
			t.Errorf("%+v, %q: %v", r, named, err)
		}
		if counter, err := c.Get(t.Context(), "{t}log"); err != nil || string(counter.Value) != "1" {
			t.Errorf("the counter is %+v: %v", counter, err)
		}
		mustCount(t, c, 5)
	})
}

// TestImportAndExport copies a cluster with everything that an item has.
func TestImportAndExport(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		source, copied := newCluster(t, 2), newCluster(t, 1)
		from := newClient(t, client.Config{Nodes: source.Addrs()})
		items := []client.Item{
			{Key: "a", Value: []byte("1")},
			{Key: "b\xff", Value: []byte("\xff\x00"), TTL: time.Hour, ContentType: "image/png"},
			{Key: "c", Value: []byte{}, ContentType: "text/plain", ContentEncoding: "gzip"},
			{Key: "a", Value: []byte("2")}, // the last one counts
		}
		if r, err := from.Import(t.Context(), itemsOf(items...), client.ImportOptions{}); err != nil || r != (client.ImportResult{Written: 4}) {
			t.Fatalf("%+v, %v", r, err)
		}
		var file bytes.Buffer
		if n, err := from.Export(t.Context(), &file, client.ExportOptions{}); n != 3 || err != nil {
			t.Fatalf("%d, %v", n, err)
		}
		if !strings.HasSuffix(file.String(), "\n"+`{"end":true,"count":3}`+"\n") {
			t.Errorf("no end line in %s", &file)
		}
		to := newClient(t, client.Config{Nodes: copied.Addrs()})
		if r, err := to.Import(t.Context(), exported(file.Bytes()), client.ImportOptions{}); err != nil || r.Written != 3 {
			t.Fatalf("%+v, %v", r, err)
		}
		for _, want := range items[1:] {
			got, err := to.Get(t.Context(), want.Key)
			if want.ContentType == "" {
				want.ContentType = api.TypeOctetStream
			}
			if err != nil || !bytes.Equal(got.Value, want.Value) || got.TTL != want.TTL || got.ContentType != want.ContentType ||
				got.ContentEncoding != want.ContentEncoding {
				t.Errorf("got %+v, %v, want %+v", got, err, want)
			}
		}
	})
}

// exported yields the items of an export.
func exported(file []byte) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		for line := range bytes.Lines(file) {
			l, err := api.DecodeExport(line)
			if l.End != nil {
				return
			}
			it := client.Item{Key: string(l.Item.Key), Value: l.Item.Value, TTL: l.Item.TTL, ContentType: l.Item.ContentType}
			if !yield(it, err) {
				return
			}
		}
	}
}

func TestImportIfAbsent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 2).Addrs()})
		mustPut(t, c, "k7", "old")
		items := func(yield func(client.Item, error) bool) {
			for it, err := range numbered(1000) {
				if !yield(it, err) {
					return
				}
			}
			yield(client.Item{Key: "k8", Value: []byte("second")}, nil)
		}
		seen := 0
		r, err := c.Import(t.Context(), items, client.ImportOptions{IfAbsent: true, Progress: func(r client.ImportResult) { seen = r.Written + r.Existed }})
		if err != nil || r != (client.ImportResult{Written: 999, Existed: 2}) || seen != 1001 {
			t.Errorf("%+v, %v, progress %d", r, err, seen)
		}
		for key, want := range map[string]string{"k7": "old", "k8": "8", "k9": "9"} {
			if it, err := c.Get(t.Context(), key); err != nil || string(it.Value) != want {
				t.Errorf("%s: %q, %v", key, it.Value, err)
			}
		}
	})
}

func TestImportIfUnchanged(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()}).WithPrefix("p/")
		large := strings.Repeat("x", api.DefaultMaxValueBytes)
		var items []client.Item
		for key, value := range map[string]string{"{a}kept": "new", "{a}changed": "new", "{a}equal": "", "{a}deleted": "new", "large": large} {
			stored, err := c.Put(t.Context(), key, []byte("old"))
			if err != nil {
				t.Fatal(err)
			}
			items = append(items, client.Item{Key: key, Value: []byte(value), Version: stored.Version})
		}
		items = append(items, client.Item{Key: "{a}plain", Value: []byte("new")})
		for key, value := range map[string]string{"{a}changed": "newer", "{a}equal": "", "{a}plain": "old", "large": large} {
			mustPut(t, c, key, value)
		}
		if err := c.Delete(t.Context(), "{a}deleted"); err != nil {
			t.Fatal(err)
		}

		var changed []string
		opts := client.ImportOptions{IfUnchanged: true, OnChanged: func(key string) { changed = append(changed, key) }}
		r, err := c.Import(t.Context(), itemsOf(items...), opts)
		if err != nil || r != (client.ImportResult{Written: 3, Changed: 1, Equal: 2}) || fmt.Sprint(changed) != "[{a}changed]" {
			t.Errorf("%+v, %v, changed %q", r, err, changed)
		}
		for key, want := range map[string]string{"{a}kept": "new", "{a}changed": "newer", "{a}deleted": "new", "{a}plain": "new"} {
			if it, err := c.Get(t.Context(), key); err != nil || string(it.Value) != want {
				t.Errorf("%s: %q, %v", key, it.Value, err)
			}
		}
	})
}

// The key is written after the import has learned that it is unchanged, and before the import writes it.
func TestImportIfUnchangedIsAtomic(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		stored, err := c.Put(t.Context(), "k", []byte("old"))
		if err != nil {
			t.Fatal(err)
		}
		var attempts atomic.Int32
		cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathTxn && attempts.Add(1) == 2 {
				mustPut(t, c, "k", "newer")
			}
			return false
		})
		item := client.Item{Key: "k", Value: []byte("edited"), Version: stored.Version}
		r, err := c.Import(t.Context(), itemsOf(item), client.ImportOptions{IfUnchanged: true})
		if err != nil || r != (client.ImportResult{Changed: 1}) {
			t.Errorf("%+v, %v", r, err)
		}
		if it, err := c.Get(t.Context(), "k"); err != nil || string(it.Value) != "newer" {
			t.Errorf("%q, %v", it.Value, err)
		}
	})
}

// TestImportOutlivesItsNode loses the response to every second batch. Each batch must be written once all the same.
func TestImportOutlivesItsNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		var lost atomic.Int32
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path != api.PathTxn {
				return false
			}
			cluster.Nodes[0].Answer(discard{}, r)
			lost.Add(1)
			panic(http.ErrAbortHandler)
		})
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		if r, err := c.Import(t.Context(), numbered(3000), client.ImportOptions{}); err != nil || r.Written != 3000 {
			t.Fatalf("%+v, %v", r, err)
		}
		mustCount(t, c, 3000)
		for it, err := range c.List(t.Context(), client.ListOptions{}) {
			if err != nil || it.Version > api.Version(3000) {
				t.Fatalf("%+v, %v: written twice", it, err)
			}
		}
		if lost.Load() == 0 {
			t.Error("no response was lost")
		}
	})
}

type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) WriteHeader(int)             {}
func (discard) Write(b []byte) (int, error) { return len(b), nil }

// TestImportNamesTheKey shows that an item that a node refuses is found among those that were sent with it.
func TestImportNamesTheKey(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		for name, bad := range map[string]client.Item{
			"value":        {Key: "bad", Value: make([]byte, api.DefaultMaxValueBytes+1)},
			"content type": {Key: "bad", ContentType: "a\nb"},
			"ttl":          {Key: "bad", TTL: -1},
		} {
			items := func(yield func(client.Item, error) bool) {
				_ = yield(client.Item{Key: "a"}, nil) && yield(bad, nil) && yield(client.Item{Key: "z"}, nil)
			}
			_, err := c.Import(t.Context(), items, client.ImportOptions{})
			var failed *client.Error
			if !errors.As(err, &failed) || failed.Key != "bad" || errors.Is(err, client.ErrUnknownOutcome) {
				t.Errorf("%s: %v", name, err)
			}
		}
		source := errors.New("the file ends")
		_, err := c.Import(t.Context(), func(yield func(client.Item, error) bool) { yield(client.Item{}, source) }, client.ImportOptions{})
		if !errors.Is(err, source) {
			t.Error(err)
		}
	})
}

// TestExportGoesOnAtAnotherNode cuts the stream of the first node in the middle of a line.
func TestExportGoesOnAtAnotherNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		if _, err := c.Import(t.Context(), numbered(100), client.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			w.Header().Set(api.HeaderContentType, api.TypeNDJSON)
			_, _ = w.Write([]byte(`{"key":"k0","value":"0","version":1}` + "\n" + `{"key":"k1","va`))
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		})
		var file bytes.Buffer
		if n, err := c.Export(t.Context(), &file, client.ExportOptions{Prefix: "k"}); n != 100 || err != nil {
			t.Fatalf("%d, %v", n, err)
		}
		last := ""
		for it, err := range exported(file.Bytes()) {
			if err != nil || it.Key <= last {
				t.Fatalf("%q after %q, %v", it.Key, last, err)
			}
			last = it.Key
		}
		if lines := bytes.Count(file.Bytes(), []byte("\n")); lines != 101 {
			t.Errorf("%d lines", lines)
		}
	})
}

// TestDeleteItemsLeavesWhatChanged deletes a listing after one of its keys was written again.
func TestDeleteItemsLeavesWhatChanged(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 2).Addrs()})
		if _, err := c.Import(t.Context(), numbered(2000), client.ImportOptions{}); err != nil {
			t.Fatal(err)
		}
		var listed []client.Item
		for it, err := range c.List(t.Context(), client.ListOptions{KeysOnly: true}) {
			if err != nil {
				t.Fatal(err)
			}
			listed = append(listed, it)
		}
		mustPut(t, c, "k5", "new")
		if err := c.Delete(t.Context(), "k6"); err != nil {
			t.Fatal(err)
		}
		seen := 0
		n, err := c.DeleteItems(t.Context(), itemsOf(listed...), func(deleted int) { seen = deleted })
		if n != 1998 || seen != n || err != nil {
			t.Errorf("%d deleted, %d seen, %v", n, seen, err)
		}
		mustCount(t, c, 1)
	})
}
