package localcluster

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// TestProbeTLS shows that Probe can check a node that only serves HTTPS.
func TestProbeTLS(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(`{"status":"alive"}`)) }))
	defer node.Close()
	addr := strings.TrimPrefix(node.URL, "https://")
	if err := Probe(t.Context(), node.Client().Transport.(*http.Transport).TLSClientConfig, addr, "/healthz"); err != nil {
		t.Error(err)
	}
	if err := Probe(t.Context(), nil, addr, "/healthz"); err == nil {
		t.Error("a request without TLS succeeded")
	}
}

func TestIsBalanced(t *testing.T) {
	for _, tt := range []struct {
		name              string
		replicas, leaders []int
		want              bool
	}{
		{"three nodes", []int{64, 64, 64}, []int{21, 21, 22}, true},
		{"five nodes", []int{38, 38, 38, 39, 39}, []int{13, 13, 13, 13, 12}, true},
		{"a replica too many", []int{37, 38, 38, 39, 40}, []int{13, 13, 13, 13, 12}, false},
		{"a leader too few", []int{64, 64, 64}, []int{20, 22, 22}, false},
		{"a partition without a leader", []int{64, 64, 64}, []int{21, 21, 21}, false},
		{"a node missing", []int{64, 64}, []int{32, 32}, false},
	} {
		c := api.Cluster{Partitions: 64, Replication: 3}
		for i := range tt.replicas {
			c.Nodes = append(c.Nodes, api.Node{Replicas: tt.replicas[i], Leaders: tt.leaders[i]})
		}
		if got := isBalanced(&c, max(3, len(tt.replicas))); got != tt.want {
			t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
		}
	}
}
