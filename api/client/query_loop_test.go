package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// mustImport writes n records, whose keys are the prefix and a number of four digits.
func mustImport(t *testing.T, c *client.Client, prefix string, n int, value func(i int) string) {
	t.Helper()
	items := make([]client.Item, n)
	for i := range items {
		items[i] = client.Item{Key: fmt.Sprintf("%s%04d", prefix, i), Value: []byte(value(i))}
	}
	if _, err := c.Import(t.Context(), itemsOf(items...), client.ImportOptions{}); err != nil {
		t.Fatal(err)
	}
}

// moveForward patches the field /at of each record of a query, and returns how many it has patched.
func moveForward[T any](t *testing.T, c *client.Client, opts client.QueryOptions, next func(T) T) (moved int) {
	t.Helper()
	for item, err := range c.Query(t.Context(), "x", opts) {
		var record struct{ At T }
		if err := errors.Join(err, json.Unmarshal(item.Value, &record)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Patch(t.Context(), item.Key, map[string]T{"at": next(record.At)}, client.IfMatch(item.Version)); err != nil {
			t.Fatal(err)
		}
		moved++
		if moved > 2000 {
			t.Fatal("the loop does not end")
		}
	}
	return moved
}

func wantValues(t *testing.T, c *client.Client, prefix string, value func(i int) string) {
	t.Helper()
	i := 0
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: prefix}) {
		if string(item.Value) != value(i) || err != nil {
			t.Fatalf("%s is %s, %v; want %s", item.Key, item.Value, err, value(i))
		}
		i++
	}
}

func TestLoopOverAQueryRaisesEachPriceOnce(t *testing.T) {
	for _, limit := range []int{0, 900} {
		testnet.Run(t, fmt.Sprint("limit ", limit), func(t *testing.T) {
			_, c := nodeAndClient(t, client.Config{})
			mustImport(t, c, "a/", 900, func(i int) string { return fmt.Sprintf(`{"at":%d}`, 1000+2*i) })
			mustCreateIndex(t, c, api.Index{Name: "x", Prefix: "a/", Fields: []api.IndexField{{Field: "/at", Type: "number"}}})
			raise := func(price int) int { return price * 11 / 10 }
			if n := moveForward(t, c, client.QueryOptions{Limit: limit}, raise); n != 900 {
				t.Errorf("%d prices were raised", n)
			}
			wantValues(t, c, "a/", func(i int) string { return fmt.Sprintf(`{"at":%d}`, raise(1000+2*i)) })
		})
	}
}

func TestLoopOverAQueryPostponesEachReminderOnce(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		reminder := func(day, i int) string {
			return fmt.Sprintf(`{"at":%q}`, time.Date(2027, 3, day, 0, i, 0, 0, time.UTC).Format(time.RFC3339))
		}
		mustImport(t, c, "r/", 600, func(i int) string { return reminder(1, i) })
		mustCreateIndex(t, c, api.Index{Name: "x", Prefix: "r/", Fields: []api.IndexField{{Field: "/at", Type: "time"}}})
		if n := moveForward(t, c, client.QueryOptions{}, func(due time.Time) time.Time { return due.AddDate(0, 0, 7) }); n != 600 {
			t.Errorf("%d reminders were postponed", n)
		}
		wantValues(t, c, "r/", func(i int) string { return reminder(8, i) })
	})
}

func TestQueryEndsAtItsLimitOfKeys(t *testing.T) {
	tier.Long(t)
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			var q api.IndexQuery
			_ = json.NewDecoder(r.Body).Decode(&q)
			var first int
			_, _ = fmt.Sscan(q.Cursor, &first)
			page := []byte(`{"items":[`)
			for i := range 100_000 {
				page = fmt.Appendf(page, `{"key":"%d"},`, first+i)
			}
			_, _ = fmt.Fprintf(w, `%s],"next_cursor":"%d"}`, page[:len(page)-1], first+100_000)
			return true
		})
		n, err := 0, error(nil)
		for _, err = range c.Query(t.Context(), "x", client.QueryOptions{}) {
			if err == nil {
				n++
			}
		}
		if n != 5_000_000 || !errors.Is(err, client.ErrTooLarge) || !strings.Contains(err.Error(), "use QueryPage") {
			t.Errorf("%d keys, %v", n, err)
		}
	})
}
