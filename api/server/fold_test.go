package server_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestFoldedPagesCoverEverythingOnce compares pages of a real node, of every size and in both directions, with keys that are folded here.
func TestFoldedPagesCoverEverythingOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		keys := []string{"a", "a/", "a/b", "a/b/c", "b", "b/x", "c//d", "c/e", "\xff\xff/1", "\xff\xff/2"}
		for i := range 150 {
			keys = append(keys, fmt.Sprintf("big/%d", i), fmt.Sprintf("one%d/x", i))
		}
		for _, k := range keys {
			put(t, s, "/v1/kv/"+url.PathEscape(k), "v")
		}
		slices.Sort(keys)
		for _, prefix := range []string{"", "a", "a/", "big/", "c/", "none"} {
			want := fold(keys, prefix)
			for _, limit := range []int{1, 2, 7, 1000} {
				for _, reverse := range []bool{false, true} {
					got := browse(t, s, prefix, limit, reverse)
					if slices.Sort(got); !slices.Equal(got, want) {
						t.Errorf("prefix %q, limit %d, reverse %v: got %q, want %q", prefix, limit, reverse, got, want)
					}
				}
			}
		}
	})
}

// fold returns the keys with a prefix, in order. Those with a slash behind it are cut there, and stand once.
func fold(keys []string, prefix string) []string {
	var out []string
	for _, k := range keys {
		rest, ok := strings.CutPrefix(k, prefix)
		if !ok {
			continue
		}
		if at := strings.Index(rest, "/"); at >= 0 {
			k = prefix + rest[:at+1] + "…"
		}
		out = append(out, k)
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// browse reads all pages of a folded listing. What was folded ends with an ellipsis.
func browse(t *testing.T, s http.Handler, prefix string, limit int, reverse bool) []string {
	var out []string
	query := fmt.Sprintf("delimiter=/&keys_only=true&prefix=%s&limit=%d&reverse=%v", url.QueryEscape(prefix), limit, reverse)
	for {
		page := getPage(t, s, "/v1/kv?"+query)
		if n := len(page.Items) + len(page.Prefixes) + len(page.PrefixesB64); n > limit {
			t.Errorf("%s: %d entries", query, n)
		}
		for _, it := range page.Items {
			out = append(out, string(it.Key))
		}
		for _, p := range page.Prefixes {
			out = append(out, p+"…")
		}
		for _, p := range page.PrefixesB64 {
			b, err := base64.StdEncoding.DecodeString(p)
			if err != nil {
				t.Error(err)
			}
			out = append(out, string(b)+"…")
		}
		if page.NextCursor == "" {
			return out
		}
		query = fmt.Sprintf("limit=%d&cursor=%s", limit, page.NextCursor)
	}
}

func TestDelimiterIsPartOfTheQuery(t *testing.T) {
	s := newServer(t, server.Config{}, newFakeStore())
	for _, k := range []string{"a/1", "b/1", "c"} {
		put(t, s, "/v1/kv/"+k, "v")
	}
	first := getPage(t, s, "/v1/kv?delimiter=/&limit=1&keys_only=true")
	if !slices.Equal(first.Prefixes, []string{"a/"}) || len(first.Items) != 0 || first.NextCursor == "" {
		t.Fatalf("first page: %+v", first)
	}
	if next := getPage(t, s, "/v1/kv?cursor="+first.NextCursor); !slices.Equal(next.Prefixes, []string{"b/"}) || len(next.Items) != 1 || next.NextCursor != "" {
		t.Errorf("next page: %+v", next)
	}
	if w := do(t, s, call{method: "GET", target: "/v1/kv?delimiter=x&cursor=" + first.NextCursor}); w.Code != 400 {
		t.Errorf("another delimiter: %d %s", w.Code, w.Body)
	}
	if w := do(t, s, call{method: "GET", target: "/v1/kv?delimiter=/", header: []string{"Accept: " + api.TypeNDJSON}}); w.Code != 400 {
		t.Errorf("a stream: %d %s", w.Code, w.Body)
	}
}

// A page with a delimiter ends at the byte limit, as other pages do. The values in folders do not count.
func TestFoldedPagesObeyTheByteLimit(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		value := strings.Repeat("v", 1<<20)
		for i := range 6 {
			put(t, s, fmt.Sprintf("/v1/kv/a%d/x", i), value)
			put(t, s, fmt.Sprintf("/v1/kv/b%d", i), value)
		}
		first := getPage(t, s, "/v1/kv?delimiter=/&limit=1000")
		if len(first.Prefixes) != 6 || len(first.Items) != 4 || first.NextCursor == "" {
			t.Fatalf("first page: %d prefixes, %d values of 1 MiB", len(first.Prefixes), len(first.Items))
		}
		if next := getPage(t, s, "/v1/kv?cursor="+first.NextCursor); len(next.Items) != 2 || string(next.Items[1].Value) != value || next.NextCursor != "" {
			t.Errorf("next page: %d items", len(next.Items))
		}
	})
}
