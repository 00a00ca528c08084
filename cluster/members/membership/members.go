package membership

import (
	"cmp"
	"context"
	"slices"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/status/monitor"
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

// Members describes the members of the cluster, and changes what they are to do.
type Members struct {
	proc     *local.Process
	router   *router.Router
	state    *ClusterState
	liveness *Liveness
	monitor  *monitor.Monitor
	groups   *Groups
	copyRate int64 // the bytes a second that every node receives in a Plan
}

// NewMembers returns Members.
func NewMembers(p *local.Process, r *router.Router, s *ClusterState, l *Liveness, m *monitor.Monitor, g *Groups, copyRate int64) *Members {
	return &Members{p, r, s, l, m, g, copyRate}
}

// Describe returns what this node knows of the cluster. While replicas move, it asks the other nodes where they are, as Places and Locate
// do. That takes a second if one does not answer. Error: ErrNotMember.
func (m *Members) Describe() (Description, error) {
	s := m.router.State()
	if s == nil {
		return Description{}, router.ErrNotMember
	}
	return m.describeState(s), nil
}

func (m *Members) describeState(s *meta.State) Description {
	replicas, leaders := make(map[ring.NodeID]int), make(map[ring.NodeID]int)
	for p, nodes := range m.monitor.Holders(m.proc.Context(), s) {
		for _, id := range nodes {
			replicas[id]++
		}
		leaders[m.router.Leader(ring.PartitionID(p))]++
	}
	security := m.liveness.heardSecurity()
	d := Description{ClusterID: s.ClusterID, Epoch: s.Epoch, Partitions: s.Partitions, Replicas: s.Replicas}
	for _, node := range s.Nodes {
		alive := node.State != meta.Left && m.liveness.Alive(node.ID)
		d.Members = append(d.Members, Member{Node: node, Alive: alive, Replicas: replicas[node.ID], Leaders: leaders[node.ID], Security: security[node.ID]})
	}
	slices.SortFunc(d.Members, func(a, b Member) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return d
}

// Places returns where every partition is, and the epoch of that knowledge. Error: ErrNotMember.
func (m *Members) Places() ([]Place, uint32, error) {
	s := m.router.State()
	if s == nil {
		return nil, 0, router.ErrNotMember
	}
	out := make([]Place, s.Partitions)
	for p, nodes := range m.monitor.Holders(m.proc.Context(), s) {
		out[p] = m.place(s, ring.PartitionID(p), nodes)
	}
	return out, s.Epoch, nil
}

// Locate returns where a key is. Error: ErrNotMember.
func (m *Members) Locate(key []byte) (Place, error) {
	p, err := m.router.Partition(key)
	if err != nil {
		return Place{}, err
	}
	s := m.router.State()
	return m.place(s, p, m.monitor.Holders(m.proc.Context(), s)[p]), nil
}

func (m *Members) place(s *meta.State, p ring.PartitionID, nodes []ring.NodeID) Place {
	return Place{Partition: p, Replicas: s.Names(nodes), Leader: nameOf(s, m.router.Leader(p))}
}

// Find returns the node with an ID, in decimal, or else with a name: see meta.State.Find. Errors: ErrUnknownNode, ErrNotMember,
// ErrUnavailable.
func (m *Members) Find(ctx context.Context, idOrName string) (ring.NodeID, error) {
	s, err := m.state.readForClient(ctx) // a name passes to a new node when a disk is replaced
	if err != nil {
		return 0, err
	}
	return s.Find(idOrName)
}

// Moves asks the leaders which partitions are not where they belong, and returns them in order: after a change of members, all that
// it moves until they have arrived. Errors: ErrNotMember, ErrUnavailable if a partition has no leader.
func (m *Members) Moves(ctx context.Context) ([]monitor.Move, error) {
	s, err := m.state.readForClient(ctx)
	if err != nil {
		return nil, err
	}
	return m.groups.movesTo(ctx, s)
}

// Drain moves all replicas off a member. It stays a member and serves requests. Drain returns at once; Moves says what is left
// to do. Errors: ErrUnknownNode, ErrLeft, ErrLastNode, ErrNotMember if this node is none, and those of a write. It may be
// repeated.
func (m *Members) Drain(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, meta.WhileOthersRun((*meta.State).Drain, m.liveness.Alive))
}

// Remove moves all replicas off a member. Then the member stops and leaves the cluster. One that is dead leaves as soon as the
// others have its replicas. Remove returns at once. Errors: as Drain, but a member that has left is none.
func (m *Members) Remove(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, meta.WhileOthersRun((*meta.State).Remove, m.liveness.Alive))
}

// Refill cancels Drain and Remove until the node has left. Errors: as Drain.
func (m *Members) Refill(ctx context.Context, id ring.NodeID) (Member, error) {
	return m.change(ctx, id, (*meta.State).Undrain)
}

func (m *Members) change(ctx context.Context, id ring.NodeID, fn func(*meta.State, ring.NodeID) (*meta.State, error)) (Member, error) {
	if !m.proc.IsMember() {
		return Member{}, router.ErrNotMember
	}
	s, err := m.state.Change(ctx, func(s *meta.State) (*meta.State, error) { return fn(s, id) })
	if err != nil {
		return Member{}, err
	}
	all := m.describeState(s).Members
	return all[slices.IndexFunc(all, func(m Member) bool { return m.ID == id })], nil
}
