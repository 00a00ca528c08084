package sim

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/txn"
)

// world is the whole state of a run: nodes, network, clients, clock and checkers. Everything runs in one goroutine.
type world struct {
	cfg        Config
	style      style
	rng        *rand.Rand
	now        time.Duration
	queue      eventQueue // future events
	seq        uint64     // number of planned events
	eventCount int
	trace      uint64 // hash of all traced events
	stats      Stats

	ring           *ring.Ring
	nodes          []*node      // all nodes that ever existed, by index
	schedulers     []*scheduler // of all processes that ever existed
	net            network
	memtableBytes  int           // maximum size of the nodes' memtables
	deadAfter      time.Duration // see control.Controller
	maxRecoveries  int           // of a node at once; 0: the default
	history        history
	burstKeys      int  // names that writeBurst has used
	faultsEnded    bool // no new faults
	faultsEndedAt  time.Duration
	clientsStarted bool // not before a restore has ended
	clientsStopped bool
	finished       bool // the cluster is at rest and is being checked

	txns                 txnRecords
	workload             txnWorkload
	ranges               rangeWorkload
	journals             journalWorkload
	suspender            suspender
	backups              uint64 // number of attempts
	locks                lockChecker
	checks               *replicaChecks
	coordinatorCrashRate float64                            // probability that a coordinator's node crashes during its sends
	clientDisconnectRate float64                            // probability that a client disconnects before its transaction is answered
	contended            func(*txn.Plan) []ring.PartitionID // groups that a coordinator takes for contended
	onProbe              func(*node, Point)                 // called at every Point
	onApplied            func(*node, Point)                 // called after a commit of a node's engine, with the command that it applied

	violation error // the first one found
}

const (
	clusterID   = "simulated"
	partSeed    = 0x9E3779B97F4A7C15
	traceOffset = 14695981039346656037
	tracePrime  = 1099511628211
)

func newWorld(cfg Config) *world {
	w := &world{rng: rand.New(rand.NewPCG(cfg.Seed, partSeed)), trace: traceOffset}
	w.drawShape(&cfg)
	if cfg.Ranges || cfg.Journals {
		cfg.Clients, cfg.TxnClients = cmp.Or(cfg.Clients, 1), cmp.Or(cfg.TxnClients, 1)
	}
	cfg.Clients = cmp.Or(cfg.Clients, 5)
	cfg.Keys = cmp.Or(cfg.Keys, 6)
	cfg.FaultTime = cmp.Or(cfg.FaultTime, 12*time.Second)
	cfg.SettleTime = cmp.Or(cfg.SettleTime, 120*time.Second)
	cfg.TxnClients = cmp.Or(cfg.TxnClients, 8)
	if cfg.TxnClients < 0 {
		cfg.LockClients, cfg.Ranges, cfg.Journals = 0, false, false // their clients need the transaction service
	}
	w.cfg, w.style = cfg, w.drawStyle()
	w.locks, w.checks = newLockChecker(w), newReplicaChecks(w)
	w.txns, w.workload, w.coordinatorCrashRate, w.clientDisconnectRate = newTxnRecords(w), newTxnWorkload(w), 0.03, 0.01
	w.contended, w.ranges = w.contendedGroups, rangeWorkload{w: w}
	w.journals = journalWorkload{w: w, transfers: make(map[*clientTxn]bookTransfer)}
	w.suspender = suspender{w: w}
	w.net = newNetwork(w)
	w.memtableBytes = w.randomMemtableBytes()
	w.deadAfter = w.randomDuration(500*time.Millisecond, 6*time.Second)
	if w.chance(0.2) {
		w.maxRecoveries = 8 // so that recoveries compete for places
	}
	return w
}

// drawShape draws what cfg leaves open of the cluster's shape.
func (w *world) drawShape(cfg *Config) {
	if cfg.Replicas == 0 {
		counts := []int{3, 3, 3, 4, 5, 5, 1, 2}
		if cfg.AlterReplicas {
			counts = counts[:6] // a majority must be left that is not altered
		}
		cfg.Replicas = counts[w.rng.IntN(len(counts))]
	}
	if cfg.Nodes == 0 {
		cfg.Nodes = max(3, cfg.Replicas) + w.rng.IntN(3)
	}
	if cfg.Zones == 0 {
		cfg.Zones = 1 + w.rng.IntN(3)
	}
	if cfg.Partitions == 0 {
		cfg.Partitions = 2 << w.rng.IntN(3)
	}
	if cfg.MaxFsyncTime == 0 {
		cfg.MaxFsyncTime = []time.Duration{0, 2 * time.Millisecond, 20 * time.Millisecond}[w.rng.IntN(3)]
	}
}

// firstNodes is the number of nodes with which a run starts.
func (w *world) firstNodes() int { return min(w.cfg.Nodes, max(3, w.cfg.Replicas)) }

// bootstrap starts the first node as a cluster of one, and others that join it.
func (w *world) bootstrap() {
	r, err := ring.New(w.cfg.Partitions)
	if err != nil {
		w.violate("ring: %w", err)
		return
	}
	w.ring = r
	w.locks.form()
	first := w.addNode("a", true)
	state, err := meta.Bootstrap(clusterID, w.cfg.Partitions, w.cfg.Replicas, first.member())
	if err == nil {
		err = first.bootstrap(state)
	}
	if err != nil {
		w.violate("form: %w", err)
		return
	}
	w.history.setInitial(ring.MetaPartition, meta.Key, state)
	for i := 1; i < w.firstNodes(); i++ {
		w.after(w.randomDuration(0, 2*time.Second), func() { w.join(nodeName(i)) })
	}
}

func nodeName(i int) string { return string(rune('a' + i)) }

// violate records a failed check. Only the first one is kept.
func (w *world) violate(format string, args ...any) {
	if w.violation == nil {
		w.violation = fmt.Errorf(format, args...)
		w.traceEvent("violation", 0, 0)
	}
}

// traceEvent adds an event to the trace and logs it.
func (w *world) traceEvent(what string, a, b uint64) {
	mix := func(v uint64) {
		for range 8 {
			w.trace = (w.trace ^ v&0xFF) * tracePrime
			v >>= 8
		}
	}
	mix(uint64(w.now))
	for i := range len(what) {
		w.trace = (w.trace ^ uint64(what[i])) * tracePrime
	}
	mix(a)
	mix(b)
	if w.cfg.Log != nil {
		fmt.Fprintf(w.cfg.Log, "%v %s %d %d\n", w.now, what, a, b)
	}
}

// nodeByID returns the newest node with this ID, nil if there is none.
func (w *world) nodeByID(id ring.NodeID) *node {
	for i := len(w.nodes) - 1; i >= 0; i-- {
		if w.nodes[i].id == id && id != 0 {
			return w.nodes[i]
		}
	}
	return nil
}

// runningNodes includes paused nodes.
func (w *world) runningNodes() []*node {
	var out []*node
	for _, n := range w.nodes {
		if n.worker != nil {
			out = append(out, n)
		}
	}
	return out
}

// latestState returns the newest cluster metadata that any running node has applied.
func (w *world) latestState() *meta.State {
	var s *meta.State
	for _, n := range w.runningNodes() {
		if t := n.worker.State(); t != nil && (s == nil || t.Epoch > s.Epoch) {
			s = t
		}
	}
	return s
}

// partition returns the partition as applied by its leader. It returns nil if there is no leader, or if the leader has not yet
// applied an entry of its term.
func (w *world) partition(p ring.PartitionID) (*storage.Partition, error) {
	n, term := w.leaderOf(p)
	if n == nil {
		return nil, nil
	}
	v := n.engine.View()
	defer v.Close()
	part, err := storage.OpenPartition(v, p)
	if err != nil || part.Meta().AppliedTerm != term {
		return nil, err
	}
	return part, nil
}

// leaderOf returns the leader with the highest term, nil if there is none.
func (w *world) leaderOf(p ring.PartitionID) (leader *node, term uint64) {
	for _, n := range w.runningNodes() {
		if st, ok := n.status(p); ok && st.Role == "leader" && st.Term > term {
			leader, term = n, st.Term
		}
	}
	return leader, term
}
