package replica

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
)

// ID identifies one replica of a group for ever. The upper half is the node, the lower half the metadata epoch of its
// placement. A replica that returns to a node has a larger ID than its predecessor, so messages and votes of the two cannot be
// confused.
type ID uint64

// MakeID returns the ID of a replica that was placed on node in the given metadata epoch.
func MakeID(node ring.NodeID, epoch uint32) ID { return ID(uint64(node)<<32 | uint64(epoch)) }

// Node returns the replica's node.
func (id ID) Node() ring.NodeID { return ring.NodeID(id >> 32) }

// Epoch returns the metadata epoch in which the replica was placed.
func (id ID) Epoch() uint32 { return uint32(id) }

func (id ID) String() string { return fmt.Sprintf("%d.%d", uint32(id>>32), uint32(id)) }

// Nodes returns the nodes of replicas, in their order.
func Nodes(ids []ID) []ring.NodeID {
	out := make([]ring.NodeID, len(ids))
	for i, id := range ids {
		out[i] = id.Node()
	}
	return out
}

// IsOn reports whether one of the replicas is on a node.
func IsOn(ids []ID, node ring.NodeID) bool {
	return slices.ContainsFunc(ids, func(id ID) bool { return id.Node() == node })
}

// HasQuorum reports whether the majority of a group runs.
func HasQuorum(voters []ring.NodeID, up map[ring.NodeID]bool) bool {
	running := 0
	for _, id := range voters {
		if up[id] {
			running++
		}
	}
	return 2*running > len(voters)
}
