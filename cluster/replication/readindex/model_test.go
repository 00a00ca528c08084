package readindex_test

import (
	"slices"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/ring"
)

// world has nodes with replicas of several groups, and the messages between them.
type world struct {
	t        *rapid.T
	nodes    []*node
	groups   []*group
	inFlight []message
	now      int // ticks since stabilize
}

// node is a process and its durable state.
type node struct {
	w     *world
	id    ring.NodeID
	run   uint64
	dead  bool // it never sends or receives anything again
	terms *readindex.TermTable
	reads *readindex.Tracker
	eager bool // it sends requests at once, otherwise in a step of its own
}

// message is a request or its response.
type message struct {
	asker  *node
	run    uint64 // of the asker
	asked  *node
	number uint64
	body   []byte
	answer bool
	reads  bool // it has claims in Reads, or their answers
	since  int
}

// pendingRead is a read, with the state of its group when it began.
type pendingRead struct {
	member    *member
	run, term uint64
	elected   uint64
	committed int
	shown     int // highest index that any member had applied
	follower  bool
	over      bool
}

// start creates a world in which each group has a leader.
func start(t *rapid.T) *world {
	w := &world{t: t}
	for i := range 2 + evenly(t, 4, "nodes but two") {
		n := &node{w: w, id: ring.NodeID(i + 1)}
		w.nodes = append(w.nodes, n)
		n.restart()
	}
	for i := range 1 + evenly(t, 3, "groups but one") {
		g := &group{id: ring.PartitionID(i)}
		w.groups = append(w.groups, g)
		first := entry{voters: w.drawVoters(t, g)}
		if evenly(t, 4, "joint") == 0 {
			first.outgoing = w.drawVoters(t, g)
		}
		for _, m := range g.members {
			m.log, m.commit, m.applied = []entry{first}, 1, 1
		}
		g.committed = 1
		g.elect(g.members[0])
	}
	return w
}

func (w *world) drawVoters(t *rapid.T, g *group) []uint64 {
	var ids []uint64
	for _, n := range rapid.Permutation(w.nodes).Draw(t, "voters")[:1+evenly(t, len(w.nodes), "voters but one")] {
		ids = append(ids, uint64(g.on(n).id))
	}
	return ids
}

// elect lets a candidate ask all living members. If it wins, all of them catch up. It reports whether that succeeds.
func (g *group) elect(c *member) bool {
	c.campaign()
	for _, m := range g.members {
		if !m.node.dead {
			m.vote(c)
		}
	}
	for range 4 { // commit and apply, and the same again in the new configuration
		for _, m := range g.members {
			if !m.node.dead {
				c.replicate(m)
				m.apply()
			}
		}
	}
	lives := func(id replica.ID) bool { return !c.node.w.nodes[id.Node()-1].dead }
	return c.leading && c.applied == len(c.log) && c.conf().majority(lives)
}

// restart starts a new process. Other nodes do not learn of it.
func (n *node) restart() {
	n.run++
	n.terms, n.reads = readindex.NewTermTable(n.run), readindex.NewTracker()
	for _, g := range n.w.groups {
		for _, m := range g.members {
			if m.node == n {
				m.term, m.leading, m.leader, m.votes = m.durable, false, 0, nil // the commit index is stored with the log
				m.publish()
			}
		}
	}
}

// read starts a read at a leader.
func (m *member) read() {
	b := &pendingRead{member: m, run: m.node.run, term: m.term, elected: m.group.elected, committed: m.group.committed}
	if !m.node.reads.Read(m.group.id, b) {
		m.node.w.t.Fatalf("node %d does not lead group %d", m.node.id, m.group.id)
	}
	m.node.act()
}

// readAsFollower starts a read at a member that may know a leader.
func (m *member) readAsFollower() {
	b := &pendingRead{member: m, run: m.node.run, elected: m.group.elected, committed: m.group.committed, follower: true}
	for _, o := range m.group.members {
		b.shown = max(b.shown, o.applied)
	}
	m.node.reads.ReadAsFollower(m.group.id, b)
	m.node.act()
}

// act processes the effects of a node's tracker.
func (n *node) act() {
	if n.eager {
		n.reads.SendRequests()
	}
	e := n.reads.Take()
	for i := range e.Requests {
		q := &e.Requests[i]
		l := message{asker: n, run: n.run, asked: n.w.nodes[q.To-1], number: q.Number, reads: len(q.Reads) > 0, since: n.w.now}
		if l.reads {
			l.body = readindex.AppendFollowerRequest(nil, &q.Request)
		} else {
			l.body = readindex.AppendRequest(nil, &q.Request)
		}
		n.w.inFlight = append(n.w.inFlight, l)
	}
	for _, end := range e.Results {
		b, _ := end.Tag.(*pendingRead)
		n.w.check(b, end)
	}
}

// check checks the result of a read.
func (w *world) check(b *pendingRead, end readindex.Result) {
	m := b.member
	leads := m.leading && m.term == b.term && m.node.run == b.run
	switch {
	case b.over:
		w.t.Fatalf("a read ends twice")
	case b.follower && end.Err == readindex.ErrUnconfirmed:
	case b.follower && end.Err == nil && b.elected > m.term:
		w.t.Fatalf("group %d: follower %d reads in term %d, but term %d had a leader", m.group.id, m.node.id, m.term, b.elected)
	case b.follower && end.Err == nil:
		if end.Index < uint64(max(b.committed, b.shown)) {
			w.t.Fatalf("group %d: node %d reads at index %d, but %d was acknowledged and %d applied", m.group.id, m.node.id, end.Index,
				b.committed, b.shown)
		}
	case end.Err == replica.ErrDropped && leads:
		w.t.Fatalf("group %d: node %d drops a read of term %d, which it still leads", m.group.id, m.node.id, b.term)
	case end.Err == replica.ErrDropped:
	case end.Err != nil:
		w.t.Fatalf("a read ends with %v", end.Err)
	case !leads || end.Term != b.term:
		w.t.Fatalf("group %d: a read that began in term %d is granted in term %d", m.group.id, b.term, end.Term)
	case b.elected > b.term:
		w.t.Fatalf("group %d: node %d reads in term %d, but had been followed in term %d", m.group.id, m.node.id, b.term, b.elected)
	case m.applied < b.committed:
		w.t.Fatalf("group %d: node %d reads at index %d, but %d was acknowledged", m.group.id, m.node.id, m.applied, b.committed)
	}
	b.over = true
}

// deliver delivers a message, unless its process has ended.
func (w *world) deliver(l message) {
	if !l.answer {
		l.respond(w.t)
		l.answer, l.since = true, w.now
		w.inFlight = append(w.inFlight, l)
		return
	}
	decode := readindex.DecodeResponse
	if l.reads {
		decode = readindex.DecodeFollowerResponse
	}
	a, err := decode(l.body)
	if err != nil {
		w.t.Fatal(err)
	}
	if l.run == l.asker.run {
		l.asker.reads.HandleResponse(l.asked.id, &a)
		l.asker.act()
	}
}

// respond replaces a request by its response.
func (l *message) respond(t *rapid.T) {
	decode, appendResponse := readindex.DecodeRequest, readindex.AppendResponse
	if l.reads {
		decode, appendResponse = readindex.DecodeFollowerRequest, readindex.AppendFollowerResponse
	}
	q, err := decode(l.body)
	if err != nil {
		t.Fatal(err)
	}
	a := l.asked.terms.Check(&q)
	for i := range q.Reads {
		a.Reads = append(a.Reads, l.asked.reads.Confirm(&q.Reads[i]))
	}
	l.body = appendResponse(nil, &a)
}

// lose loses a message. The sender of the request may learn of that.
func (w *world) lose(l message, reported bool) {
	if reported && l.run == l.asker.run {
		l.asker.reads.RequestFailed(l.asked.id, l.number)
		l.asker.act()
	}
}

// leaders returns all members that believe to lead.
func (w *world) leaders() []*member {
	var out []*member
	for _, m := range w.members() {
		if m.leading {
			out = append(out, m)
		}
	}
	return out
}

func (w *world) members() []*member {
	var out []*member
	for _, g := range w.groups {
		out = append(out, g.members...)
	}
	return out
}

// stabilize ends all elections. Each group gets a leader that all living members follow, and they are a majority.
func (w *world) stabilize() {
	for _, g := range w.groups {
		var last uint64
		for _, m := range g.members {
			last = max(last, m.term)
		}
		ok := slices.ContainsFunc(slices.Clone(g.members), func(m *member) bool {
			if m.node.dead {
				return false
			}
			m.move(last)
			m.apply()
			won := g.elect(m)
			last = max(last, m.term)
			return won
		})
		if ok {
			continue
		}
		for _, n := range w.nodes { // too many nodes are dead
			if n.dead {
				n.dead = false
				w.stabilize()
				return
			}
		}
		w.t.Fatalf("group %d: no member can be elected", g.id)
	}
}

// pass lets a tick pass, and delivers messages older than delay.
func (w *world) pass(delay int) {
	for i := 0; i < len(w.inFlight); i++ {
		l := w.inFlight[i]
		if w.now-l.since < delay {
			continue
		}
		w.inFlight = slices.Delete(w.inFlight, i, i+1)
		i--
		if !l.asker.dead && !l.asked.dead {
			w.deliver(l)
		}
	}
	w.now++
	for _, n := range w.nodes {
		n.reads.Tick()
		n.act()
	}
}
