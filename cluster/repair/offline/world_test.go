package offline_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/offline"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
	"github.com/ringkv/ringkv/storage/raftlog"
)

const (
	nodes      = 3
	partitions = 4
	firstIndex = 10 // of the groups' logs in a new cluster
)

// world is a cluster whose groups have one log each. The nodes have received different parts of it.
type world struct {
	t      *testing.T
	rng    *rand.Rand
	ring   *ring.Ring
	state  *meta.State
	groups []*group
	txns   []*transfer
	puts   []put
	todo   []func() // messages on their way, in no order
	keys   int
	// short makes nodes compact their logs, which then do not name the participants of finished transactions.
	short bool
}

type group struct {
	id      ring.PartitionID
	engine  engine.Engine
	part    *storage.Partition // after all entries
	entries []raftlog.Entry
	replies []*command.TxnReply
	has     [nodes]int // how many entries are on a node's disk
	knows   [nodes]int // how many of them it knows to be committed

	// A leader of an earlier term that was cut off after some entries. Others have not received what it proposed since.
	deposed, cut int
	ghosts       []raftlog.Entry
}

// put is a key that a client wrote by itself.
type put struct {
	g   *group
	at  int // position of the entry
	key string
}

// transfer is a transaction that writes a key of its own in each participant, and others that several transactions write.
type transfer struct {
	id       command.TxnID
	groups   []*group
	protocol command.Protocol
	keys     []string
	prepared []int // positions of the prepares in the groups' logs, -1: not there
	decided  []int // those of the decision in the primary's log (2pc), or of the proposals (3pc)
	deciding bool
	told     string // what the client knows: "", "committed" or "aborted"
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rng: rand.New(rand.NewPCG(seed, 1)), ring: must(ring.New(partitions)), short: seed%4 == 0}
	var founders []meta.Node
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		founders = append(founders, meta.Node{UUID: name, Name: name, HTTP: name, Peer: name, Gossip: name, Weight: 1})
	}
	w.state = must(meta.Bootstrap("c", partitions, nodes, founders...))
	for p := range ring.PartitionID(partitions) {
		g := &group{id: p, engine: memdb.New(), deposed: -1}
		v := g.engine.View()
		g.part = must(storage.OpenPartition(v, p))
		v.Close()
		g.apply(g.part, g.engine, firstIndex, 1, nil)
		if w.rng.IntN(3) == 0 {
			g.deposed, g.cut = w.rng.IntN(nodes), w.rng.IntN(20)
		}
		w.groups = append(w.groups, g)
	}
	return w
}

func (g *group) apply(part *storage.Partition, e engine.Engine, index, term uint64, data []byte) *command.TxnReply {
	b := e.Batch()
	res := must(part.Apply(b, index, term, data)).Clone()
	if err := errors.Join(part.Flush(b), b.Commit()); err != nil {
		panic(err)
	}
	part.Committed()
	return res.Txn
}

// propose appends a command to a group's log.
func (g *group) propose(c *command.Command) int {
	e := raftlog.Entry{Index: firstIndex + 1 + uint64(len(g.entries)), Term: 2, Data: command.Append(nil, c)}
	if g.deposed >= 0 && len(g.entries) >= g.cut {
		e.Term = 3
	}
	g.entries = append(g.entries, e)
	g.replies = append(g.replies, g.apply(g.part, g.engine, e.Index, e.Term, e.Data))
	return len(g.entries) - 1
}

// committed returns how many entries are on a majority of the nodes.
func (g *group) committed() int {
	has := g.has
	slices.Sort(has[:])
	return has[nodes/2]
}

// newKey returns a new key of a partition.
func (w *world) newKey(g *group) string {
	for {
		w.keys++
		if key := fmt.Sprint("k", w.keys); w.ring.Partition([]byte(key)) == g.id {
			return key
		}
	}
}

func (w *world) step() {
	g := w.groups[w.rng.IntN(partitions)]
	n := w.rng.IntN(nodes)
	switch w.rng.IntN(10) {
	case 0:
		w.begin()
	case 1:
		key := w.newKey(g)
		w.puts = append(w.puts, put{g, g.propose(&command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte("v")}), key})
	case 2, 3, 4:
		g.has[n] = min(len(g.entries), g.has[n]+w.rng.IntN(8))
		if n == g.deposed {
			g.has[n] = min(g.has[n], g.cut)
		}
	case 5:
		g.knows[n] = min(g.committed(), g.has[n])
	case 6:
		if g.deposed >= 0 && g.has[g.deposed] == g.cut {
			c := command.Command{Kind: command.KindPut, Key: fmt.Append(nil, "ghost", g.id, len(g.ghosts)), Value: []byte("v")}
			g.ghosts = append(g.ghosts, raftlog.Entry{
				Index: firstIndex + 1 + uint64(g.cut+len(g.ghosts)), Term: 2, Data: command.Append(nil, &c),
			})
		}
	case 7, 8:
		if len(w.todo) > 0 {
			i := w.rng.IntN(len(w.todo))
			do := w.todo[i]
			w.todo = slices.Delete(w.todo, i, i+1)
			do()
		}
	case 9:
		for _, t := range w.txns {
			w.coordinate(t)
		}
	}
}

func (w *world) begin() {
	t := &transfer{id: command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(len(w.txns) + 1)}}
	t.protocol = []command.Protocol{command.Auto, command.TwoPhase, command.ThreePhase}[w.rng.IntN(3)]
	var ids []ring.PartitionID
	for _, i := range w.rng.Perm(partitions)[:2+w.rng.IntN(2)] {
		ids = append(ids, ring.PartitionID(i))
	}
	slices.Sort(ids)
	for i, p := range ids {
		g := w.groups[p]
		t.groups, t.keys, t.prepared = append(t.groups, g), append(t.keys, w.newKey(g)), append(t.prepared, -1)
		t.decided = append(t.decided, -1)
		prepare := &command.Prepare{
			Protocol: t.protocol, Participants: ids, Partitions: partitions, StartTS: 1,
			Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(t.keys[i]), Value: []byte("v")}},
		}
		if w.rng.IntN(5) == 0 { // conflicts with others
			prepare.Then = append(prepare.Then, command.TxnOp{Index: 1, Kind: command.OpAdd, Key: w.sharedKey(g), By: 1})
		}
		w.todo = append(w.todo, func() {
			t.prepared[i] = g.propose(w.about(t, command.KindPrepare, func(x *command.Txn) { x.Prepare = prepare }))
		})
	}
	w.txns = append(w.txns, t)
}

func (w *world) sharedKey(g *group) []byte {
	for i := 0; ; i++ {
		if key := fmt.Append(nil, "shared", i); w.ring.Partition(key) == g.id {
			return key
		}
	}
}

func (w *world) about(t *transfer, k command.Kind, set func(*command.Txn)) *command.Command {
	x := &command.Txn{ID: t.id, Attempt: 1, Primary: t.groups[0].id}
	set(x)
	return &command.Command{Kind: k, Txn: x}
}

// coordinate continues a transaction as its coordinator does when it hears of votes.
func (w *world) coordinate(t *transfer) {
	if t.told != "" {
		return
	}
	yes := 0
	for i, g := range t.groups {
		if at := t.prepared[i]; at >= 0 && at < g.committed() {
			if g.replies[at].Kind != command.ReplyYes {
				t.told = "aborted"
				w.sendAll(t, command.KindAbort, func(x *command.Txn) { x.Final = true })
				return
			}
			yes++
		}
	}
	if yes < len(t.groups) {
		return
	}
	commit := func(x *command.Txn) { x.Decision = command.DecideThen }
	switch {
	case t.protocol != command.Auto && !t.deciding && w.rng.IntN(4) == 0: // the deadline
		t.told = "aborted"
		w.sendAll(t, command.KindAbort, func(x *command.Txn) { x.Final = true })
	case t.protocol != command.Auto && !t.deciding:
		t.deciding = true
		for i, g := range t.groups {
			kind := command.KindPropose
			if t.protocol == command.TwoPhase {
				kind = command.KindDecide
			}
			if i == 0 || t.protocol == command.ThreePhase {
				w.todo = append(w.todo, func() { t.decided[i] = g.propose(w.about(t, kind, commit)) })
			}
		}
	case t.protocol == command.Auto || t.isDecided():
		t.told = "committed"
		w.sendAll(t, command.KindCommit, commit)
	}
}

func (t *transfer) isDecided() bool {
	n := 0
	for i, at := range t.decided {
		if at >= 0 && at < t.groups[i].committed() {
			n++
		}
	}
	return n > len(t.groups)/2 || n > 0 && t.protocol == command.TwoPhase
}

func (w *world) sendAll(t *transfer, k command.Kind, set func(*command.Txn)) {
	for _, g := range t.groups {
		w.todo = append(w.todo, func() { g.propose(w.about(t, k, set)) })
	}
}

// stopped returns what is on the disk of a node.
func (w *world) stopped(i int) *offline.Node {
	id := w.state.Nodes[i].ID
	n := &offline.Node{
		Name: w.state.Nodes[i].Name, ID: id, Cluster: "c", LastWrite: time.Unix(1e9, 0), Engine: memdb.New(),
		Log:      must(raftlog.Open(memfs.New(), "log", raftlog.Options{ID: 1, SegmentBytes: 64 << 10})),
		Snapshot: func(string) (io.ReadCloser, error) { return nil, errors.New("none") },
	}
	if err := worker.Bootstrap(n.Log, n.Engine, w.state, id, feature.Newest); err != nil {
		panic(err)
	}
	for _, g := range w.groups {
		entries := slices.Clone(g.entries[:g.has[i]])
		if i == g.deposed {
			entries = append(entries, g.ghosts...)
		}
		if len(entries) == 0 {
			continue
		}
		var b raftlog.Batch
		b.Append(g.id, entries)
		state, _ := n.Log.HardState(g.id)
		state.Term, state.Commit = 3, firstIndex+uint64(g.knows[i])
		b.SetHardState(g.id, state)
		if err := n.Log.Write(&b, true); err != nil {
			panic(err)
		}
		v := n.Engine.View()
		part := must(storage.OpenPartition(v, g.id))
		v.Close()
		applied := w.rng.IntN(g.knows[i] + 1)
		for _, e := range entries[:applied] {
			g.apply(part, n.Engine, e.Index, e.Term, e.Data)
		}
		if w.short {
			b.Clear()
			b.Compact(g.id, firstIndex+uint64(applied))
			if err := n.Log.Write(&b, true); err != nil {
				panic(err)
			}
		}
	}
	return n
}
