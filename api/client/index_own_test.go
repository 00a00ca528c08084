package client_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// suffixOfApp ends the stored names of the indexes of a client with the prefix "app/". All clients and releases must agree on it.
const suffixOfApp = ".b18da5d8d86f"

// indexesOf returns the name and the prefix of each index.
func indexesOf(t *testing.T, c *client.Client) (names []string) {
	t.Helper()
	all, err := c.Indexes(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range all {
		if x.AllKeys != (x.Prefix == "") {
			t.Errorf("%+v", x)
		}
		names = append(names, x.Name+" "+x.Prefix)
	}
	return names
}

func TestClientsWithPrefixesHaveTheirOwnIndexes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, all := nodeWithOrders(t, client.Config{})
		app, other := all.WithPrefix("ap").WithPrefix("p/"), all.WithPrefix("\xff/")
		for key, c := range map[string]*client.Client{"a": app, "o": other} {
			mustPut(t, c, "orders/"+key+"1", `{"seller":"a","total":1}`)
			mustPut(t, c, "orders/"+key+"2", `{"seller":"a","total":2}`)
			if _, err := keysOfQuery(c.Query(t.Context(), "by-seller", client.QueryOptions{})); !isInvalid(err, "create the index with this client") {
				t.Errorf("before the create: %v", err)
			}
			if _, err := c.Totals(t.Context(), client.TotalsOptions{Index: "by-seller"}); !isInvalid(err, "beyond the client's prefix") {
				t.Errorf("a total before the create: %v", err)
			}
			_, err := c.Totals(t.Context(), client.TotalsOptions{Index: "by-seller", Of: []string{"/total"}})
			if !isInvalid(err, "beyond the client's prefix") {
				t.Errorf("a total that meets a misfit of another client: %v", err)
			}
			mustCreateIndex(t, c, bySeller)
			if got, err := keysOfQuery(c.Query(t.Context(), "by-seller", client.QueryOptions{PageSize: 1})); got != key+"1 "+key+"2" || err != nil {
				t.Errorf("%q, %v", got, err)
			}
			if got := totalsText(t, c, client.TotalsOptions{Index: "by-seller", Of: []string{"/total"}}); got != "[{[] 2 [{2 3 1 2}]}]" {
				t.Error(got)
			}
		}
		mustCreateIndex(t, app, api.Index{Name: "by", AllKeys: true, Fields: bySeller.Fields})
		if got := indexesOf(t, app); !slices.Equal(got, []string{"by ", "by-seller orders/"}) {
			t.Errorf("its own indexes: %q", got)
		}
		if got := indexesOf(t, all); !slices.Contains(got, "by-seller"+suffixOfApp+" app/orders/") || !slices.Contains(got, "by"+suffixOfApp+" app/") {
			t.Errorf("all indexes: %q", got)
		}
		if err := errors.Join(app.DropIndex(t.Context(), "by-seller"), app.DropIndex(t.Context(), "due")); err != nil {
			t.Fatal(err)
		}
		if own, others, whole := indexesOf(t, app), indexesOf(t, other), indexesOf(t, all); len(own) != 1 || len(others) != 1 || len(whole) != 5 {
			t.Errorf("after the drop: %q, %q, %q", own, others, whole)
		}
	})
}

func TestSharedIndexServesUntilTheClientHasItsOwn(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, all := nodeWithOrders(t, client.Config{})
		query := func(opts client.QueryOptions, want string, requests int) {
			t.Helper()
			node.Requests()
			got, err := keysOfQuery(all.WithPrefix("orders/").Query(t.Context(), "paid", opts))
			if sent := node.Requests(); got != want || err != nil || len(sent) != requests {
				t.Errorf("%q, %v, after %q; want %q after %d requests", got, err, sent, want, requests)
			}
		}
		query(client.QueryOptions{Start: false}, "2 1", 2)
		query(client.QueryOptions{Start: false}, "2 1", 1)
		_, cursor, err := all.QueryPage(t.Context(), "paid", client.QueryOptions{Start: false, Limit: 1})
		if err != nil {
			t.Fatal(err)
		}
		mustCreateIndex(t, all.WithPrefix("orders/"), api.Index{Name: "paid", AllKeys: true, Fields: bySeller.Fields})
		query(client.QueryOptions{Cursor: cursor}, "1", 2)
		query(client.QueryOptions{Equal: []any{"b"}}, "1", 1)
	})
}

func TestClientFindsTheOwnIndexThatAnotherProcessHasCreated(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, all := nodeWithOrders(t, client.Config{})
		orders := all.WithPrefix("orders/")
		if got, err := keysOfQuery(orders.Query(t.Context(), "paid", client.QueryOptions{Start: false})); got != "2 1" || err != nil {
			t.Fatalf("by the shared index: %q, %v", got, err)
		}
		other := newClient(t, client.Config{Nodes: []string{node.Addr()}, Direct: true})
		mustCreateIndex(t, other.WithPrefix("orders/"), api.Index{Name: "paid", AllKeys: true, Fields: bySeller.Fields})
		time.Sleep(time.Minute) // on synctest's clock
		if got, err := keysOfQuery(orders.Query(t.Context(), "paid", client.QueryOptions{Equal: []any{"b"}})); got != "1" || err != nil {
			t.Errorf("by the own index: %q, %v", got, err)
		}
	})
}

func TestLongNameLeavesNoRoomForAnOwnIndex(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, all := nodeAndClient(t, client.Config{})
		app, long := all.WithPrefix("ord"), strings.Repeat("x", 52)
		mustCreateIndex(t, app, api.Index{Name: long[1:], AllKeys: true, Fields: bySeller.Fields})
		mustCreateIndex(t, all, api.Index{Name: long, Prefix: "orders/", Fields: bySeller.Fields})
		for call, err := range callsOfIndexes(t.Context(), app, long) {
			if call == "QueryPage" && err != nil || call != "QueryPage" && !isInvalid(err, "at most 51 characters") {
				t.Errorf("%s: %v", call, err)
			}
		}
	})
}
