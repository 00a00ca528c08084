package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"reflect"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

var bySeller = api.Index{Name: "by-seller", Prefix: "orders/", Fields: []api.IndexField{{Field: "/seller"}, {Field: "/total", Type: "number"}}}

// nodeAndClient returns a cluster of one node, and a client that has met it.
func nodeAndClient(t *testing.T, cfg client.Config) (*clienttest.Node, *client.Client) {
	t.Helper()
	node := newCluster(t, 1).Nodes[0]
	cfg.Nodes, cfg.Direct = []string{node.Addr()}, true
	c := newClient(t, cfg)
	if _, err := c.Cluster(t.Context()); err != nil {
		t.Fatal(err)
	}
	node.Requests()
	return node, c
}

func mustCreateIndex(t *testing.T, c *client.Client, x api.Index) {
	t.Helper()
	if err := c.CreateIndex(t.Context(), x); err != nil {
		t.Fatal(err)
	}
}

// listInstead makes a node answer GET /v1/indexes with the result of list, for as long as that is not nil.
func listInstead(node *clienttest.Node, list func() []api.IndexStatus) {
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathIndexes {
			return false
		}
		indexes := list()
		return indexes != nil && json.NewEncoder(w).Encode(api.IndexList{Indexes: indexes}) == nil
	})
}

// building returns bySeller as a node lists it during its build.
func building(percent int) []api.IndexStatus {
	stored := bySeller
	stored.Fields = []api.IndexField{{Field: "/seller", Type: "text"}, {Field: "/total", Type: "number"}}
	return []api.IndexStatus{{Index: stored, Building: map[string]int{"n1": percent}}}
}

func TestIndexesAreCreatedListedAndDropped(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustPut(t, c, "orders/1", `{"seller":"a","total":"seven"}`)
		mustCreateIndex(t, c, bySeller)
		mustCreateIndex(t, c, bySeller)
		other := api.Index{Name: bySeller.Name, Prefix: "\xff", Fields: bySeller.Fields}
		if err := c.CreateIndex(t.Context(), other); !errors.Is(err, client.ErrIndexExists) {
			t.Errorf("another definition: %v", err)
		}
		all, err := c.Indexes(t.Context())
		if err != nil || len(all) != 1 || !reflect.DeepEqual(all[0].Index, building(0)[0].Index) || all[0].Misfits != 1 || all[0].Bytes == 0 {
			t.Errorf("%+v, %v", all, err)
		}
		for range 2 {
			if err := c.DropIndex(t.Context(), bySeller.Name); err != nil {
				t.Error(err)
			}
		}
		if _, _, err := c.QueryPage(t.Context(), bySeller.Name, client.QueryOptions{}); !errors.Is(err, client.ErrIndexNotFound) {
			t.Errorf("a query after the drop: %v", err)
		}
		mustCreateIndex(t, c, other)
		if all, err := c.Indexes(t.Context()); err != nil || len(all) != 1 || all[0].Prefix != "\xff" || all[0].Misfits != 0 {
			t.Errorf("%+v, %v", all, err)
		}
	})
}

func TestCreateIndexWaitsForAsLongAsTheBuildTakes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		began := time.Now()
		listInstead(node, func() []api.IndexStatus {
			if time.Since(began) < 10*time.Minute {
				return building(40)
			}
			return nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.CreateIndex(ctx, bySeller)
		if failed, ok := errors.AsType[*client.Error](err); !ok || failed.Outcome != api.Committed || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a wait that its context ends: %v", err)
		}
		var seen []api.IndexStatus
		err = c.CreateIndex(t.Context(), bySeller, client.IndexProgress(func(s api.IndexStatus) { seen = append(seen, s) }))
		if err != nil || time.Since(began) < 10*time.Minute {
			t.Fatalf("after %v: %v", time.Since(began), err)
		}
		if seen[0].Building["n1"] != 40 || len(seen[len(seen)-1].Building) != 0 {
			t.Errorf("the progress went from %+v to %+v", seen[0], seen[len(seen)-1])
		}
	})
}

func TestCreateIndexWaitsUntilAllNodesHaveNoticedADrop(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{MaxAttempts: 2})
		var refused atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if refused.Add(1) > 30 {
				return false
			}
			clienttest.WriteProblem(w, r, api.ErrUnavailable)
			return true
		})
		mustCreateIndex(t, c, bySeller)
	})
}

func TestCreateIndexNoticesWhatHappensToTheIndex(t *testing.T) {
	replacement := api.Index{Name: bySeller.Name, Prefix: bySeller.Prefix, Fields: bySeller.Fields[:1]}
	for name, tc := range map[string]struct {
		meanwhile func(ctx context.Context, c *client.Client) error
		want      error
	}{
		"dropped": {func(ctx context.Context, c *client.Client) error { return c.DropIndex(ctx, bySeller.Name) }, client.ErrIndexNotFound},
		"replaced": {func(ctx context.Context, c *client.Client) error {
			return errors.Join(c.DropIndex(ctx, bySeller.Name), c.CreateIndex(ctx, replacement))
		}, client.ErrIndexExists},
		"client closed": {func(_ context.Context, c *client.Client) error { return c.Close() }, client.ErrClosed},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			node, c := nodeAndClient(t, client.Config{})
			listInstead(node, func() []api.IndexStatus { return building(40) })
			err := c.CreateIndex(t.Context(), bySeller, client.IndexProgress(func(api.IndexStatus) {
				node.Intercept(nil)
				if err := tc.meanwhile(t.Context(), c); err != nil {
					t.Error(err)
				}
			}))
			if !errors.Is(err, tc.want) {
				t.Errorf("%v, want %v", err, tc.want)
			}
		})
	}
}

func TestCreateIndexTakesALaggingNodeForNoDrop(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		var asked atomic.Int32
		listInstead(node, func() []api.IndexStatus {
			if asked.Add(1) <= 3 {
				return []api.IndexStatus{}
			}
			return nil
		})
		mustCreateIndex(t, c, bySeller)
		if asked.Load() != 4 {
			t.Errorf("it has listed the indexes %d times, want 4", asked.Load())
		}
	})
}

// callsOfIndexes returns the errors of all calls that take the name of an index.
func callsOfIndexes(ctx context.Context, c *client.Client, name string) map[string]error {
	_, _, err := c.QueryPage(ctx, name, client.QueryOptions{})
	return map[string]error{
		"QueryPage":   err,
		"CreateIndex": c.CreateIndex(ctx, api.Index{Name: name, Prefix: "orders/", Fields: bySeller.Fields}),
		"DropIndex":   c.DropIndex(ctx, name),
	}
}

func TestBadNamesOfIndexesAreNotSent(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		for _, name := range []string{"", "..", "a/query", "a?b", "a b", "7up", strings.Repeat("a", 65)} {
			for call, err := range callsOfIndexes(t.Context(), c, name) {
				if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), "the index name") {
					t.Errorf("%s of %q: %v", call, name, err)
				}
			}
		}
		binary := api.Index{Name: "x", Prefix: "a/", Fields: []api.IndexField{{Field: "/\xff"}}}
		if err := c.CreateIndex(t.Context(), binary); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a field that is not UTF-8: %v", err)
		}
		if sent := node.Requests(); len(sent) > 0 {
			t.Errorf("sent %q", sent)
		}
	})
}

func TestCreateIndexRefusesMisspellings(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustImport(t, c, "bill/", 20, func(int) string { return `{"due":"2027-01-01T00:00:00Z"}` })
		index := func(f api.IndexField) api.Index {
			return api.Index{Name: "x", Prefix: "bill/", Fields: []api.IndexField{f}}
		}
		if err := c.CreateIndex(t.Context(), index(api.IndexField{Field: "/due", Type: "tiem"})); !isInvalid(err, `/fields/0/type is "tiem"`) {
			t.Errorf("a misspelled type: %v", err)
		}
		if err := c.CreateIndex(t.Context(), index(api.IndexField{Field: "/deu"})); !isInvalid(err, "/fields/0/field") {
			t.Errorf("a misspelled field: %v", err)
		}
		mustCreateIndex(t, c, index(api.IndexField{Field: "/paid", Optional: true}))
	})
}

func TestCreateIndexLeavesOutWhatAnOldNodeRefuses(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if !strings.Contains(string(peekBody(r)), `"optional"`) {
				return false
			}
			clienttest.WriteProblem(w, r, &api.InvalidError{Where: "/fields/1/optional", Detail: "is unknown"})
			return true
		})
		x := api.Index{Name: "x", Prefix: "a/", Fields: []api.IndexField{{Field: "/a"}, {Field: "/b", Optional: true}}}
		mustCreateIndex(t, c, x)
		if !x.Fields[1].Optional {
			t.Error("the caller's fields were changed")
		}
	})
}
