package server_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func TestResponsesToBulkWorkTellOfOtherClients(t *testing.T) {
	const write = `{"then":[{"op":"put","key":"k","value":"1"}]}`
	bulk := call{method: "POST", target: api.PathTxn, body: write, header: []string{"Priority: i, u=7"}}
	for name, tc := range map[string]struct {
		other  call
		counts bool
	}{
		"get":           {call{method: "GET", target: "/v1/kv/k"}, true},
		"transaction":   {call{method: "POST", target: api.PathTxn, body: write, header: []string{"Priority: u=3"}}, true},
		"batch":         {call{method: "POST", target: api.PathBatch, body: `{"ops":[{"op":"get","key":"k"}]}`}, true},
		"query":         {call{method: "POST", target: "/v1/indexes/x/query", body: `{}`}, true},
		"bulk work":     {bulk, false},
		"listing":       {call{method: "GET", target: api.PathKV}, false},
		"total":         {call{method: "POST", target: api.PathTotals, body: `{}`}, false},
		"monitoring":    {call{method: "GET", target: api.PathCluster}, false},
		"unknown route": {call{method: "GET", target: "/none"}, false},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			s := clienttest.NewHandler("localhost:1")
			tells := func(c call) bool { return do(t, s, c).Header().Get(api.HeaderOtherClients) == "true" }
			if w := do(t, s, bulk); w.Code != http.StatusOK || tells(bulk) || tells(tc.other) {
				t.Fatalf("at first: %d %v", w.Code, w.Header())
			}
			time.Sleep(900 * time.Millisecond)
			for range 2 {
				if began := time.Now(); tells(bulk) != tc.counts || time.Since(began) > 0 {
					t.Errorf("want %t without a delay", tc.counts)
				}
			}
			time.Sleep(100 * time.Millisecond)
			if tells(bulk) {
				t.Error("the other client counts for more than a second")
			}
		})
	}
}
