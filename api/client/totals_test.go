package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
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

// totalsText returns the groups of a total as fmt prints them.
func totalsText(t *testing.T, c *client.Client, opts client.TotalsOptions) string {
	t.Helper()
	totals, err := c.Totals(t.Context(), opts)
	if err != nil {
		t.Errorf("%+v: %v", opts, err)
	}
	return fmt.Sprint(totals.Groups)
}

func TestTotalsHaveValuesOfTheirTypes(t *testing.T) {
	type number = json.Number
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustPut(t, c, "1", `{"s":"é\"","b":true,"n":1e2,"d":"0.10","t":"2028-02-29T12:00:00.5+02:00"}`)
		mustPut(t, c, "2", `{"s":"é\"","b":true,"n":100,"d":9007199254740993,"t":"9999-12-31T23:00:00-05:00"}`)
		mustPut(t, c, "3", `{}`)
		got, err := c.Totals(t.Context(), client.TotalsOptions{GroupBy: []string{"/s", "/b:boolean", "/n:number"}, Of: []string{"/d:decimal", "/t:time"}})
		want := client.Totals{Scanned: 3, Groups: []client.TotalsGroup{
			{By: []any{nil, nil, nil}, Count: 1, Of: []client.FieldTotal{{}, {}}},
			{By: []any{`é"`, true, number("100")}, Count: 2, Of: []client.FieldTotal{
				{Count: 2, Sum: "9007199254740993.1", Min: number("0.1"), Max: number("9007199254740993")},
				{Count: 2, Min: time.Date(2028, 2, 29, 10, 0, 0, 5e8, time.UTC), Max: time.Date(10000, 1, 1, 4, 0, 0, 0, time.UTC)},
			}},
		}}
		if !reflect.DeepEqual(got, want) || err != nil {
			t.Errorf("%#v, %v", got, err)
		}
	})
}

func TestTotalsSelect(t *testing.T) {
	type options = client.TotalsOptions
	testnet.Virtual(t, func(t *testing.T) {
		_, all := nodeWithOrders(t, client.Config{})
		mustPut(t, all, "orders/", `{}`) // it has no name below orders/
		orders := all.WithPrefix("orders/")
		for _, tc := range []struct {
			c    *client.Client
			opts options
			want int
		}{
			{all, options{}, 9},
			{all, options{Prefix: "none"}, 0},
			{all, options{Prefix: "orders/", Start: "orders/2", End: "orders/5"}, 3},
			{all, options{Start: "", End: "ot\xff"}, 9},
			{all, options{Index: "by-seller", Equal: []any{"a"}, Start: 0}, 2},
			{orders, options{}, 7},
			{orders, options{End: "3"}, 2},
			{orders, options{Start: "3"}, 5},
			{orders, options{Index: "due", Start: time.Time{}}, 2},
		} {
			if got, want := totalsText(t, tc.c, tc.opts), fmt.Sprintf("[{[] %d []}]", tc.want); got != want {
				t.Errorf("%+v: %s, want %s", tc.opts, got, want)
			}
		}
	})
}

func TestBadTotalsAreNotSent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		for want, opts := range map[string]client.TotalsOptions{
			"Equal needs an Index":       {Equal: []any{"a"}},
			"Start is a time.Time, but":  {Start: time.Now()},
			"End is a json.Number, but":  {End: json.Number("7")},
			"Prefix cannot be combined":  {Prefix: "a/", Index: "x"},
			"the index name":             {Index: "a/b"},
			"Equal[0] consists of bytes": {Index: "x", Equal: []any{[]byte("a")}},
			`unknown type "money"`:       {Of: []string{"/price:money"}},
			"GroupBy[1] is not UTF-8":    {GroupBy: []string{"/a", "/\xff"}},
			"Timeout is negative":        {Timeout: -1},
		} {
			if _, err := c.Totals(t.Context(), opts); !isInvalid(err, want) {
				t.Errorf("want %q: %v", want, err)
			}
		}
		if sent := node.Requests(); len(sent) > 0 {
			t.Errorf("sent %q", sent)
		}
	})
}

// computeFor makes a node take so long for a total, or give up at its timeout. It returns the number of totals so far.
func computeFor(node *clienttest.Node, work time.Duration) *atomic.Int32 {
	totals := new(atomic.Int32)
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathTotals {
			return false
		}
		totals.Add(1)
		peekBody(r)
		ms, _ := strconv.Atoi(r.Header.Get(api.HeaderTimeoutMs))
		timeout := min(time.Duration(ms)*time.Millisecond, api.MaxTimeout)
		time.Sleep(min(work, timeout))
		if work > timeout {
			clienttest.WriteProblem(w, r, fmt.Errorf("%w: 17 records scanned", api.ErrUnavailable))
		}
		return work > timeout
	})
	return totals
}

// within returns a context with a deadline, or with none for 0.
func within(t *testing.T, limit time.Duration) context.Context {
	t.Helper()
	if limit == 0 {
		return t.Context()
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func TestLongTotalIsSentOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		work, deadline, timeout time.Duration
		succeeds                bool
	}{
		"within the default":      {work: 55 * time.Second, succeeds: true},
		"within the node's limit": {work: 59 * time.Second, deadline: time.Hour, succeeds: true},
		"beyond the default":      {work: time.Hour},
		"beyond the node's limit": {work: time.Hour, deadline: time.Hour},
		"beyond the deadline":     {work: time.Hour, deadline: 20 * time.Second},
		"beyond the timeout":      {work: 30 * time.Second, timeout: 20 * time.Second},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			cluster := newCluster(t, 2)
			c := newClient(t, client.Config{Nodes: cluster.Addrs(), OnOutage: func(err error) { t.Errorf("an outage: %v", err) }})
			first, second := computeFor(cluster.Nodes[0], tc.work), computeFor(cluster.Nodes[1], tc.work)
			for range 2 { // one failure alone is never an outage
				_, err := c.Totals(within(t, tc.deadline), client.TotalsOptions{Timeout: tc.timeout})
				outlasted := errors.Is(err, context.DeadlineExceeded) && strings.Contains(err.Error(), "17 records scanned")
				if tc.succeeds && err != nil || !tc.succeeds && !outlasted {
					t.Error(err)
				}
			}
			if n := first.Load() + second.Load(); n != 2 {
				t.Errorf("two totals were sent %d times", n)
			}
		})
	}
}

func TestTotalIsRetriedAfterEarlyRefusals(t *testing.T) {
	for refusal, times := range map[error]int32{api.ErrIndexBuilding: 30, api.ErrUnavailable: 2} {
		testnet.Run(t, refusal.Error(), func(t *testing.T) {
			node, c := nodeWithOrders(t, client.Config{MaxAttempts: 3})
			var refused atomic.Int32
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path != api.PathTotals || refused.Add(1) > times {
					return false
				}
				clienttest.WriteProblem(w, r, refusal)
				return true
			})
			if got := totalsText(t, c, client.TotalsOptions{Index: "paid", Equal: []any{true}}); got != "[{[] 1 []}]" {
				t.Error(got)
			}
		})
	}
}

func TestCountListsOnlyIfItMust(t *testing.T) {
	refuse := func(answer func(w http.ResponseWriter, r *http.Request)) func(*clienttest.Node) {
		return func(node *clienttest.Node) {
			node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				if r.URL.Path == api.PathTotals {
					answer(w, r)
				}
				return r.URL.Path == api.PathTotals
			})
		}
	}
	problem := func(err error) func(*clienttest.Node) {
		return refuse(func(w http.ResponseWriter, r *http.Request) { clienttest.WriteProblem(w, r, err) })
	}
	slow := func(node *clienttest.Node) { computeFor(node, time.Hour) }
	for name, tc := range map[string]struct {
		prepare  func(*clienttest.Node)
		deadline time.Duration
		lists    bool
		err      error
	}{
		"a total":                     {prepare: func(*clienttest.Node) {}},
		"an upgrade":                  {prepare: problem(api.ErrUpgradePending), lists: true},
		"an unknown route":            {prepare: problem(api.ErrNoRoute), lists: true},
		"an unknown method":           {prepare: problem(api.ErrMethod), lists: true},
		"a forbidden route":           {prepare: problem(api.ErrForbidden), lists: true},
		"a proxy":                     {prepare: refuse(http.NotFound), lists: true},
		"a slow total":                {prepare: slow, lists: true},
		"a slow total, and much time": {prepare: slow, deadline: time.Hour, lists: true},
		"a slow total, and no time":   {prepare: slow, deadline: 30 * time.Second, err: context.DeadlineExceeded},
		"an outage":                   {prepare: problem(api.ErrUnavailable), err: client.ErrUnavailable},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node, all := nodeWithOrders(t, client.Config{})
			mustPut(t, all, "orders/", `{}`) // it has no name below orders/
			tc.prepare(node)
			node.Requests()
			n, err := all.WithPrefix("orders/").Count(within(t, tc.deadline), "")
			sent := strings.Join(node.Requests(), ", ")
			if !errors.Is(err, tc.err) || err == nil && n != 7 || strings.Contains(sent, api.PathKV) != tc.lists {
				t.Errorf("%d, %v, after %s", n, err, sent)
			}
		})
	}
}
