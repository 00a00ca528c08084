package client

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

// topology is an immutable snapshot of the cluster as the client knows it.
type topology struct {
	seeds []*endpoint // configured nodes, in order
	nodes []*endpoint // seeds and discovered nodes, without duplicates

	cluster     string               // id of the cluster that has named the discovered nodes; "" before the first refresh
	ring        *ring.Ring           // nil before the first refresh
	etag        string               // of the ring; "" before the first refresh
	leaders     []*endpoint          // by partition; nil if unknown
	replicas    [][]*endpoint        // by partition
	names       map[string]*endpoint // by node name
	confirmedAt time.Time            // when a node last sent or confirmed it
}

// withRing returns t with a new ring and new nodes. It fails if the number of partitions is invalid.
func (t *topology) withRing(r *api.Ring, cluster, etag string, names map[string]*endpoint, now time.Time) (*topology, error) {
	hash, err := ring.New(len(r.Partitions))
	if err != nil {
		return nil, err
	}
	next := &topology{
		seeds: t.seeds, nodes: mergeNodes(t.seeds, names), cluster: cluster, ring: hash, etag: etag, names: names, confirmedAt: now,
		leaders:  make([]*endpoint, len(r.Partitions)),
		replicas: make([][]*endpoint, len(r.Partitions)),
	}
	for _, p := range r.Partitions {
		if int(p.ID) < len(next.leaders) {
			next.leaders[p.ID] = names[p.Leader]
			next.replicas[p.ID] = lookUp(names, p.Replicas)
		}
	}
	return next, nil
}

// confirmed returns t with a new confirmedAt.
func (t *topology) confirmed(now time.Time) *topology {
	next := *t
	next.confirmedAt = now
	return &next
}

// hasForeign reports whether a discovered address leads to another cluster.
func (t *topology) hasForeign() bool {
	return slices.ContainsFunc(t.nodes, func(e *endpoint) bool { return e.foreign.Load() })
}

// mergeNodes returns seeds and the endpoints in names without duplicates.
func mergeNodes(seeds []*endpoint, names map[string]*endpoint) []*endpoint {
	nodes := slices.Clone(seeds)
	for _, e := range names {
		if !slices.Contains(nodes, e) {
			nodes = append(nodes, e)
		}
	}
	return nodes
}

// describe returns the addresses of nodes, with their names where they are known.
func (t *topology) describe(nodes []*endpoint) []string {
	out := make([]string, len(nodes))
	for i, e := range nodes {
		out[i] = e.addr
		for name, known := range t.names {
			if known == e {
				out[i] = fmt.Sprintf("%s (%s)", e.addr, name)
			}
		}
	}
	return out
}

func lookUp(names map[string]*endpoint, wanted []string) []*endpoint {
	found := make([]*endpoint, 0, len(wanted))
	for _, name := range wanted {
		if e := names[name]; e != nil {
			found = append(found, e)
		}
	}
	return found
}

// route is the order in which one call tries nodes.
type route struct {
	first []*endpoint // preferred: the leader, or a replica for stale reads
	nodes []*endpoint // all
	start int         // index in nodes at which to begin
	tried []*endpoint // in this round
}

// route plans the attempts of cl. It starts a refresh if the ring is older than Config.RefreshInterval.
func (c *Client) route(cl *call) route {
	t := c.topo.Load()
	c.probeFailed(t.nodes)
	if c.cfg.Direct {
		return route{nodes: t.nodes}
	}
	if time.Since(t.confirmedAt) > c.cfg.RefreshInterval {
		c.refreshSoon()
	}
	start := c.nextStart()
	r := route{nodes: t.nodes, start: start}
	if t.ring == nil || cl.routingKey == "" {
		return r
	}
	p := t.ring.Partition([]byte(cl.routingKey))
	if replicas := t.replicas[p]; cl.stale && len(replicas) > 0 {
		i := start % len(replicas)
		r.first = replicas[i : i+1]
	} else if t.leaders[p] != nil {
		r.first = t.leaders[p : p+1]
		if cl.isTxn && len(t.leaders) == 1 {
			r.first = []*endpoint{coordinator(t.leaders[p], replicas), t.leaders[p]}
		}
	}
	return r
}

// nextStart returns the index of the node at which a call begins. Until the client knows its cluster that is the first one, so that all
// clients with the same Config.Nodes choose the same cluster.
func (c *Client) nextStart() int {
	if c.cluster.Load() == nil && c.topo.Load().ring == nil {
		return 0
	}
	return int(c.rotation.Add(1))
}

// next returns the next node to try: the preferred one, then other healthy nodes, then failed nodes. After the last
// node it starts another round.
func (r *route) next() *endpoint {
	e := r.untried(true)
	if e == nil {
		e = r.untried(false)
	}
	if e == nil {
		r.tried = r.tried[:0]
		e = r.untried(false)
	}
	r.tried = append(r.tried, e)
	return e
}

// untried returns the best node that has not been tried in this round, nil if there is none.
func (r *route) untried(healthy bool) *endpoint {
	start := r.start % len(r.nodes)
	for _, nodes := range [...][]*endpoint{r.first, r.nodes[start:], r.nodes[:start]} {
		for _, e := range nodes {
			if !slices.Contains(r.tried, e) && (!healthy || e.healthy()) {
				return e
			}
		}
	}
	return nil
}

// hasUntried reports whether a node has not been tried in this round.
func (r *route) hasUntried() bool { return len(r.tried) < len(r.nodes) }
