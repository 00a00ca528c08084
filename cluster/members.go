package cluster

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/meta"
	"github.com/ringkv/ringkv/cluster/monitor"
	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/ring"
)

// Member is a node of the cluster with what this node has heard of it.
type Member struct {
	meta.Node
	Alive    bool
	Replicas int    // that it has now, complete and with a vote
	Leaders  int    // that it leads, as far as known here
	Security string // Config.Security of the node, as last heard; "" if it does not tell
}

// Description is the cluster as this node knows it.
type Description struct {
	ClusterID  string
	Epoch      uint32
	Partitions int
	Replicas   int
	Members    []Member // by name
}

// Place is where a partition is, in names.
type Place struct {
	Partition ring.PartitionID
	Replicas  []string
	Leader    string // "" while none is known
}

// members describes the members of the cluster, and changes what they are to do.
type members struct {
	*localNode
	router       *router.Router
	clusterState *clusterState
	monitor      *monitor.Monitor
}

func (m *members) describe() (Description, error) {
	s := m.router.State()
	if s == nil {
		return Description{}, ErrNotMember
	}
	return m.describeState(s), nil
}

func (m *members) describeState(s *meta.State) Description {
	replicas, leaders := make(map[ring.NodeID]int), make(map[ring.NodeID]int)
	for p, nodes := range m.monitor.Holders(m.ctx, s) {
		for _, id := range nodes {
			replicas[id]++
		}
		leaders[m.router.Leader(ring.PartitionID(p))]++
	}
	security := m.heardSecurity()
	d := Description{ClusterID: s.ClusterID, Epoch: s.Epoch, Partitions: s.Partitions, Replicas: s.Replicas}
	for _, node := range s.Nodes {
		alive := node.State != meta.Left && m.alive(node.ID)
		d.Members = append(d.Members, Member{Node: node, Alive: alive, Replicas: replicas[node.ID], Leaders: leaders[node.ID], Security: security[node.ID]})
	}
	slices.SortFunc(d.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return d
}

func (m *members) places() ([]Place, uint32, error) {
	s := m.router.State()
	if s == nil {
		return nil, 0, ErrNotMember
	}
	out := make([]Place, s.Partitions)
	for p, nodes := range m.monitor.Holders(m.ctx, s) {
		out[p] = m.place(s, ring.PartitionID(p), nodes)
	}
	return out, s.Epoch, nil
}

func (m *members) locate(key []byte) (Place, error) {
	p, err := m.router.Partition(key)
	if err != nil {
		return Place{}, err
	}
	s := m.router.State()
	return m.place(s, p, m.monitor.Holders(m.ctx, s)[p]), nil
}

func (m *members) place(s *meta.State, p ring.PartitionID, nodes []ring.NodeID) Place {
	place := Place{Partition: p, Replicas: make([]string, 0, len(nodes))}
	for _, id := range nodes {
		if node, ok := s.Node(id); ok {
			place.Replicas = append(place.Replicas, node.Name)
		}
	}
	if node, ok := s.Node(m.router.Leader(p)); ok {
		place.Leader = node.Name
	}
	return place
}

// alive reports whether a member seems alive: gossip says so, and this node has a stream to it, or had one in the last 3 s, or
// another node reaches it.
func (m *members) alive(id ring.NodeID) bool {
	if id == m.self() {
		return true
	}
	if !m.connected(id) && m.router.RelayTo(id) == 0 {
		return false
	}
	for _, g := range m.gossip.Members() {
		if g.Node == id && g.Alive {
			return true
		}
	}
	return false
}

func (m *members) find(ctx context.Context, idOrName string) (ring.NodeID, error) {
	if !m.isMember() {
		return 0, ErrNotMember
	}
	s, _, err := m.clusterState.read(ctx) // a name passes to a new node when a disk is replaced
	if err != nil {
		return 0, router.ReadError(err)
	}
	return s.Find(idOrName)
}

func (m *members) drain(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, meta.WhileOthersRun((*meta.State).Drain, m.alive))
}

func (m *members) remove(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, meta.WhileOthersRun((*meta.State).Remove, m.alive))
}

func (m *members) refill(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, (*meta.State).Undrain)
}

func (m *members) change(ctx context.Context, id ring.NodeID, fn func(*meta.State, ring.NodeID) (*meta.State, error)) (Member, error) {
	if !m.isMember() {
		return Member{}, ErrNotMember
	}
	s, err := m.clusterState.change(ctx, func(s *meta.State) (*meta.State, error) { return fn(s, id) })
	if err != nil {
		return Member{}, err
	}
	all := m.describeState(s).Members
	return all[slices.IndexFunc(all, func(m Member) bool { return m.ID == id })], nil
}

// heardSecurity returns what the nodes that gossip sees alive say about their security.
func (m *members) heardSecurity() map[ring.NodeID]string {
	heard := make(map[ring.NodeID]string)
	for _, member := range m.gossip.Members() {
		if member.Alive {
			heard[member.Node] = member.Security
		}
	}
	return heard
}
