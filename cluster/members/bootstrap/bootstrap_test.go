package bootstrap_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// node is a simulated node. Its record survives a crash, its proposal does not.
type node struct {
	bootstrap.Node
	record   bootstrap.Record
	cluster  string // that it has joined without this protocol
	up       bool
	proposer bootstrap.Proposer
	proposal *proposal
}

// proposal is a request sent to all nodes, with the replies so far.
type proposal struct {
	request bootstrap.Request
	replies []bootstrap.Reply
}

// message is a request, or a reply if reply is set.
type message struct {
	from, to int
	request  bootstrap.Request
	of       *proposal
	reply    *bootstrap.Reply
}

// world simulates the nodes and the network from one seed.
type world struct {
	rng      *rand.Rand
	nodes    []*node
	inFlight []message
	side     []bool // of the network partition; nodes on different sides are disconnected
	lossy    bool
	canLose  int // number of disks that may still be lost
	clusters map[string]bool
	ids      int
	early    int  // number of clusters formed before the faults ended
	forgets  bool // injected bug: a crash loses the record
}

func newWorld(seed uint64, expect, addresses int) *world {
	w := &world{
		rng: rand.New(rand.NewPCG(seed, 0)), lossy: true, side: make([]bool, addresses),
		canLose: 2*expect - addresses - 1, clusters: map[string]bool{},
	}
	s := bootstrap.Settings{Expect: expect, Partitions: 1, Replicas: 3}
	for i := range addresses {
		s.Join = append(s.Join, fmt.Sprintf("10.0.0.%d:7946", i+1))
	}
	for i, addr := range s.Join {
		n := &node{up: true, Node: bootstrap.Node{Settings: s, Addr: addr}}
		n.JoinRequest = meta.JoinRequest{UUID: w.newUUID(), Name: fmt.Sprint("n", i+1), Weight: 1}
		w.nodes = append(w.nodes, n)
	}
	return w
}

func (w *world) newUUID() string {
	w.ids++
	return fmt.Sprintf("%04d-%d", w.rng.IntN(10000), w.ids)
}

// step executes one random event.
func (w *world) step() {
	i := w.rng.IntN(len(w.nodes))
	n := w.nodes[i]
	switch k := w.rng.IntN(1000); {
	case k < 40:
		_ = w.conclude(i) // a failed proposal is retried later
	case k < 60:
		w.propose(i)
	case k < 75:
		n.up, n.proposal = !n.up, nil
		if w.forgets && !n.record.Formed {
			n.record = bootstrap.Record{}
		}
	case k < 80:
		for j := range w.side {
			w.side[j] = w.rng.IntN(2) == 0
		}
	case k < 85:
		clear(w.side)
	case k < 90 && w.canLose > 0:
		w.canLose--
		n.record, n.cluster, n.proposal, n.proposer = bootstrap.Record{}, "", nil, bootstrap.Proposer{}
		n.JoinRequest.UUID = w.newUUID()
	case k < 100:
		w.join(i)
	default:
		w.deliver()
	}
}

// propose starts a new proposal of a node and drops its current one.
func (w *world) propose(i int) {
	n := w.nodes[i]
	if !n.up || n.record.Formed || n.cluster != "" {
		return
	}
	p := &proposal{}
	n.record, p.request = n.proposer.Start(n.Node, n.record)
	n.proposal = p
	w.send(i, p)
}

func (w *world) send(from int, p *proposal) {
	for to := range w.nodes {
		w.inFlight = append(w.inFlight, message{from: from, to: to, request: p.request, of: p})
	}
}

// conclude evaluates the replies received so far.
func (w *world) conclude(i int) error {
	n := w.nodes[i]
	if n.proposal == nil {
		return nil
	}
	w.ids++
	next, err := n.proposer.Next(n.proposal.request, n.proposal.replies, fmt.Sprint("cluster ", w.ids))
	n.proposal = nil
	if err != nil {
		return err
	}
	n.proposal = &proposal{request: next}
	w.send(i, n.proposal)
	return nil
}

// deliver delivers, loses or duplicates a random message.
func (w *world) deliver() {
	if len(w.inFlight) == 0 {
		return
	}
	i := w.rng.IntN(len(w.inFlight))
	m := w.inFlight[i]
	if !w.lossy || w.rng.IntN(20) > 0 {
		w.inFlight = slices.Delete(w.inFlight, i, i+1)
	}
	if !w.nodes[m.to].up || w.side[m.from] != w.side[m.to] || w.lossy && w.rng.IntN(10) == 0 {
		return
	}
	if m.reply != nil {
		if w.nodes[m.to].proposal == m.of {
			m.of.replies = append(m.of.replies, *m.reply)
		}
		return
	}
	n := w.nodes[m.to]
	record, reply, _ := n.Handle(n.record, m.request, n.cluster)
	n.record = record
	if record.Formed {
		w.clusters[record.State.ClusterID] = true
	}
	w.inFlight = append(w.inFlight, message{from: m.to, to: m.from, of: m.of, reply: &reply})
}

// join lets a node join a cluster that it can reach.
func (w *world) join(i int) {
	n := w.nodes[i]
	for j, other := range w.nodes {
		if n.up && other.up && other.record.Formed && w.side[i] == w.side[j] {
			n.cluster = other.record.State.ClusterID
		}
	}
}

// endFaults ends all faults with exactly expect nodes up, and lets each propose in turn. It reports whether there is a cluster.
func (w *world) endFaults(expect int) bool {
	clear(w.side)
	w.lossy, w.inFlight = false, nil
	for i, at := range w.rng.Perm(len(w.nodes)) {
		w.nodes[at].up, w.nodes[at].proposal = i < expect, nil
	}
	for range 3 {
		for i := range w.nodes {
			w.propose(i)
			for w.nodes[i].proposal != nil {
				for len(w.inFlight) > 0 {
					w.deliver()
				}
				if w.nodes[i].record.Formed {
					return true
				}
				if err := w.conclude(i); errors.Is(err, bootstrap.ErrClusterExists) {
					return true
				}
			}
		}
	}
	return slices.ContainsFunc(w.nodes, func(n *node) bool { return n.up && (n.record.Formed || n.cluster != "") })
}

// run simulates one schedule. It returns the number of clusters, and whether there was one in the end.
func run(w *world, expect int) (clusters int, formed bool) {
	for range 1500 {
		w.step()
	}
	w.early = len(w.clusters)
	formed = w.endFaults(expect)
	return len(w.clusters), formed
}

// TestNeverTwoClusters simulates up to seven nodes with lost, delayed and duplicated messages, crashes, network partitions, and as
// many lost disks as DESIGN.md allows.
func TestNeverTwoClusters(t *testing.T) {
	tier.Long(t)
	early := 0
	for s := range seed.Series(t, 7000) {
		addresses := 1 + int(s%7)
		expect := addresses/2 + 1 + int(s/7)%(addresses-addresses/2)
		w := newWorld(s, expect, addresses)
		clusters, formed := run(w, expect)
		if clusters > 1 || !formed {
			t.Fatalf("seed %d: expect %d of %d nodes: %d clusters, formed in the end: %v", s, expect, addresses, clusters, formed)
		}
		early += w.early
	}
	if early < 1000 {
		t.Errorf("%d schedules formed a cluster during the faults, want at least 1000", early)
	}
}

// TestNetworkPartition splits six nodes in every possible way; four must agree.
func TestNetworkPartition(t *testing.T) {
	for s := range seed.Series(t, 64*50) {
		w := newWorld(s, 4, 6)
		for i := range w.nodes {
			w.side[i] = s>>i&1 == 1
		}
		for range 200 {
			switch i := w.rng.IntN(6); w.rng.IntN(10) {
			case 0:
				w.propose(i)
			case 1:
				_ = w.conclude(i)
			default:
				w.deliver()
			}
		}
		if formed := w.endFaults(4); !formed || len(w.clusters) != 1 {
			t.Fatalf("seed %d: %d clusters, formed in the end: %v", s, len(w.clusters), formed)
		}
	}
}

// TestSimulationFindsTwoClusters checks that the simulation detects two clusters if the protocol is broken.
func TestSimulationFindsTwoClusters(t *testing.T) {
	tests := []struct {
		name    string
		expect  int
		forgets bool
		disks   int
	}{
		{"half of the nodes are enough", 3, false, 0},
		{"promises are not kept on disk", 4, true, 0},
		{"too many disks are lost", 4, false, 4},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			for seed := range uint64(20_000) {
				w := newWorld(seed, tt.expect, 6)
				w.forgets, w.canLose = tt.forgets, tt.disks
				if clusters, _ := run(w, tt.expect); clusters > 1 {
					return
				}
			}
			t.Error("no seed with two clusters")
		})
	}
}
