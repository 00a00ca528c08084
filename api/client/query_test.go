package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"math/big"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// keysOfQuery returns the keys of a query without "orders/", separated by spaces.
func keysOfQuery(items iter.Seq2[client.Item, error]) (string, error) {
	var keys []string
	for item, err := range items {
		if err != nil {
			return "", err
		}
		keys = append(keys, strings.TrimPrefix(item.Key, "orders/"))
	}
	return strings.Join(keys, " "), nil
}

// nodeWithOrders returns a node with the indexes by-seller, due and paid, of which the first is older than the orders.
func nodeWithOrders(t *testing.T, cfg client.Config) (*clienttest.Node, *client.Client) {
	t.Helper()
	node, c := nodeAndClient(t, cfg)
	mustCreateIndex(t, c, bySeller)
	for i, value := range []string{
		`{"seller":"b","total":10,"paid":true,"due":"2027-01-01T12:00:00+02:00"}`,
		`{"seller":"a","total":0,"paid":false,"due":"2027-01-01T11:00:00Z"}`,
		`{"seller":"a","total":-1.5}`,
		`{"seller":"a","total":9007199254740993}`,
		`{"seller":"a"}`,
		`{"seller":"","total":"7"}`,
		`{"seller":null}`,
	} {
		mustPut(t, c, fmt.Sprint("orders/", i+1), value)
	}
	mustPut(t, c, "other", `{"seller":"a"}`)
	mustCreateIndex(t, c, api.Index{Name: "due", Prefix: "orders/", Fields: []api.IndexField{{Field: "/due", Type: "time"}}})
	mustCreateIndex(t, c, api.Index{Name: "paid", Prefix: "orders/", Fields: []api.IndexField{{Field: "/paid", Type: "boolean"}}})
	node.Requests()
	return node, c
}

func TestQuerySelects(t *testing.T) {
	type options = client.QueryOptions
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithOrders(t, client.Config{})
		a, eleven := []any{"a"}, time.Date(2027, 1, 1, 11, 0, 0, 0, time.UTC)
		for _, tc := range []struct {
			name, index string
			opts        options
			want        string
		}{
			{"all", "by-seller", options{}, "7 6 5 3 2 4 1"},
			{"reverse", "by-seller", options{Reverse: true}, "1 4 2 3 5 6 7"},
			{"limit", "by-seller", options{Limit: 3}, "7 6 5"},
			{"equal", "by-seller", options{Equal: a}, "5 3 2 4"},
			{"a pointer", "by-seller", options{Equal: []any{new("b")}}, "1"},
			{"null", "by-seller", options{Equal: []any{nil}}, "7"},
			{"an empty text", "by-seller", options{Equal: []any{""}}, "6"},
			{"from an empty text", "by-seller", options{Start: ""}, "6 5 3 2 4 1"},
			{"up to an empty text", "by-seller", options{End: ""}, ""},
			{"from zero", "by-seller", options{Equal: a, Start: 0}, "2 4"},
			{"up to zero", "by-seller", options{Equal: a, End: 0}, "3"},
			{"a large integer", "by-seller", options{Equal: []any{"a", int64(1<<53 + 1)}}, "4"},
			{"its neighbor", "by-seller", options{Equal: []any{"a", big.NewInt(1 << 53)}}, ""},
			{"a decimal", "by-seller", options{Equal: []any{"a", json.Number("-1.50")}}, "3"},
			{"JSON text", "by-seller", options{Equal: []any{json.RawMessage(`"\u0062"`)}}, "1"},
			{"a TextMarshaler", "by-seller", options{Equal: []any{netip.Addr{}}}, "6"},
			{"misfits", "by-seller", options{Misfits: true}, "6"},
			{"from false", "paid", options{Start: false}, "2 1"},
			{"up to false", "paid", options{End: false}, ""},
			{"up to a time", "due", options{End: eleven}, "1"},
			{"from the zero time", "due", options{Start: time.Time{}}, "1 2"},
		} {
			for _, size := range []int{0, 1, 2} {
				tc.opts.PageSize = size
				if got, err := keysOfQuery(c.Query(t.Context(), tc.index, tc.opts)); got != tc.want || err != nil {
					t.Errorf("%s in pages of %d: %q, %v; want %q", tc.name, size, got, err, tc.want)
				}
			}
		}
	})
}

func TestQueryPageContinuesAtItsCursor(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithOrders(t, client.Config{})
		opts := client.QueryOptions{Equal: []any{"a"}, Limit: 3, KeysOnly: true}
		first, cursor, err := c.QueryPage(t.Context(), "by-seller", opts)
		if err != nil || len(first) != 3 || first[0].Value != nil || first[0].Version == 0 || cursor == "" {
			t.Fatalf("%+v, %q, %v", first, cursor, err)
		}
		opts.Cursor = cursor
		rest, next, err := c.QueryPage(t.Context(), "by-seller", opts)
		if err != nil || len(rest) != 1 || rest[0].Key != "orders/4" || next != "" {
			t.Errorf("%+v, %q, %v", rest, next, err)
		}
		if got, err := keysOfQuery(c.Query(t.Context(), "by-seller", client.QueryOptions{Cursor: cursor})); got != "4" || err != nil {
			t.Errorf("the cursor alone: %q, %v", got, err)
		}
		opts.Equal = []any{"b"}
		if _, _, err := c.QueryPage(t.Context(), "by-seller", opts); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("the cursor of another seller: %v", err)
		}
	})
}

func TestQueryRefusesWhatJSONWouldChange(t *testing.T) {
	type name string
	type digest []byte
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeWithOrders(t, client.Config{})
		refuse := func(where string, opts client.QueryOptions) {
			t.Helper()
			_, _, err := c.QueryPage(t.Context(), "by-seller", opts)
			if !errors.Is(err, client.ErrInvalid) || !strings.HasPrefix(err.Error(), "query: "+where) {
				t.Errorf("%s of %#v: %v", where, opts, err)
			}
		}
		for _, v := range []any{
			[]byte("a"), digest("a"), &[]byte{1}, "\xff", name("\xff"), new("\xff"), math.NaN(), math.Inf(1), json.Number(""), json.Number("x"),
			(*string)(nil), (*time.Time)(nil), json.RawMessage(nil), json.RawMessage("{"), map[string]int(nil), make(chan int),
		} {
			refuse("Equal[1]", client.QueryOptions{Equal: []any{"a", v}})
			refuse("Start", client.QueryOptions{Start: v})
			refuse("End", client.QueryOptions{End: v})
		}
		refuse("Limit", client.QueryOptions{Limit: -1})
		refuse("PageSize", client.QueryOptions{PageSize: 1001})
		refuse("Timeout", client.QueryOptions{Timeout: -1})
		if sent := node.Requests(); len(sent) > 0 {
			t.Errorf("sent %q", sent)
		}
	})
}

func TestQueryGoesOnAfterShortAndEmptyPages(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		pages := map[string]string{
			`{"limit":3}`:              `{"items":[],"next_cursor":"a"}`,
			`{"limit":3,"cursor":"a"}`: `{"items":[{"key":"1","version":1}],"next_cursor":"b"}`,
			`{"limit":2,"cursor":"b"}`: `{"items":[],"next_cursor":"c"}`,
			`{"limit":2,"cursor":"c"}`: `{"items":[{"key":"2","version":1},{"key":"3","version":1}],"next_cursor":"d"}`,
		}
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			body, _ := io.ReadAll(r.Body)
			_, _ = io.WriteString(w, pages[string(body)])
			return true
		})
		query := c.Query(t.Context(), "x", client.QueryOptions{Limit: 3})
		for range 2 { // an iterator begins anew
			if got, err := keysOfQuery(query); got != "1 2 3" || err != nil {
				t.Errorf("%q, %v", got, err)
			}
		}
	})
}

func TestQueryWaitsForABuildUntilItsTimeout(t *testing.T) {
	for name, tc := range map[string]struct {
		build, deadline, timeout time.Duration
		failsAfter               time.Duration // 0 if it succeeds
	}{
		"within the default":  {build: 50 * time.Second},
		"beyond the default":  {build: time.Hour, failsAfter: time.Minute},
		"within the deadline": {build: 2 * time.Minute, deadline: time.Hour},
		"beyond the deadline": {build: time.Hour, deadline: 20 * time.Second, timeout: time.Minute, failsAfter: 20 * time.Second},
		"within the timeout":  {build: 2 * time.Minute, timeout: time.Hour},
		"beyond the timeout":  {build: time.Hour, deadline: time.Minute, timeout: 20 * time.Second, failsAfter: 20 * time.Second},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node, c := nodeWithOrders(t, client.Config{OnOutage: func(err error) { t.Errorf("a build counts as an outage: %v", err) }})
			ctx, began := t.Context(), time.Now()
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if time.Since(began) >= tc.build {
					return false
				}
				clienttest.WriteProblem(w, r, api.ErrIndexBuilding)
				return true
			})
			if tc.deadline > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, tc.deadline)
				defer cancel()
			}
			_, _, err := c.QueryPage(ctx, "due", client.QueryOptions{Timeout: tc.timeout})
			took := time.Since(began)
			if tc.failsAfter == 0 && err != nil {
				t.Errorf("after %v: %v", took, err)
			}
			if tc.failsAfter > 0 && (!errors.Is(err, client.ErrIndexBuilding) || took > tc.failsAfter || took < tc.failsAfter*2/3) {
				t.Errorf("after %v: %v", took, err)
			}
		})
	}
}

func TestQueryIsRetriedLikeARead(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeWithOrders(t, client.Config{MaxAttempts: 3})
		var attempts atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if attempts.Add(1) == 1 {
				panic(http.ErrAbortHandler)
			}
			w.WriteHeader(http.StatusBadGateway)
			return true
		})
		_, _, err := c.QueryPage(t.Context(), "due", client.QueryOptions{})
		if failed, ok := errors.AsType[*client.Error](err); !ok || failed.Attempts != 3 || failed.Outcome != "" {
			t.Errorf("%#v", err)
		}
	})
}

// A node that waits for a transaction answers only at its timeout. The client must still be listening then.
func TestQueryHearsWhatItsNodeWaitedFor(t *testing.T) {
	for _, timeout := range []time.Duration{0, time.Second, 30 * time.Second} {
		testnet.Run(t, timeout.String(), func(t *testing.T) {
			node, c := nodeAndClient(t, client.Config{})
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				ms, _ := strconv.Atoi(r.Header.Get(api.HeaderTimeoutMs))
				if ms == 0 {
					ms = 10_000
				}
				select {
				case <-time.After(time.Duration(ms) * time.Millisecond):
				case <-r.Context().Done():
				}
				clienttest.WriteProblem(w, r, fmt.Errorf("%w: the transaction 17", api.ErrOverloaded))
				return true
			})
			_, _, err := c.QueryPage(t.Context(), "x", client.QueryOptions{Timeout: timeout})
			if err == nil || !strings.Contains(err.Error(), "the transaction 17") {
				t.Error(err)
			}
		})
	}
}

func TestClientWithAPrefixQueriesOnlyWithinIt(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithOrders(t, client.Config{})
		mustPut(t, c, "orders/", `{"seller":"b"}`) // it has no name below orders/
		mustPut(t, c, "\xff\xfe1", `{"seller":"b"}`)
		mustCreateIndex(t, c, api.Index{Name: "binary", Prefix: "\xff\xfe", Fields: bySeller.Fields})
		for _, tc := range []struct{ prefix, index, want string }{
			{"orders/", "by-seller", "1"},
			{"ord", "by-seller", "ers/ ers/1"},
			{"\xff", "binary", "\xfe1"},
			{"orders/1", "by-seller", ""},
			{"other/", "by-seller", ""},
			{"\xfe", "binary", ""},
		} {
			got, err := keysOfQuery(c.WithPrefix(tc.prefix).Query(t.Context(), tc.index, client.QueryOptions{Equal: []any{"b"}, PageSize: 1}))
			if got != tc.want || errors.Is(err, client.ErrInvalid) != (tc.want == "") {
				t.Errorf("%s with the prefix %q: %q, %v; want %q", tc.index, tc.prefix, got, err, tc.want)
			}
		}
	})
}

func TestIndexOfTheTestClusterFollowsAllWrites(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		c := newClient(t, client.Config{Nodes: cluster.Addrs()})
		mustCreateIndex(t, c, bySeller)
		txn := client.NewTxn()
		for _, key := range []string{"orders/1", "orders/2", "orders/3"} {
			txn.Put(key, []byte(`{"seller":"a"}`))
		}
		_, txnErr := c.Transact(t.Context(), txn.Put("orders/4", []byte(`{"seller":"a"}`), client.TTL(time.Hour)))
		_, patchErr := c.Patch(t.Context(), "orders/1", map[string]string{"seller": "b"})
		if err := errors.Join(txnErr, patchErr, c.Delete(t.Context(), "orders/2")); err != nil {
			t.Fatal(err)
		}
		for _, want := range []string{"3 4 1", "3 1"} {
			if got, err := keysOfQuery(c.Query(t.Context(), bySeller.Name, client.QueryOptions{})); got != want || err != nil {
				t.Errorf("%q, %v; want %q", got, err, want)
			}
			cluster.Advance(time.Hour)
		}
	})
}

// The caller has given no cursor, so the error must not blame one.
func TestQueryOfAnIndexThatIsDroppedMeanwhile(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustPut(t, c, "orders/1", `{}`)
		mustPut(t, c, "orders/2", `{}`)
		mustCreateIndex(t, c, bySeller)
		var last error
		for _, last = range c.Query(t.Context(), bySeller.Name, client.QueryOptions{PageSize: 1}) {
			if err := c.DropIndex(t.Context(), bySeller.Name); err != nil {
				t.Fatal(err)
			}
		}
		if !errors.Is(last, client.ErrIndexNotFound) {
			t.Error(last)
		}
	})
}

func TestTimeNeedsAFieldOfThatType(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeWithOrders(t, client.Config{})
		mustCreateIndex(t, c, api.Index{Name: "both", Prefix: "orders/", Fields: []api.IndexField{{Field: "/seller"}, {Field: "/due", Type: "time"}}})
		ten := time.Date(2027, 1, 1, 11, 0, 0, 0, time.FixedZone("", 3600))
		for _, tc := range []struct {
			opts          client.QueryOptions
			want, refusal string
		}{
			{opts: client.QueryOptions{Equal: []any{"b", ten}}, want: "1"},
			{opts: client.QueryOptions{Equal: []any{"b"}, Start: &ten, End: ten.Add(1)}, want: "1"},
			{opts: client.QueryOptions{Equal: []any{"b"}, Start: ten.Add(1)}},
			{opts: client.QueryOptions{Equal: []any{ten}}, refusal: "Equal[0] is a time.Time, so field 1 "},
			{opts: client.QueryOptions{Start: ten}, refusal: "Start is a time.Time, so field 1 "},
			{opts: client.QueryOptions{End: &ten}, refusal: "End is a time.Time, so field 1 "},
			{opts: client.QueryOptions{Equal: []any{"b"}, Start: ten.Add(1), End: ten}, refusal: "/start is invalid"},
		} {
			got, err := keysOfQuery(c.Query(t.Context(), "both", tc.opts))
			_, totalsErr := c.Totals(t.Context(), client.TotalsOptions{Index: "both", Equal: tc.opts.Equal, Start: tc.opts.Start, End: tc.opts.End})
			for _, err := range []error{err, totalsErr} {
				if got != tc.want || tc.refusal == "" && err != nil || tc.refusal != "" && !isInvalid(err, tc.refusal) {
					t.Errorf("%+v: %q, %v", tc.opts, got, err)
				}
			}
		}
	})
}

func isInvalid(err error, text string) bool {
	return errors.Is(err, client.ErrInvalid) && strings.Contains(err.Error(), text)
}
