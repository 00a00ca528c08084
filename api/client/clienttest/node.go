// Package clienttest runs a cluster in memory for tests of programs that use package client. Its nodes listen on loopback. They share
// the HTTP server and the state machine of a real node, without replication and without a disk.
//
// It answers like a real cluster: keys, listings, indexes, transactions, locks, watches, and the routes that describe the cluster. It has
// no backups, and its nodes never change. Its clock stands still. Advance moves it, so that tests need not wait until keys and locks
// expire. Tests can also freeze nodes, change answers, break locks and invalidate cursors.
package clienttest

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/ring"
)

// Partitions is the number of partitions of a Cluster.
const Partitions = 8

// Cluster is a set of nodes that share their data. It is safe for concurrent use.
type Cluster struct {
	Nodes []*Node

	topology *topology
	store    *store
	server   *server.Server
}

// Node is a node of a Cluster.
type Node struct {
	Name string
	*httptest.Server

	cluster *Cluster

	mu        sync.Mutex // guards what follows
	intercept func(w http.ResponseWriter, r *http.Request) (handled bool)
	requests  []string
	frozen    chan struct{} // closed by Thaw; nil if the node is not frozen
}

// New starts a cluster of n nodes named n1, n2, …. Close stops it.
func New(n int) *Cluster { return newCluster(n, httptest.NewServer) }

// NewHandler returns a one-node cluster without a listener, for a server of the caller that clients reach at addr.
func NewHandler(addr string) http.Handler {
	return newCluster(1, func(http.Handler) *httptest.Server { return &httptest.Server{URL: "http://" + addr} }).Nodes[0]
}

func newCluster(n int, listen func(http.Handler) *httptest.Server) *Cluster {
	t := &topology{hash: must(ring.New(Partitions)), id: "c0ffee", epoch: 1}
	for p := range t.leaders {
		t.leaders[p] = p % n
	}
	c := &Cluster{topology: t, store: newStore(t)}
	c.server = newServer(c.store)
	t.mu.Lock() // a node serves as soon as it listens, so ServeHTTP has to wait here until the cluster is complete
	defer t.mu.Unlock()
	for i := range n {
		node := &Node{Name: "n" + strconv.Itoa(i+1), cluster: c}
		node.Server = listen(node)
		c.Nodes = append(c.Nodes, node)
	}
	t.nodes = c.Nodes
	return c
}

// Close stops all nodes.
func (c *Cluster) Close() {
	close(c.store.closing)
	for _, n := range c.Nodes {
		n.Close()
	}
}

// SetID changes the cluster's id, which is "c0ffee" at first. Clients tell clusters apart by it.
func (c *Cluster) SetID(id string) {
	c.topology.mu.Lock()
	defer c.topology.mu.Unlock()
	c.topology.id = id
}

// Addrs returns the addresses of all nodes as host:port.
func (c *Cluster) Addrs() []string {
	addrs := make([]string, len(c.Nodes))
	for i, n := range c.Nodes {
		addrs[i] = n.Addr()
	}
	return addrs
}

// Leader returns the node that leads key's partition.
func (c *Cluster) Leader(key string) *Node {
	c.topology.mu.Lock()
	defer c.topology.mu.Unlock()
	return c.Nodes[c.topology.leaders[c.topology.hash.Partition([]byte(key))]]
}

// MoveLeaders makes the node with this index lead all partitions.
func (c *Cluster) MoveLeaders(node int) {
	c.topology.mu.Lock()
	defer c.topology.mu.Unlock()
	for p := range c.topology.leaders {
		c.topology.leaders[p] = node
	}
	c.topology.epoch++
}

// Addr returns the node's address as host:port.
func (n *Node) Addr() string { return n.URL[len("http://"):] }

// Intercept passes every request to fn first. If fn returns true, it has sent the response; otherwise the node
// responds. A nil fn ends this. fn does not get GET /healthz, which clients use to check whether the node is alive;
// Requests omits it too. The same holds for requests that name another cluster.
func (n *Node) Intercept(fn func(w http.ResponseWriter, r *http.Request) (handled bool)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.intercept = fn
}

// Requests returns the requests since the last call, each as "METHOD URI".
func (n *Node) Requests() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	seen := n.requests
	n.requests = nil
	return seen
}

// ServeHTTP implements http.Handler.
func (n *Node) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.whileFrozen(r)
	n.cluster.topology.mu.Lock()
	id := n.cluster.topology.id
	n.cluster.topology.mu.Unlock()
	w.Header().Set(api.HeaderCluster, id)
	if named := r.Header.Get(api.HeaderCluster); named != "" && named != id {
		WriteProblem(w, r, api.ErrWrongCluster)
		return
	}
	if r.URL.Path == api.PathHealth {
		w.WriteHeader(http.StatusOK)
		return
	}
	n.mu.Lock()
	n.requests = append(n.requests, r.Method+" "+r.RequestURI)
	intercept := n.intercept
	n.mu.Unlock()
	if intercept != nil && intercept(w, r) {
		return
	}
	n.whileFrozen(r)
	n.Answer(w, r)
}

// Freeze makes the node behave like a suspended process: it accepts connections and requests, but sends nothing until
// Thaw.
func (n *Node) Freeze() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.frozen == nil {
		n.frozen = make(chan struct{})
	}
}

// Thaw ends Freeze.
func (n *Node) Thaw() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.frozen != nil {
		close(n.frozen)
		n.frozen = nil
	}
}

// whileFrozen waits until the node is not frozen or the client has disconnected.
func (n *Node) whileFrozen(r *http.Request) {
	n.mu.Lock()
	frozen := n.frozen
	n.mu.Unlock()
	if frozen == nil {
		return
	}
	select {
	case <-frozen:
	case <-r.Context().Done():
	case <-n.cluster.store.closing:
	}
}
