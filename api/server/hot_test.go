package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// TestHotSpotsOfNode shows that GET /v1/cluster/hot names a busy key and a held lock, also if their names are no text. It names
// none to a token that may not read them.
func TestHotSpotsOfNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 4})
		s := nodeServer(t, server.Config{}, n, nil)
		for _, key := range []string{"hot", "%FF"} {
			put(t, s, "/v1/kv/"+key, "v")
			for range 1000 {
				if w := do(t, s, call{method: "GET", target: "/v1/kv/" + key}); w.Code != http.StatusOK {
					t.Fatalf("get: %d %s", w.Code, w.Body)
				}
			}
			if w := do(t, s, call{method: "POST", target: "/v1/locks/" + key, body: `{"owner":"worker-7"}`}); w.Code != http.StatusCreated {
				t.Fatalf("lock: %d %s", w.Code, w.Body)
			}
		}
		w := do(t, s, call{method: "GET", target: api.PathHot})
		var h api.Hot
		if err := json.Unmarshal(w.Body.Bytes(), &h); err != nil || w.Code != http.StatusOK {
			t.Fatalf("%d %s: %v", w.Code, w.Body, err)
		}
		keys, locks := map[string]bool{}, map[string]bool{}
		for _, k := range h.Keys {
			keys[k.Key+k.KeyB64] = k.RequestsPerSecond > 0
		}
		for _, l := range h.Locks {
			locks[l.Name+l.NameB64] = l.Owner == "worker-7" && l.TTLMs > 0 && l.Waiting == 0
		}
		for _, want := range []string{"hot", "/w=="} {
			if !keys[want] || !locks[want] {
				t.Errorf("%s is missing in %s", want, w.Body)
			}
		}
		if !strings.Contains(w.Body.String(), `"transactions":[]`) {
			t.Errorf("transactions: %s", w.Body)
		}

		secured := nodeServer(t, knowsOperator(), n, nil, withTokensOfAllKinds())
		w = do(t, secured, call{method: "GET", target: api.PathHot, header: []string{"Authorization: Bearer monitor"}})
		if err := json.Unmarshal(w.Body.Bytes(), &h); err != nil || w.Code != http.StatusOK || len(h.Keys)+len(h.Locks) > 0 {
			t.Errorf("for a token without keys: %d %s: %v", w.Code, w.Body, err)
		}
	})
}
