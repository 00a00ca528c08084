package clienttest

import (
	"encoding/json"
	"errors"
	"net/http"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
)

func (n *Node) route(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	var err error
	switch escaped, isKey := strings.CutPrefix(path, api.PathKV+"/"); {
	case isKey:
		n.serveKey(w, r, escaped)
	case path == api.PathKV:
		err = n.serveList(w, r)
	case path == api.PathTxn && r.Method == http.MethodPost:
		n.once(w, r, func(w http.ResponseWriter) error { return n.serveTxn(w, r) })
	case strings.HasPrefix(path, api.PathTxn+"/"):
		n.serveTxnStatus(w, r, path[len(api.PathTxn)+1:])
	case strings.HasPrefix(path, api.PathLocks+"/"):
		n.serveLock(w, r, path[len(api.PathLocks)+1:])
	case path == api.PathWatch:
		n.serveWatch(w, r)
	case path == api.PathRing:
		n.serveRing(w, r)
	case path == api.PathRingLocate:
		n.serveLocate(w, r)
	case path == api.PathCluster:
		n.serveCluster(w)
	case path == api.PathProblems:
		_ = json.NewEncoder(w).Encode(api.Health{State: api.HealthOK, Summary: "All is well.", Problems: []api.HealthProblem{}, Checks: []api.HealthCheck{}})
	case path == api.PathHot:
		_ = json.NewEncoder(w).Encode(api.Hot{Partitions: []api.PartitionLoad{}, Keys: []api.ContendedKey{}, Locks: []api.WaitedLock{}, Transactions: []api.OpenTxn{}})
	case path == api.PathPlan:
		err = api.ErrLastNode // its nodes do not change
	case path == api.PathReplicas:
		err = api.ErrReplicasRefused
	case path == api.PathDiagnostics:
		_ = json.NewEncoder(w).Encode(api.Diagnostics{Name: "n1", Version: "test", Settings: map[string]string{}, Log: []string{}})
	case path == api.PathStats:
		n.serveStats(w)
	case strings.HasPrefix(path, api.PathUpgrade+"/"):
		w.WriteHeader(http.StatusNoContent) // there is one feature level
	case path == api.PathTokens, strings.HasPrefix(path, api.PathTokens+"/"):
		serveTokens(w, r)
	case path == api.PathHealth, path == api.PathReady:
		w.WriteHeader(http.StatusOK)
	default:
		err = api.ErrNoRoute
	}
	if err != nil {
		WriteProblem(w, r, err)
	}
}

// serveTokens answers as a cluster whose tokens nobody checks: it forgets them.
func serveTokens(w http.ResponseWriter, r *http.Request) {
	var body any = api.Tokens{Tokens: []api.Token{}}
	switch r.Method {
	case http.MethodDelete:
		w.WriteHeader(http.StatusNoContent)
		return
	case http.MethodPost:
		var req api.TokenRequest
		if err := json.NewDecoder(r.Body).Decode(&req); err != nil {
			WriteProblem(w, r, &api.InvalidError{Where: "body", Detail: "is not a token request"})
			return
		}
		body = api.Token{ID: "0000000000000001", Name: req.Name, Token: "rkv-test", Read: req.Read, Write: req.Write, Monitor: req.Monitor, Admin: req.Admin}
	}
	w.Header()[api.HeaderContentType] = []string{api.TypeJSON}
	if r.Method == http.MethodPost {
		w.WriteHeader(http.StatusCreated)
	}
	_ = json.NewEncoder(w).Encode(body)
}

// WriteProblem responds to r with err as a problem document.
func WriteProblem(w http.ResponseWriter, r *http.Request, err error) {
	read := r.Method == http.MethodGet || r.Method == http.MethodHead || errors.Is(err, api.ErrMethod)
	p := api.NewProblem(err, !read)
	if p.Version != nil && *p.Version != 0 {
		w.Header().Set(api.HeaderETag, p.Version.ETag())
	}
	w.Header()[api.HeaderContentType] = []string{api.TypeProblem}
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p)
}

func (n *Node) serveRing(w http.ResponseWriter, r *http.Request) {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	etag := strconv.Quote(strconv.FormatUint(c.epoch, 10))
	w.Header().Set(api.HeaderETag, etag)
	if r.Header.Get(api.HeaderIfNoneMatch) == etag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	v := api.Ring{Epoch: c.epoch, Hash: api.HashXXH64}
	for p, leader := range c.leaders {
		v.Partitions = append(v.Partitions, api.Partition{
			ID: api.PartitionID(p), Replicas: c.names(), Leader: c.Nodes[leader].Name,
		})
	}
	_ = json.NewEncoder(w).Encode(v)
}

// names returns the names of all nodes. Every node holds all partitions.
func (c *Cluster) names() []string {
	var names []string
	for _, n := range c.Nodes {
		names = append(names, n.Name)
	}
	return names
}

func (n *Node) serveLocate(w http.ResponseWriter, r *http.Request) {
	c := n.cluster
	key := r.URL.Query().Get(api.QueryKey)
	_ = json.NewEncoder(w).Encode(api.Location{
		Key: []byte(key), Partition: c.hash.Partition([]byte(key)),
		Replicas: c.names(), Leader: c.Leader(key).Name,
	})
}

func (n *Node) serveCluster(w http.ResponseWriter) {
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	v := api.Cluster{ClusterID: c.id, Epoch: c.epoch, Partitions: Partitions, Replication: len(c.Nodes), Upgrade: &api.Upgrade{Level: 2}}
	for i, node := range c.Nodes {
		leads := 0
		for _, leader := range c.leaders {
			if leader == i {
				leads++
			}
		}
		v.Nodes = append(v.Nodes, api.Node{
			ID: strconv.Itoa(i + 1), Name: node.Name, State: api.NodeActive, Alive: true, HTTP: node.Addr(),
			Weight: 1, Replicas: Partitions, Leaders: leads,
		})
	}
	_ = json.NewEncoder(w).Encode(v)
}

// serveStats answers as a cluster whose nodes have no figures.
func (n *Node) serveStats(w http.ResponseWriter) {
	v := api.Stats{StepMs: 10_000}
	for _, name := range n.cluster.names() {
		v.Nodes = append(v.Nodes, api.NodeStats{Name: name, Answers: true})
	}
	_ = json.NewEncoder(w).Encode(v)
}
