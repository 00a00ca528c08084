package main

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// scriptReports implements "reports POSITIONS": a consumer group reports once.
func scriptReports(ts *testscript.TestScript, _ bool, args []string) {
	w, target := httptest.NewRecorder(), api.PathGroups+"?positions="+url.QueryEscape(args[0])
	node := ts.Value(clusterKey{}).(*clienttest.Cluster).Nodes[0]
	node.ServeHTTP(w, httptest.NewRequest(http.MethodPut, target, strings.NewReader(`{"max_lag_ms":60000}`)))
	if w.Code != http.StatusNoContent {
		ts.Fatalf("report: %d %s", w.Code, w.Body)
	}
}
