package web_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/web"
	"github.com/ringkv/ringkv/ring"
)

// mock is a server that answers like a node of an invented cluster. Its scene says what is going on there.
type mock struct {
	scene scene
	keys  *mockKeys

	mu      sync.Mutex
	silent  bool     // answers nothing
	gateway int      // if not 0, a gateway answers changes with this status
	changes []string // requests that change the cluster

	// queries answers the queries of indexes. If it is nil, they get somePage.
	queries http.HandlerFunc
	// totals answers totals. If it is nil, they get someTotals.
	totals http.HandlerFunc
}

// scene is a state of the cluster.
type scene struct {
	partitions int
	nodes      []api.Node
	down       map[string]time.Time
	placement  ring.Placement
	health     map[string]any
	moves      []map[string]any
	stats      map[string]any
	hot        map[string]any
	indexes    []api.IndexStatus
	groups     []api.ConsumerGroup
	self       *api.Token // nil without access control
	noMajority bool       // the indexes and the groups cannot be listed
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.mu.Lock()
	silent, gateway, s := m.silent, m.gateway, m.scene
	m.mu.Unlock()
	if silent {
		panic(http.ErrAbortHandler)
	}
	if gateway != 0 && r.Method != http.MethodGet {
		http.Error(w, `{"code":"900800","detail":"try again"}`, gateway)
		return
	}
	if name, ok := cutUI(r.URL.Path); ok {
		m.file(w, name)
		return
	}
	if s.self != nil && !s.self.Monitor && (needsMonitor(r.URL.Path) || r.URL.Path == api.PathMoves) {
		refuse(w, http.StatusForbidden, "forbidden", fmt.Sprintf("the token %q lacks the permission %q", s.self.Name, "monitor"))
		return
	}
	switch r.URL.Path {
	case api.PathCluster:
		answer(w, api.Cluster{ClusterID: "mock", Epoch: 7, Partitions: s.partitions, Replication: 3, Nodes: s.nodes})
	case api.PathRing:
		answer(w, s.ring())
	case api.PathRingLocate:
		answer(w, s.locate(r.URL.Query().Get("key")))
	case api.PathMoves:
		answer(w, map[string]any{"moves": s.moves})
	case "/v1/cluster/health":
		answer(w, s.health)
	case "/v1/cluster/stats":
		answer(w, s.stats)
	case "/v1/cluster/hot":
		answer(w, s.hot)
	case "/v1/admin/plan":
		m.plan(w, r, &s)
	case api.PathIndexes:
		s.listIndexes(w)
	case api.PathTotals:
		m.total(w, r)
	case api.PathGroups:
		s.listGroups(w)
	case api.PathSelf:
		if s.self == nil {
			refuse(w, http.StatusServiceUnavailable, "not_ready", "this cluster has no access control")
			return
		}
		answer(w, s.self)
	default:
		m.rest(w, r)
	}
}

func (m *mock) rest(w http.ResponseWriter, r *http.Request) {
	if m.keys.serve(w, r) || m.query(w, r) {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.changes = append(m.changes, r.Method+" "+r.URL.Path)
	answer(w, api.Node{})
}

func (m *mock) changed() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return append([]string(nil), m.changes...)
}

func (m *mock) set(change func(*mock)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change(m)
}

func needsMonitor(path string) bool {
	return path == "/v1/cluster/health" || path == "/v1/cluster/stats" || path == "/v1/cluster/hot" || path == "/v1/admin/plan"
}

func cutUI(path string) (string, bool) {
	if len(path) < len(api.PathUI) || path[:len(api.PathUI)] != api.PathUI {
		return "", false
	}
	return path[len(api.PathUI):], true
}

var files = sync.OnceValue(web.Files)

func (m *mock) file(w http.ResponseWriter, name string) {
	file, ok := files()[name]
	if !ok {
		http.Error(w, name, http.StatusNotFound)
		return
	}
	w.Header().Set("Content-Type", file.Type)
	w.Header().Set("Content-Security-Policy", web.Policy)
	_, _ = w.Write(file.Body)
}

func answer(w http.ResponseWriter, value any) {
	w.Header().Set("Content-Type", api.TypeJSON)
	if err := json.NewEncoder(w).Encode(value); err != nil {
		panic(err)
	}
}

const problemTypeBase = "https://github.com/ringkv/ringkv/blob/main/api/PROBLEMS.md#"

func refuse(w http.ResponseWriter, status int, code, detail string) {
	w.Header().Set("Content-Type", api.TypeProblem)
	w.WriteHeader(status)
	fmt.Fprintf(w, `{"type":%q,"title":"refused","status":%d,"code":%q,"detail":%q}`, problemTypeBase+code, status, code, detail)
}

// ring returns the placement with the leaders of the moment: a node that is down leads nothing, nor does one replica of three.
func (s *scene) ring() api.Ring {
	out := api.Ring{Epoch: 7, Hash: api.HashXXH64}
	for id, replicas := range s.placement.Replicas {
		p := api.Partition{ID: api.PartitionID(id)}
		var alive []string
		for _, n := range replicas {
			name := s.nodes[n-1].Name
			p.Replicas = append(p.Replicas, name)
			if _, down := s.down[name]; !down {
				alive = append(alive, name)
			}
		}
		if 2*len(alive) > len(replicas) {
			p.Leader = alive[0]
		}
		out.Partitions = append(out.Partitions, p)
	}
	return out
}

func (s *scene) locate(key string) api.Location {
	r, err := ring.New(s.partitions)
	if err != nil {
		panic(err)
	}
	p := s.ring().Partitions[r.Partition([]byte(key))]
	return api.Location{Key: []byte(key), Partition: p.ID, Replicas: p.Replicas, Leader: p.Leader}
}
