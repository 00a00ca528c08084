// Package meta defines the cluster metadata: the members and the placement of all replicas. State is an immutable value, and every
// change is a function that returns a new State. The metadata group stores it as JSON under one key and replaces it by
// compare-and-set, so concurrent changes cannot overwrite each other. Every node has a replica of that group; N of them are voters,
// spread over the zones.
//
//	Admit ──► joining ──Activate──► active ──Drain, Remove──► draining ──Leave, after Remove──► left
//	             ▲                                               │
//	             └───────────────────── Undrain ─────────────────┘
//
// Any member moves to left if a new node takes its name while it is dead. SetDown does not change the state: it places the replicas
// of a dead node elsewhere if N other nodes are up.
//
// Every change raises the epoch. Node IDs, incarnations and replica IDs are never reused. left is final. At least one member is not
// draining.
//
// Leaders reconfigure their groups step by step, so groups and nodes may be several epochs behind. That is safe. If a majority of
// the metadata group's voters lose their disks, the members can no longer change, but the partitions still serve requests.
//
// The package does no I/O and reads no clock. Information from gossip is passed as an argument.
package meta

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// NodeState is the state of a member.
type NodeState string

// The states of a member.
const (
	Joining  NodeState = "joining"  // its replicas are being created
	Active   NodeState = "active"   // has all its replicas
	Draining NodeState = "draining" // its replicas are moving to other nodes
	Left     NodeState = "left"     // final; to return, the node must join as a new one
)

// Node is a member.
type Node struct {
	ID       ring.NodeID `json:"id"`
	UUID     string      `json:"uuid"`
	Name     string      `json:"name"`
	HTTP     string      `json:"http"`   // host:port of the API, as reached by other nodes
	Peer     string      `json:"peer"`   // host:port of the peer port
	Gossip   string      `json:"gossip"` // host:port of the gossip port
	Zone     string      `json:"zone,omitempty"`
	Weight   uint32      `json:"weight"`
	State    NodeState   `json:"state"`
	Down     bool        `json:"down,omitempty"`     // dead for so long that its replicas are placed elsewhere
	Removing bool        `json:"retiring,omitempty"` // leaves after draining
	Meta     replica.ID  `json:"meta"`               // its replica of the metadata group
	// Incarnation counts the node's starts as a member. A process stores its new number here before it uses it, so it is unique.
	Incarnation uint64 `json:"incarnation,omitempty"`
	InstanceID  string `json:"run,omitempty"` // random ID of the process with this incarnation
	// ForgottenBelow is the first incarnation whose transactions groups may still remember. All groups have forgotten those before it
	// (rule R11 of the commit protocol).
	ForgottenBelow uint64 `json:"swept,omitempty"`
}

// FirstLive is the first incarnation that may still begin transactions: the present one, or the next of a node that left.
func (n *Node) FirstLive() uint64 { return n.Incarnation + uint64(oneIf(n.State == Left)) }

// State describes the members and the placement. It is immutable: changes return a new State.
type State struct {
	ClusterID  string         `json:"cluster_id"`
	Partitions int            `json:"partitions"` // never changes
	Replicas   int            `json:"replicas"`   // N: replicas of a partition, fewer if there are fewer nodes
	Epoch      uint32         `json:"epoch"`      // raised by every change
	LastNode   ring.NodeID    `json:"last_node"`  // highest ID ever assigned
	Nodes      []Node         `json:"nodes"`      // ordered by ID, including those that left
	Placement  [][]replica.ID `json:"placement"`  // by partition; the first replica is the preferred leader
	MetaVoters []replica.ID   `json:"meta_voters"`

	// Former lists, by partition, the nodes that get it back when members that are down or draining return. It is nil while there are no
	// such members. It begins with the placement from before the first of them; after any other change of the placement it has only
	// those members. It only saves copies, so it may be dropped.
	Former [][]ring.NodeID `json:"former,omitempty"`

	// ZonesPending is set when the first node of a cluster without zones gets one, and until every node that takes replicas has one.
	// Meanwhile partitions ignore zones. Otherwise the first node with a zone would get a replica of every partition.
	//
	// It is not derived from the nodes, because a cluster with zones must go on using them when a node starts without one.
	ZonesPending bool `json:"zones_pending,omitempty"`

	// FirstLevel is set only while a cluster forms: the highest feature level that all founders understand, 0 if one has not told. The
	// metadata group does not store it. All founders must store the same bytes, and those of release 0.9.0 leave it out.
	FirstLevel feature.Level `json:"first_level,omitempty"`
}

// Key is the key of the metadata partition that holds the State.
const Key = "cluster"

// Encode returns the stored form.
func (s *State) Encode() ([]byte, error) { return encode(s, "cluster state") }

func encode(v any, what string) ([]byte, error) {
	b, err := json.Marshal(v)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", what, err)
	}
	return b, nil
}

// Decode decodes the stored form.
func Decode(b []byte) (*State, error) {
	s := &State{}
	if err := json.Unmarshal(b, s); err != nil {
		return nil, fmt.Errorf("decode cluster state: %w", err)
	}
	if s.Partitions < 1 || len(s.Placement) != s.Partitions {
		return nil, fmt.Errorf("decode cluster state: %d partitions but %d placements", s.Partitions, len(s.Placement))
	}
	if s.Former != nil && len(s.Former) != s.Partitions {
		return nil, fmt.Errorf("decode cluster state: %d partitions but %d former placements", s.Partitions, len(s.Former))
	}
	return s, nil
}

// Node returns the member with this ID.
func (s *State) Node(id ring.NodeID) (Node, bool) {
	i, ok := slices.BinarySearchFunc(s.Nodes, id, func(n Node, id ring.NodeID) int { return int(n.ID) - int(id) })
	if !ok {
		return Node{}, false
	}
	return s.Nodes[i], true
}

// Names returns the names of those nodes that s has, in the order of ids.
func (s *State) Names(ids []ring.NodeID) []string {
	out := make([]string, 0, len(ids))
	for _, id := range ids {
		if n, ok := s.Node(id); ok {
			out = append(out, n.Name)
		}
	}
	return out
}

// Member returns the member with this UUID.
func (s *State) Member(uuid string) (Node, bool) {
	i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.UUID == uuid })
	if i < 0 {
		return Node{}, false
	}
	return s.Nodes[i], true
}

// Find returns the node with an ID, in decimal, or else the last one that got a name. That is the member with the name, unless it has
// left. IDs come first, so that an ID never means another node. Error: ErrUnknownNode.
func (s *State) Find(idOrName string) (ring.NodeID, error) {
	if id, err := strconv.ParseUint(idOrName, 10, 32); err == nil {
		if n, ok := s.Node(ring.NodeID(id)); ok {
			return n.ID, nil
		}
	}
	for _, n := range slices.Backward(s.Nodes) {
		if n.Name == idOrName {
			return n.ID, nil
		}
	}
	return 0, fmt.Errorf("%w: %.64q", ErrUnknownNode, idOrName)
}

// Present returns the members that have not left.
func (s *State) Present() []Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n Node) bool { return n.State == Left })
}

// Target returns the placement of a partition's group.
func (s *State) Target(p ring.PartitionID) replica.Target {
	if int(p) >= len(s.Placement) {
		return replica.Target{}
	}
	return replica.Target{Voters: s.Placement[p]}
}

// MetaTarget returns the placement of the metadata group. Every node has a replica, so that it can read the State locally. Only N
// of them vote.
func (s *State) MetaTarget() replica.Target {
	t := replica.Target{Voters: s.MetaVoters, AnyLeader: true}
	for _, n := range s.Nodes {
		if n.State != Left && !slices.Contains(s.MetaVoters, n.Meta) {
			t.Learners = append(t.Learners, n.Meta)
		}
	}
	return t
}

func (s *State) clone() *State {
	c := *s
	c.Nodes = slices.Clone(s.Nodes)
	c.Placement = slices.Clone(s.Placement)
	c.MetaVoters = slices.Clone(s.MetaVoters)
	c.Former = slices.Clone(s.Former)
	return &c
}
