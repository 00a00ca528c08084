package cluster

import (
	"context"

	"github.com/ringkv/ringkv/ring"
)

// TxnKey returns the key with which transaction IDs are signed, "" until the node is a member. Clients must not learn it.
func (n *Node) TxnKey() string {
	if s := n.router.State(); s != nil {
		return s.TxnKey()
	}
	return ""
}

// HasIncarnation reports whether the metadata group has given a node this incarnation. It needs no other node for the answer yes.
func (n *Node) HasIncarnation(ctx context.Context, node ring.NodeID, number uint64) (bool, error) {
	if s := n.router.State(); s != nil {
		if m, _ := s.Node(node); m.Incarnation >= number {
			return true, nil
		}
	}
	s, _, err := n.clusterState.read(ctx)
	if err != nil {
		return false, err
	}
	m, _ := s.Node(node)
	return m.Incarnation >= number, nil
}
