package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func TestStatusAndDuWithAndWithoutIndexes(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	node := cluster.Nodes[0]
	runAt(node, `put a/1 {"n":"confidential"}`)
	runAt(node, "index create x --prefix a/ --field /n:number")
	healthy := api.Health{State: api.HealthOK, Summary: "All is well."}
	indexed := healthy
	indexed.Checks = []api.HealthCheck{{Code: "indexes", State: api.HealthOK, Summary: "1 of 1 ready"}}
	for _, c := range []struct {
		line         string
		health       api.Health
		listErr      error // of GET /v1/indexes
		lists        int32
		want, absent string
	}{
		{"status", indexed, nil, 1, " bytes; misfits: 1\n", "confidential"},
		{"status --json", indexed, nil, 1, `"building":{},"misfits":1}]`, "confidential"},
		{"status", indexed, api.ErrForbidden, 1, "\nindexes: 1 of 1 ready\n", "misfits"},
		{"status", healthy, nil, 0, "All is well.", "index"},
		{"du", healthy, api.ErrForbidden, 1, "the entries of indexes are not counted", "INDEX"},
	} {
		var lists atomic.Int32
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathIndexes {
				lists.Add(1)
			}
			switch {
			case r.URL.Path == api.PathProblems:
				_ = json.NewEncoder(w).Encode(c.health)
			case r.URL.Path == api.PathIndexes && c.listErr != nil:
				clienttest.WriteProblem(w, r, c.listErr)
			default:
				return false
			}
			return true
		})
		code, out := runAt(node, c.line)
		if code != cli.ExitOK || !strings.Contains(out, c.want) || strings.Contains(out, c.absent) || lists.Load() != c.lists {
			t.Errorf("%s beside %v: exit code %d after %d listings:\n%s", c.line, c.listErr, code, lists.Load(), out)
		}
	}
}
