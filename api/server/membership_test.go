package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// memberOfC1 makes a server that of a member of the cluster c1.
var memberOfC1 = server.WithClusterID(func() string { return "c1" })

func TestEveryResponseNamesTheCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		addr := listen(t, newServer(t, server.Config{}, newFakeStore(), memberOfC1))
		for _, c := range []call{
			{method: "PUT", target: "/v1/kv/a", body: "1", header: []string{"Ringkv-Cluster: c1"}},
			{method: "GET", target: "/v1/kv/a"},
			{method: "GET", target: "/v1/kv/a", header: []string{"If-None-Match: *"}},
			{method: "GET", target: "/v1/kv/absent"},
			{method: "GET", target: "/v1/kv", header: []string{"Accept: application/x-ndjson"}},
			{method: "PUT", target: "/v1/kv/a", header: []string{"Origin: https://other.test"}},
			{method: "GET", target: "/healthz"},
			{method: "GET", target: "/metrics"},
			{method: "GET", target: "/nothing"},
		} {
			resp, _ := ask(t, addr, c)
			if got := resp.Header.Get("Ringkv-Cluster"); got != "c1" || resp.StatusCode == http.StatusMisdirectedRequest {
				t.Errorf("%v: status %d of cluster %q", c, resp.StatusCode, got)
			}
		}
	})
}

func TestWatchNamesTheCluster(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		addr := listen(t, newServer(t, server.Config{}, newFakeStore(), memberOfC1, server.WithWatches(&fakeWatches{})))
		resp, err := httpClient(t).Get("http://" + addr + api.PathWatch)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusOK || resp.Header.Get("Ringkv-Cluster") != "c1" {
			t.Errorf("%d %v", resp.StatusCode, resp.Header)
		}
	})
}

func TestRequestForAnotherClusterDoesNothing(t *testing.T) {
	store := newFakeStore()
	const page = "https://shop.test"
	s := newServer(t, server.Config{AllowedOrigins: []string{page}, Authenticate: func(token string) bool { return token == "right" }}, store,
		memberOfC1)
	for _, header := range [][]string{
		{"Ringkv-Cluster: c2", "Authorization: Bearer right"},
		{"Ringkv-Cluster: c2", "Authorization: Bearer of-c2"},
		{"Ringkv-Cluster: c1", "Ringkv-Cluster: c2", "Authorization: Bearer right"},
	} {
		w := do(t, s, call{method: "PUT", target: "/v1/kv/a", body: "1", header: append(header, "Origin: "+page)})
		if p := problem(t, "PUT", w); w.Code != 421 || p.Code != "wrong_cluster" || p.Outcome != api.Aborted {
			t.Errorf("%q: %+v", header, p)
		}
		if h := w.Header(); h.Get("Ringkv-Cluster") != "c1" || !strings.Contains(h.Get("Access-Control-Expose-Headers"), "Ringkv-Cluster") {
			t.Errorf("%q: response header %v", header, h)
		}
	}
	if keys := store.keys(); len(keys) > 0 {
		t.Errorf("stored %q", keys)
	}
}

// A node that is no member could join another cluster while the request runs.
func TestRequestThatNamesAClusterNeedsAMember(t *testing.T) {
	store := newFakeStore()
	own := ""
	s := newServer(t, server.Config{}, store, server.WithClusterID(func() string { return own }))
	c := call{method: "PUT", target: "/v1/kv/a", body: "1", header: []string{"Ringkv-Cluster: c1"}}
	if w := do(t, s, c); w.Code != http.StatusServiceUnavailable || w.Header()["Ringkv-Cluster"] != nil || len(store.keys()) > 0 {
		t.Errorf("before the admission: %d %v, keys %q", w.Code, w.Header(), store.keys())
	}
	own = "c1"
	if w := do(t, s, c); w.Code != http.StatusCreated || w.Header().Get("Ringkv-Cluster") != "c1" {
		t.Errorf("after the admission: %d %v", w.Code, w.Header())
	}
}
