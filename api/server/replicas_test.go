package server_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// nodeCall is a request, and the status and a part of the body of its response.
type nodeCall struct {
	method, target, body string
	status               int
	want                 string
}

// askNode sends requests to a cluster of one node, n1, that is set to 3 replicas.
func askNode(t *testing.T, requests []nodeCall) {
	t.Helper()
	testnet.Virtual(t, func(t *testing.T) {
		n := startNode(t, cluster.Config{Partitions: 2})
		s := nodeServer(t, server.Config{}, n, nil)
		for _, e := range requests {
			if w := do(t, s, call{method: e.method, target: e.target, body: e.body}); w.Code != e.status || !strings.Contains(w.Body.String(), e.want) {
				t.Errorf("%s %s %.40s: %d %s", e.method, e.target, e.body, w.Code, w.Body)
			}
		}
	})
}

func TestReplicasRoute(t *testing.T) {
	const tooFew = `"the number of replicas cannot be changed now: 5 replicas need 5 nodes that take data, and the cluster has 1. Start 4 more with --join"`
	requests := []nodeCall{
		{"PUT", api.PathReplicas, `{"replicas":3}`, 200, `{"replicas":3}`},
		{"PUT", api.PathReplicas, `{"replicas":5}`, 409, tooFew},
		{"POST", api.PathPlan, `{"replicas":5}`, 409, tooFew},
		{"POST", api.PathPlan, `{"replicas":1}`, 200, "one replica"},
		{"POST", api.PathPlan, `{"replicas":2,"add":[{"name":"n2"}]}`, 200, `"replicas_moved":2`},
		{"POST", api.PathPlan, `{"replicas":0,"add":[{"name":"n2"}]}`, 400, "/replicas"},
		{"GET", api.PathCluster, "", 200, `"replication":3`},
		{"PUT", api.PathReplicas, `{"replicas":1}`, 200, `{"replicas":1}`},
		{"PUT", api.PathReplicas, `{"replicas":3}`, 409, `"code":"replicas_refused"`},
		{"PUT", api.PathReplicas, fmt.Sprintf(`{"replicas":%d}`, membership.MaxReplicas), 409, `"code":"replicas_refused"`},
		{"PUT", api.PathReplicas, fmt.Sprintf(`{"replicas":%d}`, membership.MaxReplicas+1), 400, "/replicas"},
		{"PUT", api.PathReplicas, strings.Repeat(" ", 2000), 413, "too_large"},
		{"PUT", api.PathReplicas + "?x=1", `{"replicas":1}`, 400, "query parameter"},
	}
	for _, bad := range []string{
		``, `1`, `{}`, `{"replicas":0}`, `{"replicas":-1}`, `{"replicas":1.5}`, `{"replicas":"1"}`, `{"replicas":null}`, `{"Replicas":1}`,
		`{"replicas":1,"replicas":1}`, `{"replicas":1}}`,
	} {
		requests = append(requests, nodeCall{"PUT", api.PathReplicas, bad, 400, "invalid_request"})
	}
	askNode(t, requests)
}

func TestRegroupRoute(t *testing.T) {
	askNode(t, []nodeCall{
		{"POST", api.PathRegroup, "", 200, `"moves":[]`},
		{"POST", api.PathRegroup, `{"dry_run":true}`, 400, "must be empty"},
		{"POST", api.PathRegroup + "?dry_run=1", "", 400, "query parameter"},
		{"POST", api.PathPlan, `{"regroup":true}`, 200, `"moves":[]`},
		{"POST", api.PathPlan, `{"regroup":false}`, 400, "no regroup"},
		{"POST", api.PathPlan, `{"regroup":true,"add":[{"name":"n2"}]}`, 400, "cannot be combined"},
		{"POST", api.PathPlan, `{"add":[{"name":"n2"}]}`, 200, `"after":{"peers":1,"pairs":1,"dangerous_pairs":1}`},
	})
}

func TestVacuumRoutes(t *testing.T) {
	askNode(t, []nodeCall{
		{"GET", api.PathVacuum, "", 200, `{"vacuums":[]}`},
		{"DELETE", api.PathVacuum, "", 204, ""},
		{"POST", api.PathVacuum, `{"dry_run":true}`, 400, "dry_run"},
		{"POST", api.PathVacuum, `{"now":"yes"}`, 400, "now"},
		{"POST", api.PathVacuum + "?now=true", "", 400, "query parameter"},
		{"GET", api.PathVacuum, "", 200, `{"vacuums":[]}`},
		{"POST", api.PathVacuum, "", 200, `"number":1,"attempt":1,"now":false,"state":"running"`},
		{"POST", api.PathVacuum, `{"now":true}`, 200, `"number":2,"attempt":1,"now":true,"state":"running"`},
		{"GET", api.PathVacuum, "", 200, `"number":2,"attempt":1,"now":true`},
	})
}

func TestNodeRoutesTakeNames(t *testing.T) {
	askNode(t, []nodeCall{
		{"DELETE", api.PathNodes + "/n1/drain", "", 200, `"id":"1","name":"n1"`},
		{"DELETE", api.PathNodes + "/1/drain", "", 200, `"id":"1","name":"n1"`},
		{"POST", api.PathNodes + "/n1/drain", "", 409, "last_node"},
		{"POST", api.PathNodes + "/n1/remove", "", 409, "last_node"},
		{"POST", api.PathNodes + "/n2/drain", "", 404, "node_not_found"},
		{"POST", api.PathNodes + "/2/remove", "", 404, "node_not_found"},
	})
}
