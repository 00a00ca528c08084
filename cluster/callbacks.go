package cluster

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/network/wire"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// The worker, the transport and the router are built before the parts that consume their events, and call these methods. None is called
// before begin, when all parts exist.

// onState is called by the worker when the cluster state has changed.
func (n *Node) onState(s *meta.State) {
	n.router.SetState(s)
	n.addresses.DialMembers()
	n.incarnation.Check(s)
	n.router.AnnounceSoon()
}

// onLead is called by the worker when a replica hears of another leader of its group.
func (n *Node) onLead(p ring.PartitionID, leader replica.ID, term uint64) {
	n.router.Learn(p, leader.Node(), term)
	if p == ring.MetaPartition {
		n.addresses.SetMetaLeader(leader.Node())
	}
	if leader.Node() == n.ID() {
		n.router.AnnounceSoon()
	}
}

// onPeer is called by the transport when a stream to a node is up or gone.
func (n *Node) onPeer(id ring.NodeID, connected bool) {
	n.router.StreamChanged()
	if !connected {
		n.executor.Do(func(w *worker.Worker) { w.NodeDisconnected(id) })
		return
	}
	n.duplicates.StreamAccepted(id)
	n.gossip.Repeat()
	n.executor.Do(func(w *worker.Worker) { w.NodeConnected(id) })
	n.router.AnnounceSoon()
}

// streamIdentity is who this node is on new streams. A quarantined node is nobody, so it has none.
func (n *Node) streamIdentity() transport.Identity {
	if n.duplicates.Quarantined() {
		return transport.Identity{}
	}
	id := n.proc.Identity()
	return transport.Identity{Cluster: id.ClusterID, Node: id.Node}
}

// invite returns the name of the member that this node dials, if it knows it, and this node's gossip address.
func (n *Node) invite(to ring.NodeID) (name, gossip string) {
	if s := n.router.State(); s != nil {
		m, _ := s.Node(to)
		name = m.Name
	}
	return name, n.gossipAddr()
}

func (n *Node) onStreamRefused(id ring.NodeID)          { n.duplicates.StreamRefused(id) }
func (n *Node) onHigherLevel(level feature.Level) error { return n.upgrades.Adopt(level) }

// answerInline answers the requests of other nodes that must wait for nothing.
func (n *Node) answerInline(from ring.NodeID, method uint8, body []byte) (resp []byte, ok bool) {
	if router.Number(method) == router.NumberProbe {
		return n.balancer.Answer(from, body), true
	}
	return n.executor.AnswerReadIndex(from, method, body)
}

func (n *Node) onReach(r worker.Reachability) {
	n.executor.Do(func(w *worker.Worker) { w.SetReachability(r) })
}

// leading returns the groups that this node leads. The router learns them in the worker's turn: after that turn the worker may
// already have reported the loss of one, which must not be overwritten.
func (n *Node) leading() []wire.Leader {
	if !n.proc.IsMember() {
		return nil
	}
	led, err := executor.Ask(n.ctx, n.executor, func(w *worker.Worker) (led []wire.Leader) {
		w.Led(func(p ring.PartitionID, term uint64) {
			n.router.Learn(p, n.ID(), term)
			led = append(led, wire.Leader{Partition: uint16(p), Term: term})
		})
		return led
	})
	if err != nil {
		return nil
	}
	return led
}

// outbox sends what the worker has to send.
type outbox struct{ n *Node }

var _ worker.Outbox = outbox{}

func (o outbox) Send(to ring.NodeID, group ring.PartitionID, m *raftpb.Message) bool {
	return o.n.peers.QueueRaft(to, uint16(group), m)
}

func (o outbox) Flush() { o.n.peers.Flush() }

func (o outbox) SendSnapshot(s worker.OutgoingSnapshot) {
	o.n.snapshots.Send(s, func(ok bool) {
		o.n.executor.Do(func(w *worker.Worker) { w.SnapshotSent(s, ok) })
	})
}
