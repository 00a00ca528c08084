package clienttest

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

// TestEarlyRequestSeesAllNodes sends a request to the first node before the second one exists.
func TestEarlyRequestSeesAllNodes(t *testing.T) {
	response, answered := httptest.NewRecorder(), make(chan struct{})
	first := true
	newCluster(2, func(node http.Handler) *httptest.Server {
		if first {
			first = false
			go func() {
				defer close(answered)
				node.ServeHTTP(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, api.PathCluster, http.NoBody))
			}()
			time.Sleep(50 * time.Millisecond) // gives the node time to answer too early
		}
		return &httptest.Server{URL: "http://127.0.0.1:1"}
	})
	<-answered
	var cluster api.Cluster
	if err := json.Unmarshal(response.Body.Bytes(), &cluster); err != nil || len(cluster.Nodes) != 2 {
		t.Errorf("got %s (%v), want two nodes", response.Body, err)
	}
}
