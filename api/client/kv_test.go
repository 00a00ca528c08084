package client_test

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestKeysAndValuesAreBytes(t *testing.T) {
	testnet.Real(t)
	keys := []string{
		"k", "a/b", "a//b", "/a/", "..", ".", "a/../b", "%2F", "%", "+", "a b", "?x=1&y", "#", "\x00", "\xff\xfe", "ä", "{tag}x",
		strings.Repeat("k", api.MaxKeyBytes),
	}
	values := [][]byte{{}, []byte("v"), {0, 1, 0xff, '\r', '\n'}, bytes.Repeat([]byte("0123456789abcdef"), 1<<16)}
	run := func(t *testing.T, hc *http.Client) {
		c := newClient(t, outlastPauses(client.Config{Nodes: newCluster(t, 1).Addrs(), HTTPClient: hc}))
		for i, key := range keys {
			value := values[i%len(values)]
			res, err := c.Put(t.Context(), key, value)
			if err != nil || !res.Created {
				t.Fatalf("put %q: %+v, %v", key, res, err)
			}
			item, err := c.Get(t.Context(), key)
			if err != nil || item.Key != key || !bytes.Equal(item.Value, value) || item.Version != res.Version {
				t.Fatalf("get %q: %q at %d, %v", key, item.Value[:min(9, len(item.Value))], item.Version, err)
			}
		}
		var listed []string
		for item, err := range c.List(t.Context(), client.ListOptions{PageSize: 4, KeysOnly: true}) {
			if err != nil {
				t.Fatal(err)
			}
			listed = append(listed, item.Key)
		}
		slices.Sort(keys)
		if !slices.Equal(listed, keys) {
			t.Errorf("listed %q", listed)
		}
	}
	t.Run("lean", func(t *testing.T) { run(t, nil) })
	t.Run("net/http", func(t *testing.T) { run(t, newHTTPClient(t)) })
}

func TestOptions(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs()})
		ctx := t.Context()
		first, err := c.Put(ctx, "k", []byte("1"), client.IfAbsent(), client.TTL(90*time.Second), client.ContentType("text/plain"))
		if err != nil || !first.Created {
			t.Fatalf("put: %+v, %v", first, err)
		}
		second, err := c.Put(ctx, "k", []byte("2"), client.IfMatch(7, first.Version), client.KeepTTL())
		if err != nil || second.Created || second.Version <= first.Version {
			t.Fatalf("put: %+v, %v", second, err)
		}
		item, err := c.Get(ctx, "k", client.Stale())
		if err != nil || item.TTL != 90*time.Second || string(item.Value) != "2" || item.ContentType != api.TypeOctetStream {
			t.Fatalf("get: %+v, %v", item, err)
		}
		for name, attempt := range map[string]func() error{
			"IfAbsent":        func() error { _, err := c.Put(ctx, "k", nil, client.IfAbsent()); return err },
			"IfNoneMatch":     func() error { _, err := c.Put(ctx, "k", nil, client.IfNoneMatch(second.Version)); return err },
			"IfMatch":         func() error { _, err := c.Put(ctx, "k", nil, client.IfMatch(first.Version)); return err },
			"IfMatch nothing": func() error { _, err := c.Put(ctx, "k", nil, client.IfMatch()); return err },
			"delete":          func() error { return c.Delete(ctx, "k", client.IfMatch(first.Version)) },
		} {
			var cond *api.ConditionError
			if err := attempt(); !errors.Is(err, client.ErrConditionFailed) || !errors.As(err, &cond) {
				t.Errorf("%s: %v", name, err)
			} else if cond.Version != second.Version {
				t.Errorf("%s: present version %d, want %d", name, cond.Version, second.Version)
			}
		}
		if err := c.Delete(ctx, "k", client.IfExists()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Get(ctx, "k"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("get after delete: %v", err)
		}
		if _, err := c.Put(ctx, "k", nil, client.IfNoneMatch()); err != nil {
			t.Errorf("IfNoneMatch of no version: %v", err)
		}
	})
}

func TestRefusedBeforeSending(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		ctx := t.Context()
		long := strings.Repeat("k", api.MaxKeyBytes+1)
		put := func(key string, opts ...client.PutOption) error { _, err := c.Put(ctx, key, nil, opts...); return err }
		get := func(key string) error { _, err := c.Get(ctx, key); return err }
		for name, test := range map[string]struct{ got, want error }{
			"empty put":      {put(""), api.ErrInvalid},
			"empty get":      {get(""), api.ErrInvalid},
			"empty delete":   {c.Delete(ctx, ""), api.ErrInvalid},
			"long put":       {put(long), api.ErrTooLarge},
			"long get":       {get(long), api.ErrTooLarge},
			"header smuggle": {put("k", client.ContentType("a\r\nIf-Match: *")), api.ErrInvalid},
		} {
			if !errors.Is(test.got, test.want) || errors.Is(test.got, client.ErrUnknownOutcome) {
				t.Errorf("%s: %v", name, test.got)
			}
		}
		if seen := cluster.Nodes[0].Requests(); len(seen) > 0 {
			t.Errorf("sent %q", seen)
		}
	})
}

func TestListStopsAndFails(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, MaxAttempts: 1})
		for _, key := range []string{"a", "b", "c", "d"} {
			if _, err := c.Put(t.Context(), key, []byte(key)); err != nil {
				t.Fatal(err)
			}
		}
		collect := func(opts client.ListOptions, most int) (keys string, last error) {
			for item, err := range c.List(t.Context(), opts) {
				if last = err; err == nil {
					keys += item.Key + string(item.Value)
				}
				if len(keys) >= most {
					break
				}
			}
			return keys, last
		}
		if got, err := collect(client.ListOptions{Limit: 3, PageSize: 2}, 99); got != "aabbcc" || err != nil {
			t.Errorf("limit 3: %q, %v", got, err)
		}
		if got, err := collect(client.ListOptions{PageSize: 1, KeysOnly: true}, 2); got != "ab" || err != nil {
			t.Errorf("broken off: %q, %v", got, err)
		}
		if got, err := collect(client.ListOptions{Start: "b", End: "d"}, 99); got != "bbcc" || err != nil {
			t.Errorf("bounds: %q, %v", got, err)
		}
		pages := 0
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if pages++; pages > 1 {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
			}
			return pages > 1
		})
		if got, err := collect(client.ListOptions{PageSize: 3}, 99); got != "aabbcc" || !errors.Is(err, client.ErrUnavailable) {
			t.Errorf("failing second page: %q, %v", got, err)
		}
	})
}

func TestNewRefusesBadConfig(t *testing.T) {
	for name, cfg := range map[string]client.Config{
		"no nodes":      {},
		"no port":       {Nodes: []string{"localhost"}},
		"path":          {Nodes: []string{"http://localhost:1/x"}},
		"user":          {Nodes: []string{"http://me@localhost:1"}},
		"scheme":        {Nodes: []string{"ftp://localhost:1"}},
		"https":         {Nodes: []string{"https://localhost:1"}},
		"attempts":      {Nodes: []string{"localhost:1"}, MaxAttempts: -1},
		"negative time": {Nodes: []string{"localhost:1"}, Backoff: -1},
	} {
		if c, err := client.New(cfg); err == nil {
			t.Errorf("%s: accepted", name)
			_ = c.Close()
		}
	}
}

func TestClose(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		if _, err := c.Put(context.Background(), "k", nil); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(c.Close(), c.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Put(context.Background(), "k", nil); !errors.Is(err, client.ErrClosed) ||
			errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("put after close: %v", err)
		}
	})
}

// TestContentEncodingIsKept shows that values and their content encoding are returned unchanged, with each transport and after
// Update.
func TestContentEncodingIsKept(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Direct: true, HTTPClient: hc})
		packed := []byte("\x1f\x8b not really")
		if _, err := c.Put(t.Context(), "k", packed, client.ContentType("text/css"), client.ContentEncoding("gzip")); err != nil {
			t.Fatal(err)
		}
		if err := c.Update(t.Context(), "k", func(old []byte) ([]byte, error) { return append(old, '!'), nil }); err != nil {
			t.Fatal(err)
		}
		item, err := c.Get(t.Context(), "k")
		if err != nil || string(item.Value) != string(packed)+"!" || item.ContentType != "text/css" || item.ContentEncoding != "gzip" {
			t.Errorf("%+v, %v", item, err)
		}
	})
}

func TestDeleteTellsWhetherTheKeyWasAbsent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: newCluster(t, 1).Addrs(), Direct: true})
		if _, err := c.Put(t.Context(), "k", nil); err != nil {
			t.Fatal(err)
		}
		for _, want := range []bool{false, true} {
			absent := !want
			if err := c.Delete(t.Context(), "k", client.WasAbsent(&absent)); err != nil || absent != want {
				t.Errorf("absent %v, %v; want %v", absent, err, want)
			}
		}
	})
}

// TestWriteOnce shows that a write with an idempotency key is repeated until its outcome is known, and takes effect once.
func TestWriteOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		once := client.IdempotencyKey("first")
		cut := true
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.Method != http.MethodPut || !cut {
				return false
			}
			cut = false
			cluster.Nodes[0].Answer(httptest.NewRecorder(), r)
			panic(http.ErrAbortHandler)
		})
		first, err := c.Put(t.Context(), "k", []byte("v"), once)
		if err != nil || !first.Created || !first.Replayed {
			t.Errorf("%+v, %v", first, err)
		}
		if item, err := c.Get(t.Context(), "k"); err != nil || item.Version != first.Version {
			t.Errorf("written again: %+v, %v", item, err)
		}
		if _, err := c.Put(t.Context(), "k", []byte("w"), once); !errors.Is(err, client.ErrKeyReused) {
			t.Errorf("another write: %v", err)
		}
	})
}

func TestListInReverse(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := bank(t, 1)
		var keys []string
		for item, err := range c.List(t.Context(), client.ListOptions{Prefix: "acct/", Reverse: true, PageSize: 1}) {
			if err != nil {
				t.Fatal(err)
			}
			keys = append(keys, item.Key)
		}
		if !slices.Equal(keys, []string{"acct/2", "acct/1"}) {
			t.Error(keys)
		}
	})
}

func TestJSONAndTouch(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, c := bank(t, 1)
		type place struct{ City string }
		if _, err := c.PutJSON(t.Context(), "a", place{"Bremen"}, client.TTL(time.Minute)); err != nil {
			t.Fatal(err)
		}
		txn := client.NewTxn().PutJSON("b", place{"Hamburg"}).PutAs("c", "text/plain", []byte("Kiel")).Touch("b", time.Hour).
			Add("n", 1, client.CounterTTL(time.Minute)).Add("forever", 1, client.CounterTTL(0))
		if _, err := c.Transact(t.Context(), txn); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Touch(t.Context(), "a", 0); err != nil {
			t.Fatal(err)
		}
		cluster.Advance(2 * time.Minute)
		for key, want := range map[string]string{"a": "Bremen", "b": "Hamburg"} {
			var got place
			item, err := c.Get(t.Context(), key)
			if err == nil {
				err = item.JSON(&got)
			}
			if err != nil || got.City != want || item.ContentType != api.TypeJSON {
				t.Errorf("%s: %+v, %v", key, item, err)
			}
		}
		if _, err := c.Touch(t.Context(), "n", time.Hour); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("an expired counter: %v", err)
		}
		if _, err := c.Transact(t.Context(), client.NewTxn().PutJSON("d", make(chan int))); err == nil || errors.Is(err, client.ErrUnknownOutcome) {
			t.Errorf("no JSON: %v", err)
		}
	})
}

func TestExists(t *testing.T) {
	transports(t, func(t *testing.T, hc *http.Client) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, HTTPClient: hc})
		mustPut(t, c, "empty", "")
		mustPut(t, c, "full", "value")
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			answer := httptest.NewRecorder()
			if cluster.Nodes[0].Answer(answer, r); strings.Contains(answer.Body.String(), "value") {
				t.Error("the value is transferred")
			}
			if strings.HasSuffix(r.URL.Path, "/proxy") {
				http.NotFound(w, r)
				return true
			}
			return false
		})
		for key, want := range map[string]bool{"empty": true, "full": true, "ful": false} {
			if got, err := c.Exists(t.Context(), key); got != want || err != nil {
				t.Errorf("%s: %v, %v", key, got, err)
			}
		}
		if got, err := c.Exists(t.Context(), "proxy"); got || err == nil {
			t.Errorf("a 404 that is not from ringkv: %v, %v", got, err)
		}
	})
}
