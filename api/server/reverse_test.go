package server_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestReverse shows that a listing with reverse=true has the same keys as one without, over all partitions, pages and ranges, in the
// opposite order.
func TestReverse(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := serveTxns(t)
		for i := range 40 {
			put(t, s, fmt.Sprintf("/v1/kv/k%d", i*i), "v")
			put(t, s, fmt.Sprintf("/v1/kv/gone%d?ttl=1ms", i), "v")
		}
		list := func(query string) []string {
			var keys []string
			for query += "&keys_only=true"; ; {
				var page struct {
					Items []api.Item
					Next  string `json:"next_cursor"`
				}
				w := do(t, s, call{method: "GET", target: "/v1/kv?" + query})
				if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || w.Code != 200 {
					t.Fatalf("%s: %d %s %v", query, w.Code, w.Body, err)
				}
				for _, item := range page.Items {
					keys = append(keys, string(item.Key))
				}
				if page.Next == "" {
					return keys
				}
				query = "limit=7&cursor=" + page.Next
			}
		}
		eventually(t, "expired keys", func() bool { return len(list("prefix=gone")) == 0 })
		for _, query := range []string{"limit=1", "limit=7", "limit=1000", "prefix=k1&limit=7", "start=k2&end=k5&limit=3", "end=k0&limit=5", "start=x"} {
			want := list(query)
			slices.Reverse(want)
			if got := list(query + "&reverse=true"); !slices.Equal(got, want) {
				t.Errorf("%s: got %q, want %q", query, got, want)
			}
		}
		all := list("limit=1000")
		w := do(t, s, call{method: "GET", target: "/v1/kv?reverse=true&limit=2", header: []string{"Accept: application/x-ndjson"}})
		lines := strings.Split(w.Body.String(), "\n")
		if len(lines) != 4 || !strings.Contains(lines[0], all[len(all)-1]) || !strings.Contains(lines[1], all[len(all)-2]) || lines[2] != `{"end":true,"count":2}` {
			t.Errorf("stream: %s", w.Body)
		}
		next := do(t, s, call{method: "GET", target: "/v1/kv?reverse=true&limit=2"}).Body.String()
		_, next, _ = strings.Cut(next, `"next_cursor":"`)
		next, _, _ = strings.Cut(next, `"`)
		if p := problem(t, "GET", do(t, s, call{method: "GET", target: "/v1/kv?reverse=false&cursor=" + next})); p.Where != `query parameter "reverse"` {
			t.Errorf("a cursor in the other direction: %+v", p)
		}
	})
}
