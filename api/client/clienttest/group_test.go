package clienttest_test

import (
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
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
	if w := forget("typo/"); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "it monitors at/") {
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
