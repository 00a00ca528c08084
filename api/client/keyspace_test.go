package client_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/api/internal/batchwire"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// confined returns a client, and one with the prefix "app/". The keys a, b/1 and b/2 lie inside, and others all around them.
func confined(t *testing.T) (cluster *clienttest.Cluster, all, app *client.Client) {
	cluster = newCluster(t, 1)
	all = newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
	for _, key := range []string{"a", "app", "app/", "app/a", "app/b/1", "app/b/2", "app0", "z"} {
		mustPut(t, all, key, "1")
	}
	return cluster, all, all.WithPrefix("ap").WithPrefix("p/")
}

func keysOf(t *testing.T, c *client.Client, opts client.ListOptions) string {
	t.Helper()
	var keys []string
	for item, err := range c.List(t.Context(), opts) {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, item.Key)
	}
	return strings.Join(keys, " ")
}

func TestPrefixInListings(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, all, app := confined(t)
		for opts, want := range map[*client.ListOptions]string{
			{}:                           "a b/1 b/2",
			{PageSize: 1}:                "a b/1 b/2",
			{PageSize: 1, Reverse: true}: "b/2 b/1 a",
			{Limit: 1}:                   "a",
			{Prefix: "b"}:                "b/1 b/2",
			{Start: "b/2"}:               "b/2",
			{End: "b/2"}:                 "a b/1",
			{Delimiter: "/"}:             "a b/",
		} {
			if got := keysOf(t, app, *opts); got != want {
				t.Errorf("%+v: %q, want %q", opts, got, want)
			}
		}
		var file bytes.Buffer
		if n, err := app.Export(t.Context(), &file, client.ExportOptions{}); n != 3 || err != nil {
			t.Fatalf("exported %d: %v", n, err)
		}
		mustPut(t, all, "copy/a", "kept")
		res, err := all.WithPrefix("copy/").Import(t.Context(), exported(file.Bytes()), client.ImportOptions{IfAbsent: true})
		if res != (client.ImportResult{Written: 2, Existed: 1}) || err != nil {
			t.Fatalf("imported %+v: %v", res, err)
		}
		if n, err := app.DeletePrefix(t.Context(), "b"); n != 2 || err != nil {
			t.Fatalf("deleted %d: %v", n, err)
		}
		if got := keysOf(t, all, client.ListOptions{}); got != "a app app/ app/a app0 copy/a copy/b/1 copy/b/2 z" {
			t.Errorf("all keys: %s", got)
		}
	})
}

func TestPrefixInTransactionsAndLocks(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, all, app := confined(t)
		ctx := t.Context()
		l, err := app.Lock(ctx, "m")
		if err != nil {
			t.Fatal(err)
		}
		if s, err := app.LockState(ctx, "m"); err != nil || string(s.Name) != "m" || l.Name() != "m" {
			t.Errorf("%+v, %v", s, err)
		}
		if _, err := all.TryLock(ctx, "app/m"); !errors.Is(err, client.ErrLockHeld) {
			t.Errorf("under its full name: %v", err)
		}
		add := client.NewTxn().IfLock(l.Name(), l.Token()).Add("a", 1)
		for i, txn := range []*client.Txn{
			add, add, client.NewTxn().IfAbsent("a").ElseAdd("a", 1), client.TxnFromJSON([]byte(`{"then":[{"op":"add","key":"a","by":1}]}`)),
		} {
			if res, err := app.Transact(ctx, txn); err != nil || res.Results[0].Key != "a" || string(res.Results[0].Value) != fmt.Sprint(i+2) {
				t.Errorf("transaction %d: %+v, %v", i, res, err)
			}
		}
		if err := l.Unlock(ctx); err != nil {
			t.Fatal(err)
		}
		_, err = app.Transact(ctx, add.IfExists("z"))
		var failed *client.TxnFailedError
		if !errors.As(err, &failed) || string(failed.Failed[0].Lock) != "m" || string(failed.Failed[1].Key) != "z" || strings.Contains(err.Error(), "app/") {
			t.Errorf("%v", err)
		}
		for _, c := range []*client.Client{app, all.WithPrefix("other/"), all} {
			for _, replayed := range []bool{false, true} {
				if res, err := c.Transact(ctx, client.NewTxn().Add("n", 1).IdempotencyKey("order-1")); err != nil || res.Replayed != replayed {
					t.Errorf("%+v, %v", res, err)
				}
				if res, err := c.Put(ctx, "n", []byte("7"), client.IdempotencyKey("order-2")); err != nil || res.Replayed != replayed {
					t.Errorf("%+v, %v", res, err)
				}
			}
		}
	})
}

func TestPrefixInWatchesAndErrors(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster, all, app := confined(t)
		w, err := app.Watch(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		m := mirror(t, app, "")
		for _, key := range []string{"c", "app/", "app/c"} {
			mustPut(t, all, key, "2")
		}
		e, err := w.Next(t.Context())
		if err != nil || e.Key != "c" || m.Wait(t.Context(), "c", e.Version) != nil || m.Len() != 4 {
			t.Errorf("%+v, %v; the mirror has %d keys", e, err, m.Len())
		}

		_, emptyOp := app.Transact(t.Context(), client.NewTxn().Delete(""))
		_, emptyLock := app.TryLock(t.Context(), "")
		for _, err := range []error{app.Delete(t.Context(), ""), emptyOp, emptyLock} {
			if !errors.Is(err, client.ErrInvalid) {
				t.Errorf("an empty name: %v", err)
			}
		}
		var limit *client.LimitError
		if _, err := app.Get(t.Context(), strings.Repeat("k", 1021)); !errors.As(err, &limit) || limit.Limit != 1020 {
			t.Errorf("a long key: %v", err)
		}
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			clienttest.WriteProblem(w, r, fmt.Errorf(`%w: the token "t" lacks the permission "read" for "app/a"`, api.ErrForbidden))
			return true
		})
		if _, err := app.Get(t.Context(), "a"); !errors.Is(err, client.ErrForbidden) || !strings.HasSuffix(err.Error(), `"read" for "a"`) {
			t.Errorf("a missing right: %v", err)
		}
	})
}

// TestNoMethodEscapesThePrefix shows that every request of every method names the prefix, or cannot concern a key.
func TestNoMethodEscapesThePrefix(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		for name, step := range steps {
			cluster, all, app := confined(t)
			mustPut(t, app, "k", "v")
			cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				body, _ := io.ReadAll(r.Body)
				r.Body = io.NopCloser(bytes.NewReader(body))
				target, _ := url.QueryUnescape(r.RequestURI)
				if r.URL.Path == api.PathTxn && bytes.Count(body, []byte(`"key":"`)) == bytes.Count(body, []byte(`"key":"app/`)) {
					return false
				}
				if b, _, err := batchwire.Decode(body, 1<<20); r.URL.Path == api.PathBatch && err == nil &&
					!slices.ContainsFunc(b.Ops, func(op api.BatchOp) bool { return !bytes.HasPrefix(op.Key, []byte("app/")) }) {
					return false
				}
				if r.Method == http.MethodPost && target == "/v1/indexes/none/query" { // the client checks the prefix in the page
					return false
				}
				if strings.Contains(target, suffixOfApp) || r.Method == http.MethodGet && target == api.PathIndexes { // it keeps only its own
					return false
				}
				if target == api.PathTotals && bytes.Contains(body, []byte(`"prefix":"app/`)) {
					return false
				}
				if r.Method == http.MethodGet && target == api.PathGroups { // a group beyond the prefix may consume the client's journals
					return false
				}
				if !strings.Contains(target, "app/") && !slices.Contains([]string{api.PathCluster, api.PathRing, api.PathTxn + "/none"}, target) {
					t.Errorf("%s sends %s %s %s", name, r.Method, target, body)
				}
				return false
			})
			if err := step.call(t.Context(), app); err != nil && !strings.Contains(err.Error(), "beyond the client's prefix") {
				t.Errorf("%s: %v", name, err)
			}
			_ = all.Close()
		}
	})
}
