package clienttest_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
)

func TestGroupsReportAndAreForgotten(t *testing.T) {
	cluster, _ := start(t)
	w := httptest.NewRecorder()
	report := strings.NewReader(`{"max_lag_ms":60000,"workers":1}`)
	cluster.Nodes[0].ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, api.PathGroups+"?positions=at/", report))
	if w.Code != http.StatusNoContent {
		t.Fatalf("report: %d %s", w.Code, w.Body)
	}
	forget := func(positions string) *httptest.ResponseRecorder {
		w := httptest.NewRecorder()
		cluster.Nodes[0].ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodDelete, api.PathGroups+"?positions="+positions, nil))
		return w
	}
	if w := forget("typo/"); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "no report of the consumer group typo/") {
		t.Errorf("forget another group: %d %s", w.Code, w.Body)
	}
	if w := forget("at/"); w.Code != http.StatusNoContent {
		t.Errorf("forget: %d %s", w.Code, w.Body)
	}
	if w := forget("at/"); w.Code != http.StatusNotFound {
		t.Errorf("forget again: %d %s", w.Code, w.Body)
	}
}

func TestGroupsAreListed(t *testing.T) {
	_, c := start(t)
	ctx := t.Context()
	if _, err := c.Put(ctx, "points/at/group/journals", []byte("../../ledger/")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Put(ctx, "docs/group/journals", []byte("a page about journals")); err != nil {
		t.Fatal(err)
	}
	groups, err := c.Groups(ctx)
	want := []api.ConsumerGroup{{Positions: "points/at/", Journals: "ledger/", State: "active", Version: 1}}
	if err != nil || !reflect.DeepEqual(groups, want) {
		t.Errorf("got %+v, %v, want %+v", groups, err, want)
	}
}

func TestListingsHaveTheTypesOfProtectedKeys(t *testing.T) {
	_, c := start(t)
	if _, err := c.Transact(t.Context(), client.NewTxn().Append("j/{1}", nil)); err != nil {
		t.Fatal(err)
	}
	counter, err := c.Get(t.Context(), "j/{1}")
	if err != nil || !keyformat.IsProtected(counter.ContentType) {
		t.Fatalf("the counter has the type %q, %v", counter.ContentType, err)
	}
	for i := range api.MaxListLimit { // so that a snapshot becomes a stream, which has all types
		if _, err := c.Put(t.Context(), fmt.Sprint("j/", i), nil, client.ContentType("text/plain")); err != nil {
			t.Fatal(err)
		}
	}
	for _, opts := range []client.ListOptions{{}, {KeysOnly: true}, {Prefix: "j/", Delimiter: "/"}, {Snapshot: true}} {
		types := map[string]string{}
		for item, err := range c.List(t.Context(), opts) {
			if err != nil {
				t.Fatal(err)
			}
			if item.ContentType != "" {
				types[item.Key] = item.ContentType
			}
		}
		if len(types) != 1 || types["j/{1}"] != counter.ContentType {
			t.Errorf("%+v: %d keys have types, the counter %q", opts, len(types), types["j/{1}"])
		}
	}
}
