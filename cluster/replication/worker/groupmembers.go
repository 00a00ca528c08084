package worker

import (
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// GroupMembers are the nodes of a raft group, as one of its replicas knows them. They travel between nodes as JSON.
type GroupMembers struct {
	Partition ring.PartitionID `json:"p"`
	Leads     bool             `json:"l,omitempty"` // this node leads the group
	Replica   replica.ID       `json:"r,omitempty"` // this node's replica, unless it leads
	Voters    []ring.NodeID    `json:"v"`
	Outgoing  []ring.NodeID    `json:"o,omitempty"` // nodes that vote as well until the change of members under way has ended
	Behind    []ring.NodeID    `json:"b,omitempty"` // members that do not get entries as they come, as the leader knows
	Learners  []ring.NodeID    `json:"n,omitempty"` // members that do not vote yet, or no more
	Damaged   []ring.NodeID    `json:"d,omitempty"` // members whose replicas are damaged or halted: this one, and those that told the leader
	Joint     bool             `json:"j,omitempty"` // a change of the members is under way
	Keys      uint64           `json:"k,omitempty"`
	Bytes     uint64           `json:"s,omitempty"` // of keys and values

	Incoming  []ring.NodeID `json:"incoming,omitempty"`  // those of Voters that got their votes by the change under way
	Receiving []ring.NodeID `json:"receiving,omitempty"` // members that receive or install a copy
	Replaying []ring.NodeID `json:"replaying,omitempty"` // those of Behind that have a copy, and get the entries that were written meanwhile
	Paced     bool          `json:"paced,omitempty"`     // writes wait for a copy, or have lately

	// Of a group that this node leads; Locks and Txns only after AddContention:
	Locks     []WaitingLock `json:"locks,omitempty"`      // that clients wait for
	HeldLocks int           `json:"held_locks,omitempty"` // client locks with a holder
	Txns      []OpenTxn     `json:"txns,omitempty"`
}

// GroupMembers lists the groups that this node leads, those for which it knows no leader, those whose members are not where they
// belong, and those whose replica here is damaged. Others know the members of the rest: from their leaders, or from the placement.
// The metadata group is among them.
func (w *Worker) GroupMembers() []GroupMembers {
	var out []GroupMembers
	for _, g := range w.replicas.sorted {
		leads := g.rep.Serving()
		if !leads && g.rep.Leader() != 0 && g.isPlaced() && g.healthy() {
			continue
		}
		m := GroupMembers{Partition: g.id, Leads: leads, Voters: nodesOf(g.rep.Conf().GetVoters())}
		if former := nodesOf(g.rep.Conf().GetVotersOutgoing()); len(former) > 0 {
			m.Outgoing, m.Incoming = replica.Without(former, m.Voters...), replica.Without(m.Voters, former...)
		}
		if !g.healthy() {
			m.Damaged = []ring.NodeID{w.cfg.Node}
		}
		if leads {
			g.describeLed(&m)
		} else {
			m.Replica = g.rep.ID()
		}
		out = append(out, m)
	}
	return out
}

// isPlaced reports whether a group has exactly the members of its placement, as the replica here knows them.
func (g *group) isPlaced() bool {
	if g.host.placement.state == nil {
		return true
	}
	conf, t := g.rep.Conf(), g.host.placement.target(g.id)
	return len(conf.GetVotersOutgoing()) == 0 && onNodes(conf.GetVoters(), t.Voters) && onNodes(conf.GetLearners(), t.Learners)
}

// onNodes reports whether members are on the nodes of wanted.
func onNodes(members []uint64, wanted []replica.ID) bool {
	on := nodesOf(members)
	return len(on) == len(wanted) && !slices.ContainsFunc(wanted, func(id replica.ID) bool { return !slices.Contains(on, id.Node()) })
}

func nodesOf(members []uint64) []ring.NodeID {
	out := make([]ring.NodeID, len(members))
	for i, id := range members {
		out[i] = replica.ID(id).Node()
	}
	return out
}

// describeLed adds what only the leader of a group knows.
func (g *group) describeLed(m *GroupMembers) {
	m.Behind, m.Joint = g.behind(), len(g.rep.Conf().GetVotersOutgoing()) > 0
	m.Learners = nodesOf(g.rep.Conf().GetLearners())
	g.rep.Members(func(id replica.ID, member replica.Member) {
		if member.Condition != replica.Healthy {
			m.Damaged = append(m.Damaged, id.Node())
		}
		switch {
		case g.lead.copies[id.Node()] == nil:
		case g.lead.replays(member):
			m.Replaying = append(m.Replaying, id.Node())
		default:
			m.Receiving = append(m.Receiving, id.Node())
		}
	})
	slices.Sort(m.Damaged)
	slices.Sort(m.Receiving)
	slices.Sort(m.Replaying)
	m.Behind = append(m.Behind, m.Replaying...)
	m.Paced = g.lead.pacing()
	meta := g.part.Meta()
	m.Keys, m.Bytes = meta.Live()
	m.HeldLocks, _ = g.part.Leases().Count()
}

// behind lists the members that raft still probes or sends a snapshot to. Whether a member was active lately says nothing here: raft
// forgets that at every check of the quorum.
func (g *group) behind() []ring.NodeID {
	var out []ring.NodeID
	conf := g.rep.Conf()
	for _, v := range slices.Concat(conf.GetVoters(), replica.Without(conf.GetVotersOutgoing(), conf.GetVoters()...), conf.GetLearners()) {
		id := replica.ID(v)
		if id == g.rep.ID() {
			continue
		}
		current := false
		g.rep.Members(func(member replica.ID, m replica.Member) {
			current = current || member == id && m.Replicating
		})
		if !current {
			out = append(out, id.Node())
		}
	}
	return out
}
