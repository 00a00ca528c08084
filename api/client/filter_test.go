package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/big"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func where(filters ...client.Filter) []client.Filter { return filters }

func TestFilterSelectsTheSameRecordsInAllCalls(t *testing.T) {
	type seller string
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithOrders(t, client.Config{OnMisfits: func(api.Misfits) {}})
		for name, tc := range map[string]struct {
			where []client.Filter
			want  string
		}{
			"texts":          {where(client.In("/seller", "b", seller(""))), "1 6"},
			"null":           {where(client.In("/seller", nil, new("b"))), "1 7"},
			"numbers":        {where(client.In("/total", 10.0, json.Number("-1.50"), big.NewInt(1<<53+1))), "1 3 4"},
			"a boolean":      {where(client.In("/paid", false)), "2"},
			"from zero":      {where(client.Between("/total", 0, nil)), "1 2 4"},
			"decimals":       {where(client.Between("/total:decimal", "0.5", 11)), "1 6"},
			"a time":         {where(client.Between("/due", nil, time.Date(2027, 1, 1, 11, 0, 0, 0, time.UTC))), "1"},
			"JSON text":      {where(client.In("/due:time", json.RawMessage(`"2027-01-01T10:00:00Z"`))), "1"},
			"an encoder":     {where(client.In("/seller:text", netip.Addr{})), "6"},
			"two conditions": {where(client.Exists("/seller"), client.Absent("/total")), "5 7"},
		} {
			for _, size := range []int{0, 1} {
				list := client.ListOptions{Prefix: "orders/", Where: tc.where, PageSize: size}
				if got, err := keysOfQuery(c.List(t.Context(), list)); got != tc.want || err != nil {
					t.Errorf("%s, listed in pages of %d: %q, %v; want %q", name, size, got, err, tc.want)
				}
				got, err := keysOfQuery(c.Query(t.Context(), "paid", client.QueryOptions{Where: tc.where, PageSize: size}))
				if sorted := slices.Sorted(strings.FieldsSeq(got)); strings.Join(sorted, " ") != tc.want || err != nil {
					t.Errorf("%s, queried in pages of %d: %q, %v; want %q", name, size, got, err, tc.want)
				}
			}
			got := totalsText(t, c, client.TotalsOptions{Prefix: "orders/", Where: tc.where, OnMisfits: api.MisfitsReport})
			if want := fmt.Sprintf("[{[] %d []}]", len(strings.Fields(tc.want))); got != want {
				t.Errorf("%s, counted: %s, want %s", name, got, want)
			}
		}
		opts := client.ListOptions{End: "4", Where: where(client.In("/seller", "a")), Reverse: true, KeysOnly: true, PageSize: 1}
		if got := keysOf(t, c.WithPrefix("orders/"), opts); got != "3 2" {
			t.Errorf("in reverse, with a prefix: %q", got)
		}
	})
}

func TestBadFiltersAreNotSent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		for want, f := range map[string]client.Filter{
			`no test for the field ""`:                 {},
			`no test for the field "/a"`:               client.In("/a"),
			`no test for the field "/b"`:               client.Between("/b", nil, nil),
			`unknown type "tiem"`:                      client.Exists("/due:tiem"),
			"Where[0] is not UTF-8":                    client.Absent("/\xff"),
			"number, but another has the type text":    client.In("/a", "7", nil, 7),
			"time, but another has the type text":      client.Between("/a", "2027", time.Now()),
			"time.Time, but the field has the type te": client.In("/a:text", time.Now()),
			"/a in Where[0] is an array":               client.In("/a", []string{"x"}),
			"is a *big.Float, which does not say":      client.Between("/a", big.NewFloat(1.5), nil),
			"is a nil *time.Time":                      client.Between("/a", (*time.Time)(nil), time.Now()),
		} {
			_, listErr := keysOfQuery(c.List(t.Context(), client.ListOptions{Where: where(f)}))
			_, queryErr := keysOfQuery(c.Query(t.Context(), "x", client.QueryOptions{Where: where(f)}))
			_, totalsErr := c.Totals(t.Context(), client.TotalsOptions{Where: where(f)})
			if !isInvalid(listErr, want) || !isInvalid(queryErr, want) || !isInvalid(totalsErr, want) {
				t.Errorf("want %q: %v; %v; %v", want, listErr, queryErr, totalsErr)
			}
		}
		for want, opts := range map[string]client.ListOptions{
			"Delimiter": {Delimiter: "/", Where: where(client.Exists("/a"))},
			"PageSize":  {PageSize: 1001, Where: where(client.Exists("/a"))},
			"OnMisfits": {OnMisfits: "ignore"},
		} {
			if _, err := keysOfQuery(c.List(t.Context(), opts)); !isInvalid(err, want) {
				t.Errorf("%s: %v", want, err)
			}
		}
		if sent := node.Requests(); len(sent) > 0 {
			t.Errorf("sent %q", sent)
		}
	})
}

// withMisfits returns a client with a prefix and the index x. It has 2,400 records, of which 0100, 1100 and 2100 are misfits. reported
// returns the reports since its last call.
func withMisfits(t *testing.T) (c *client.Client, reported func() string) {
	t.Helper()
	var reports []api.Misfits
	_, all := nodeAndClient(t, client.Config{OnMisfits: func(m api.Misfits) { reports = append(reports, m) }})
	mustPut(t, all, "app/", "no JSON, and no key of the client")
	c = all.WithPrefix("app/")
	mustImport(t, c, "r/", 2400, func(i int) string {
		if i%1000 == 100 {
			return `{"n":"seven"}`
		}
		return fmt.Sprintf(`{"n":%d}`, i)
	})
	mustCreateIndex(t, c, api.Index{Name: "x", Prefix: "r/", Fields: []api.IndexField{{Field: "/n", Type: "number"}}})
	return c, func() string {
		var counts []string
		for _, m := range reports {
			if !slices.Contains([]string{"r/0100", "r/1100", "r/2100"}, m.Key) {
				t.Errorf("the report names %q", m.Key)
			}
			counts = append(counts, fmt.Sprint(m.Count))
		}
		reports = nil
		return strings.Join(counts, " ")
	}
}

// take leaves a loop after most items, and returns how many it has got.
func take(items iter.Seq2[client.Item, error], most int) (n int, _ error) {
	for _, err := range items {
		if err != nil {
			return n, err
		}
		n++
		if n == most {
			break
		}
	}
	return n, nil
}

func TestIteratorReportsItsMisfitsOnce(t *testing.T) {
	type list = client.ListOptions
	testnet.Virtual(t, func(t *testing.T) {
		c, reported := withMisfits(t)
		ctx, numbers := t.Context(), where(client.Between("/n", 0, nil))
		for name, tc := range map[string]struct {
			items          iter.Seq2[client.Item, error]
			leaveAt, count int
			want           string
		}{
			"a listing":                   {c.List(ctx, list{Where: numbers}), 0, 2397, "3"},
			"a listing without a filter":  {c.List(ctx, list{}), 0, 2400, ""},
			"a listing that is left":      {c.List(ctx, list{Where: numbers}), 200, 200, "1"},
			"a short snapshot":            {c.List(ctx, list{Where: numbers, Snapshot: true, End: "r/0200"}), 0, 199, "1"},
			"a stream":                    {c.List(ctx, list{Where: numbers, Snapshot: true}), 0, 2397, "3"},
			"a stream that is left":       {c.List(ctx, list{Where: numbers, Snapshot: true}), 1500, 1500, "2"},
			"a reverse stream with limit": {c.List(ctx, list{Where: numbers, Snapshot: true, Reverse: true, Limit: 1500}), 0, 1500, "2"},
			"a query":                     {c.Query(ctx, "x", client.QueryOptions{Start: 0}), 0, 2397, "3"},
			"a query that is left":        {c.Query(ctx, "x", client.QueryOptions{Start: 0}), 1, 1, "3"},
			"a query for null":            {c.Query(ctx, "x", client.QueryOptions{Equal: []any{nil}}), 0, 0, "3"},
			"a query for the misfits":     {c.Query(ctx, "x", client.QueryOptions{Misfits: true, PageSize: 1}), 0, 3, ""},
		} {
			n, err := take(tc.items, tc.leaveAt)
			if got := reported(); n != tc.count || err != nil || got != tc.want {
				t.Errorf("%s: %d items, %v, the reports %q; want %d and %q", name, n, err, got, tc.count, tc.want)
			}
		}
		_, _, err := c.QueryPage(ctx, "x", client.QueryOptions{Start: 0})
		if got := reported(); got != "3" || err != nil {
			t.Errorf("a page: %q, %v", got, err)
		}
		totals, err := c.Totals(ctx, client.TotalsOptions{Where: numbers, OnMisfits: api.MisfitsReport})
		if got := reported(); got != "3" || err != nil || totals.Misfits.Count != 3 || totals.Scanned != 2400 || totals.Groups[0].Count != 2397 {
			t.Errorf("a total: %+v, %q, %v", totals, got, err)
		}
	})
}

func TestMisfitsFailACall(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c, reported := withMisfits(t)
		errs := map[string]error{}
		list := client.ListOptions{Start: "r/0101", End: "r/2000", Where: where(client.Between("/n", 0, nil)), OnMisfits: api.MisfitsFail}
		_, errs["a later page"] = take(c.List(t.Context(), list), 0)
		list.Start, list.End, list.Snapshot = "", "", true
		mustPut(t, c, "r/0100", `{"n":100}`)
		mustPut(t, c, "r/2100", `{"n":2100}`)
		_, errs["a stream"] = take(c.List(t.Context(), list), 0)
		list.Limit = 1500
		_, errs["a stream with a limit"] = take(c.List(t.Context(), list), 0)
		_, errs["a query"] = take(c.Query(t.Context(), "x", client.QueryOptions{Start: 0, OnMisfits: api.MisfitsFail}), 0)
		_, errs["a total"] = c.Totals(t.Context(), client.TotalsOptions{Of: []string{"/n"}})
		for name, err := range errs {
			e, ok := errors.AsType[*client.MisfitsError](err)
			if !ok || e.Misfits != (api.Misfits{Count: 1, Key: "r/1100"}) || !errors.Is(err, client.ErrMisfits) || strings.Contains(err.Error(), "app/") {
				t.Errorf("%s: %v", name, err)
			}
		}
		if got := reported(); got != "" {
			t.Errorf("the reports %q", got)
		}
	})
}

func TestMisfitsAreLoggedOnceAMinute(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		var logged bytes.Buffer
		defer slog.SetDefault(slog.Default())
		slog.SetDefault(slog.New(slog.NewTextHandler(&logged, nil)))
		_, c := nodeWithOrders(t, client.Config{})
		for range 100 {
			keysOf(t, c, client.ListOptions{Prefix: "orders/", Where: where(client.In("/total", 10))})
			time.Sleep(time.Second)
		}
		if n := strings.Count(logged.String(), "count=1 key=orders/6"); n != 2 {
			t.Errorf("%d warnings in 100 s:\n%s", n, &logged)
		}
	})
}

func TestOldNodeServesAllButTotalsAndFilters(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeWithOrders(t, client.Config{})
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch body := string(peekBody(r)); {
			case r.URL.Path == api.PathList || r.URL.Path == api.PathTotals:
				clienttest.WriteProblem(w, r, api.ErrNoRoute)
			case strings.Contains(body, `"where"`):
				clienttest.WriteProblem(w, r, &api.InvalidError{Where: "/where", Detail: "is unknown"})
			case strings.Contains(body, `"on_misfits"`):
				clienttest.WriteProblem(w, r, &api.InvalidError{Where: "/on_misfits", Detail: "is unknown"})
			default:
				return false
			}
			return true
		})
		ctx, errs := t.Context(), map[string]error{}
		_, errs["a listing"] = take(c.List(ctx, client.ListOptions{Where: where(client.Exists("/paid"))}), 0)
		_, errs["a query"] = take(c.Query(ctx, "paid", client.QueryOptions{Where: where(client.Exists("/paid"))}), 0)
		_, errs["a strict query"] = take(c.Query(ctx, "paid", client.QueryOptions{OnMisfits: api.MisfitsFail}), 0)
		_, errs["a total"] = c.Totals(ctx, client.TotalsOptions{})
		for name, err := range errs {
			if !errors.Is(err, client.ErrUpgradePending) || !strings.Contains(err.Error(), "after 0.9.0") {
				t.Errorf("%s: %v", name, err)
			}
		}
		listed, listErr := take(c.List(ctx, client.ListOptions{Prefix: "orders/"}), 0)
		queried, queryErr := take(c.Query(ctx, "paid", client.QueryOptions{}), 0)
		if listed != 7 || queried != 7 || listErr != nil || queryErr != nil {
			t.Errorf("%d, %v; %d, %v", listed, listErr, queried, queryErr)
		}
	})
}
