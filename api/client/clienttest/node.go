// Package clienttest runs a fake cluster for tests of programs that use package client. Its nodes listen on loopback, speak
// the HTTP API, and share one map in memory.
//
// It answers like a real cluster: keys, listings, transactions, locks, watches, and the routes that describe the cluster. Its clock
// stands still. Advance moves it, so that tests need not wait until keys and locks expire. Tests can also freeze nodes, change
// answers, break locks and invalidate cursors.
package clienttest

import (
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

// Partitions is the number of partitions of a Cluster.
const Partitions = 8

// Cluster is a set of nodes that share one map. It is safe for concurrent use.
type Cluster struct {
	Nodes []*Node

	hash *ring.Ring

	mu       sync.Mutex // guards what follows
	id       string
	now      time.Duration             // since New, moved by Advance
	answers  map[string]storedResponse // by idempotency key
	revision api.Version
	items    map[string]item
	txns     txns
	locks    map[string]*lock // that are held
	watches  watches
	leaders  []int // by partition: index into Nodes
	epoch    uint64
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
func New(n int) *Cluster {
	hash, err := ring.New(Partitions)
	if err != nil {
		panic(err) // Partitions is a power of two
	}
	c := &Cluster{id: "c0ffee", hash: hash, items: make(map[string]item), leaders: make([]int, Partitions), epoch: 1}
	c.txns.states, c.answers = make(map[string]api.TxnState), make(map[string]storedResponse)
	c.locks = make(map[string]*lock)
	c.watches = newWatches()
	for i := range n {
		node := &Node{Name: "n" + strconv.Itoa(i+1), cluster: c}
		node.Server = httptest.NewServer(node)
		c.Nodes = append(c.Nodes, node)
	}
	for p := range c.leaders {
		c.leaders[p] = p % n
	}
	return c
}

// NewHandler returns a one-node cluster without a listener, for a server of the caller that clients reach at addr.
func NewHandler(addr string) http.Handler {
	c := New(1)
	c.Nodes[0].Close()
	c.Nodes[0].Server = &httptest.Server{URL: "http://" + addr}
	return c.Nodes[0]
}

// Close stops all nodes.
func (c *Cluster) Close() {
	close(c.watches.closing)
	for _, n := range c.Nodes {
		n.Close()
	}
}

// SetID changes the cluster's id, which is "c0ffee" at first. Clients tell clusters apart by it.
func (c *Cluster) SetID(id string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.id = id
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
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.Nodes[c.leaders[c.hash.Partition([]byte(key))]]
}

// MoveLeaders makes the node with this index lead all partitions.
func (c *Cluster) MoveLeaders(node int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for p := range c.leaders {
		c.leaders[p] = node
	}
	c.epoch++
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
	n.cluster.mu.Lock()
	id := n.cluster.id
	n.cluster.mu.Unlock()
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
	case <-n.cluster.watches.closing:
	}
}

// Answer sends the cluster's own response to r. A function given to Intercept can call it, and then change or break
// the response.
func (n *Node) Answer(w http.ResponseWriter, r *http.Request) { n.route(w, r) }
