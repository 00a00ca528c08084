package clienttest_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

func TestGroupsReportAndAreForgotten(t *testing.T) {
	cluster, c := start(t)
	w := httptest.NewRecorder()
	report := strings.NewReader(`{"max_lag_ms":60000,"workers":1}`)
	cluster.Nodes[0].ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodPut, api.PathGroups+"?positions=at/", report))
	if w.Code != http.StatusNoContent {
		t.Fatalf("report: %d %s", w.Code, w.Body)
	}
	if err := c.ForgetGroup(t.Context(), "typo/"); !errors.Is(err, client.ErrNotFound) || !strings.Contains(err.Error(), "it monitors at/") {
		t.Errorf("forget another group: %v", err)
	}
	if err := c.ForgetGroup(t.Context(), "at/"); err != nil {
		t.Errorf("forget: %v", err)
	}
	if err := c.ForgetGroup(t.Context(), "at/"); !errors.Is(err, client.ErrNotFound) {
		t.Errorf("forget again: %v", err)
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
