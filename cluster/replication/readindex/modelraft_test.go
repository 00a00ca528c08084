package readindex_test

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// entry is an entry of a log. Each contains the configuration that holds after it.
type entry struct {
	term             uint64
	voters, outgoing []uint64
}

// member is a replica in a simplified raft. Two members exchange a message in one step, and a whole log is copied at once.
type member struct {
	node            *node
	group           *group
	id              replica.ID
	term            uint64
	durable         uint64     // term that is stored
	voted           replica.ID // in the durable term
	log             []entry    // replaced, never changed
	commit, applied int
	leading         bool
	leader          replica.ID          // of the term, 0 if it has not heard of one
	votes           map[replica.ID]bool // while it is a candidate
	match           map[replica.ID]int  // while it leads
}

// group has the facts about all members that the checks need.
type group struct {
	id        ring.PartitionID
	members   []*member
	epoch     uint32
	elected   uint64 // highest term with a leader
	committed int    // highest acknowledged index
}

// conf returns the applied configuration, last the last entry of the log.
func (m *member) conf() *entry { return &m.log[m.applied-1] }
func (m *member) last() *entry { return &m.log[len(m.log)-1] }

// majority reports whether the members for which has is true are a majority, in both halves of the configuration.
func (e *entry) majority(has func(replica.ID) bool) bool {
	for i, half := range [...][]uint64{e.voters, e.outgoing} {
		n := 0
		for _, id := range half {
			if has(replica.ID(id)) {
				n++
			}
		}
		if n <= len(half)/2 && (i == 0 || len(half) > 0) {
			return false
		}
	}
	return true
}

func (e *entry) voter(id replica.ID) bool {
	return slices.Contains(e.voters, uint64(id)) || slices.Contains(e.outgoing, uint64(id))
}

// publish updates tracker and term table, before anything else sees the effects of the step.
func (m *member) publish() {
	s := readindex.ReplicaState{Group: m.group.id, Replica: m.id, Term: m.term, Leading: m.leading, Leader: m.leader}
	if !m.leading && m.applied > 0 {
		s.Voters, s.Outgoing = m.conf().voters, m.conf().outgoing
	}
	if m.leading {
		s.Serving = m.applied > 0 && m.log[m.applied-1].term == m.term
		s.Commit, s.Applied = uint64(m.commit), uint64(m.applied)
		s.Voters, s.Outgoing = m.conf().voters, m.conf().outgoing
	}
	m.node.terms.Set(s.Group, s.Replica, s.Term)
	m.node.reads.Update(&s)
	m.node.act()
}

// move moves a replica to a later term.
func (m *member) move(term uint64) {
	m.term, m.leading, m.leader, m.votes = term, false, 0, nil
	m.publish()
}

// keep stores the term, with or without a vote.
func (m *member) keep(voted replica.ID) {
	if m.durable != m.term {
		m.durable, m.voted = m.term, 0
	}
	if voted != 0 {
		m.voted = voted
	}
}

// campaign starts an election. The candidate need not be a voter: it may be the only member with the newest log, so that no
// other can win.
func (m *member) campaign() {
	if m.applied == 0 || m.applied < m.commit { // its configuration could be two changes old
		return
	}
	m.move(m.term + 1)
	m.keep(m.id)
	m.votes = map[replica.ID]bool{m.id: true}
	m.count()
}

// vote makes m vote for a candidate if raft allows it.
func (m *member) vote(c *member) {
	if c.votes == nil || c.term < m.term {
		return
	}
	if m.term < c.term {
		m.move(c.term)
	}
	if m.durable == m.term && m.voted != 0 && m.voted != c.id {
		return
	}
	if len(m.log) > 0 && (m.last().term > c.last().term || m.last().term == c.last().term && len(m.log) > len(c.log)) {
		return
	}
	m.keep(c.id)
	c.votes[m.id] = true
	c.count()
}

// count ends an election once the candidate has a majority.
func (m *member) count() {
	if !m.conf().majority(func(id replica.ID) bool { return m.votes[id] }) {
		return
	}
	m.group.elected = max(m.group.elected, m.term)
	m.leading, m.leader, m.votes, m.match = true, m.id, nil, make(map[replica.ID]int)
	m.propose(*m.last())
}

// propose appends an entry to a leader's log.
func (m *member) propose(e entry) {
	e.term = m.term
	m.log = append(slices.Clone(m.log), e)
	m.publish()
	m.match[m.id] = len(m.log)
	m.advance()
}

// advance commits entries of the leader's term that a majority has.
func (m *member) advance() {
	for i := len(m.log); i > m.commit && m.log[i-1].term == m.term; i-- {
		if m.conf().majority(func(id replica.ID) bool { return m.match[id] >= i }) {
			m.commit = i
			m.publish()
			m.group.committed = max(m.group.committed, i)
		}
	}
}

func (m *member) apply() {
	m.applied = m.commit
	m.publish()
	if m.leading {
		m.advance()
	}
}

// replicate copies the leader's log to another member. A leader that meets a later term steps down.
func (m *member) replicate(to *member) {
	if to == m || !m.leading {
		return
	}
	if to.term > m.term {
		m.move(to.term)
		return
	}
	if to.term < m.term || to.votes != nil {
		to.move(m.term)
	}
	to.log, to.commit, to.leader = m.log, max(to.commit, m.commit), m.id
	to.keep(0)
	to.publish()
	m.match[to.id] = len(m.log)
	m.advance()
}

// reconfigure starts the next configuration change, if the last is applied.
func (m *member) reconfigure(t *rapid.T, w *world) {
	if m.last().term != m.term || m.applied < len(m.log) {
		return
	}
	next := entry{voters: m.conf().voters}
	if len(m.conf().outgoing) == 0 {
		next.outgoing = m.conf().voters
		next.voters = w.drawVoters(t, m.group)
	}
	m.propose(next)
}

// leave destroys a replica that no log has as a voter. A later replica on the same node is a new one.
func (m *member) leave() {
	for _, o := range m.group.members {
		for i := max(o.applied-1, 0); i < len(o.log); i++ {
			if o.log[i].voter(m.id) {
				return
			}
		}
	}
	m.group.members = slices.DeleteFunc(m.group.members, func(o *member) bool { return o == m })
	m.leading = false
	m.node.terms.Remove(m.group.id)
	m.node.reads.Remove(m.group.id)
	m.node.act()
}

// on returns the group's replica on a node, and creates it if necessary.
func (g *group) on(n *node) *member {
	for _, m := range g.members {
		if m.node == n {
			return m
		}
	}
	g.epoch++
	m := &member{node: n, group: g, id: replica.MakeID(n.id, g.epoch)}
	g.members = append(g.members, m)
	m.publish()
	return m
}
