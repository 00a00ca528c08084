package meta

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

var (
	// ErrNameTaken is returned when a node asks for the name of a member that is alive.
	ErrNameTaken = errors.New("name is taken")
	// ErrWrongCluster is returned when a node belongs to another cluster.
	ErrWrongCluster = errors.New("node belongs to another cluster")
	// ErrLeft is returned for a node that has left the cluster.
	ErrLeft = errors.New("node has left the cluster")
	// ErrUnknownNode is returned for a node ID that was never assigned.
	ErrUnknownNode = errors.New("no such node")
	// ErrAlive is returned by SetForgotten for an incarnation that may still be running.
	ErrAlive = errors.New("incarnation is not known to be dead")
	// ErrLastNode is returned when no other node can take over the replicas of a drained one.
	ErrLastNode = errors.New("it is the last one that holds data; start another one first")
	// ErrNoChange is returned when the State is already as requested. Nothing needs to be written.
	ErrNoChange = errors.New("nothing to change")
)

// Bootstrap returns the State of a new cluster with these nodes. Node IDs count from 1, and all replicas have epoch 1. The placement is
// that of ring.Regroup. It returns ErrNameTaken if two nodes have the same name.
func Bootstrap(clusterID string, partitions, replicas int, founders ...Node) (*State, error) {
	if _, err := ring.New(partitions); err != nil {
		return nil, err
	}
	if replicas < 1 {
		return nil, fmt.Errorf("replicas is %d, must be at least 1", replicas)
	}
	s := &State{ClusterID: clusterID, Partitions: partitions, Replicas: replicas}
	for _, n := range founders {
		for _, other := range s.Nodes {
			if other.Name == n.Name {
				return nil, fmt.Errorf("%w: the nodes at %s and %s are both called %q; give each its own --name", ErrNameTaken, other.Peer, n.Peer, n.Name)
			}
		}
		s.LastNode++
		n.ID, n.State, n.Meta = s.LastNode, Active, replica.MakeID(s.LastNode, 1)
		s.Nodes = append(s.Nodes, n)
	}
	s.Placement = make([][]replica.ID, partitions)
	return s.placeBy(ring.Regroup)
}

// JoinRequest describes a node that asks to join, or that restarts with new addresses.
type JoinRequest struct {
	ClusterID string `json:"cluster_id,omitempty"` // empty on the first join
	UUID      string `json:"uuid"`
	Name      string `json:"name"`
	HTTP      string `json:"http"`
	Peer      string `json:"peer"`
	Gossip    string `json:"gossip"`
	Zone      string `json:"zone,omitempty"`
	Weight    uint32 `json:"weight"`
}

// Node returns the member that a asks to be, without an ID and a state.
func (a JoinRequest) Node() Node {
	return Node{UUID: a.UUID, Name: a.Name, HTTP: a.HTTP, Peer: a.Peer, Gossip: a.Gossip, Zone: a.Zone, Weight: a.Weight}
}

// Admit adds a node, or updates the addresses, zone and weight of a member. If another member has the node's name, the node is
// refused while that member is alive. If it is dead, the new node replaces it: a machine that returns with an empty disk is a new
// node with the old name. The caller must check that no group needs the dead member.
func (s *State) Admit(a JoinRequest, alive func(ring.NodeID) bool) (*State, Node, error) {
	if a.ClusterID != "" && a.ClusterID != s.ClusterID {
		return nil, Node{}, fmt.Errorf("%w: it has cluster id %s, this one is %s; start it with an empty data directory to make it a new node",
			ErrWrongCluster, a.ClusterID, s.ClusterID)
	}
	c := s.clone()
	if a.Zone != "" && !slices.ContainsFunc(s.Present(), func(n Node) bool { return n.Zone != "" }) {
		c.ZonesPending = true
	}
	for i := range c.Nodes {
		n := &c.Nodes[i]
		if n.UUID == a.UUID {
			if n.State == Left {
				return nil, Node{}, fmt.Errorf("%w: node %s (%s); start it with an empty data directory to make it a new node", ErrLeft, n.Name, n.UUID)
			}
			return c.update(i, a)
		}
		if n.Name != a.Name || n.State == Left {
			continue
		}
		if alive(n.ID) {
			return nil, Node{}, fmt.Errorf("%w: node %q (%s) at %s has it and is alive; choose another --name, or stop that node first if this one "+
				"replaces it. If this one was meant for another cluster, check --join",
				ErrNameTaken, n.Name, n.UUID, n.HTTP)
		}
		n.State, n.Removing = Left, false
	}
	c.LastNode++
	n := a.Node()
	n.ID, n.State, n.Meta = c.LastNode, Joining, replica.MakeID(c.LastNode, c.Epoch+1)
	c.Nodes = append(c.Nodes, n)
	next, err := c.updatePlacement()
	return next, n, err
}

func (s *State) update(i int, a JoinRequest) (*State, Node, error) {
	n := s.Nodes[i]
	was := n
	n.HTTP, n.Peer, n.Gossip, n.Zone, n.Weight = a.HTTP, a.Peer, a.Gossip, a.Zone, a.Weight
	if n == was {
		return nil, n, ErrNoChange
	}
	s.Nodes[i] = n
	if n.Zone == was.Zone && n.Weight == was.Weight {
		s.Epoch++
		return s, n, nil
	}
	next, err := s.updatePlacement()
	return next, n, err
}

// StartIncarnation assigns the next incarnation to a new process of a node.
func (s *State) StartIncarnation(id ring.NodeID, instanceID string) (*State, uint64, error) {
	var incarnation uint64
	c, err := s.change(id, (*State).raiseEpoch, func(n *Node) bool {
		n.Incarnation++
		n.InstanceID = instanceID
		incarnation = n.Incarnation
		return true
	})
	return c, incarnation, err
}

// SetForgotten records that all groups have forgotten the incarnations of a node below first. The current incarnation of a member
// cannot be forgotten. It returns ErrAlive for that one.
func (s *State) SetForgotten(id ring.NodeID, first uint64) (*State, error) {
	c := s.clone()
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })
	if i < 0 {
		return nil, fmt.Errorf("%w: %d", ErrUnknownNode, id)
	}
	n := &c.Nodes[i]
	switch {
	case first > n.FirstLive():
		return nil, fmt.Errorf("%w: node %s, %d", ErrAlive, n.Name, first-1)
	case first <= n.ForgottenBelow:
		return nil, ErrNoChange
	}
	n.ForgottenBelow = first
	return c.raiseEpoch()
}

// Activate makes a joining node active. The caller has checked that the node has all its replicas.
func (s *State) Activate(id ring.NodeID) (*State, error) {
	return s.change(id, (*State).raiseEpoch, func(n *Node) bool {
		was := n.State
		n.State = Active
		return was == Joining
	})
}

// SetDown marks a node as down or up. The replicas of a node that is down are placed on other nodes. Once it is up, it gets the
// same partitions again.
func (s *State) SetDown(id ring.NodeID, down bool) (*State, error) {
	place := (*State).placeAsBefore
	if down {
		place = func(c *State) (*State, error) { return c.placeWithout(id) }
	}
	return s.change(id, place, func(n *Node) bool {
		ok := n.Down != down
		n.Down = down
		return ok
	})
}

// Drain moves all replicas off a node. It stays a member and serves requests.
func (s *State) Drain(id ring.NodeID) (*State, error) { return s.drain(id, false) }

// Remove drains a node, which then leaves the cluster. It returns ErrNoChange if the node has already left.
func (s *State) Remove(id ring.NodeID) (*State, error) {
	if n, ok := s.Node(id); ok && n.State == Left {
		return nil, ErrNoChange
	}
	return s.drain(id, true)
}

func (s *State) drain(id ring.NodeID, remove bool) (*State, error) {
	placeOnOthers := func(c *State) (*State, error) {
		if slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.acceptsReplicas() && !n.Down }) {
			return c.placeWithout(id)
		}
		n, _ := c.Node(id)
		return nil, fmt.Errorf("node %s: %w", n.Name, ErrLastNode)
	}
	return s.change(id, placeOnOthers, func(n *Node) bool {
		changed := n.State != Draining || remove && !n.Removing
		n.State, n.Removing = Draining, n.Removing || remove
		return changed
	})
}

// Undrain cancels Drain and Remove. The node gets the same partitions again, and is joining until it has them.
func (s *State) Undrain(id ring.NodeID) (*State, error) {
	return s.change(id, (*State).placeAsBefore, func(n *Node) bool {
		drained := n.State == Draining
		n.State, n.Removing = Joining, false
		return drained
	})
}

// Leave ends the membership of a node after Remove. The caller has checked that the node has stopped and that no group depends on
// its replicas.
func (s *State) Leave(id ring.NodeID) (*State, error) {
	return s.change(id, (*State).updatePlacement, func(n *Node) bool {
		removing := n.Removing
		n.State, n.Removing = Left, false
		return removing
	})
}

func (s *State) raiseEpoch() (*State, error) {
	s.Epoch++
	return s, nil
}

// change returns a copy of s with one member changed by fn, and completed by finish, which must raise the epoch. fn returns false if
// there is nothing to change; then the copy is dropped.
func (s *State) change(id ring.NodeID, finish func(*State) (*State, error), fn func(*Node) bool) (*State, error) {
	c := s.clone()
	i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.ID == id })
	switch {
	case i < 0:
		return nil, fmt.Errorf("%w: %d", ErrUnknownNode, id)
	case c.Nodes[i].State == Left:
		return nil, fmt.Errorf("%w: node %s", ErrLeft, c.Nodes[i].Name)
	case !fn(&c.Nodes[i]):
		return nil, ErrNoChange
	}
	return finish(c)
}
