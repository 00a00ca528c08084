package sim

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// Failpoint is one experiment: a cluster without other faults runs one transaction over three groups with different leaders (one
// group for protocol OnePhase), and one node loses power at Point.
type Failpoint struct {
	Seed      uint64
	Protocol  command.Protocol
	OnPrimary bool // the coordinator runs on the leader of the primary participant, else on a node that leads none of the groups
	LastAgent bool // the second group is the last agent
	Point     Point
	Restart   bool // the node restarts after 3 s, else never
	Bugs      Bugs
	index     int // of Point among all points of the transaction
}

// FailpointResult is the result of an experiment.
type FailpointResult struct {
	Answer     string        // to the client: committed, aborted or unknown
	Outcome    string        // in all groups: committed or aborted
	FinishedBy string        // coordinator, the node of a recovery, or messages that were already sent
	Unlocked   time.Duration // time from the power loss until no group held a lock
	Err        error         // nil if all checks passed
}

const (
	failRestart   = 3 * time.Second
	maxUnlockTime = 5 * time.Second // for the transaction to be decided and all locks to be released
	maxSettleTime = 20 * time.Second
	deliveryTime  = 200 * time.Millisecond // after which all sent messages have arrived
	failStep      = 10 * time.Millisecond
	failTimeout   = 2 * time.Second // of the transaction
)

// Points runs the transaction without a fault and returns an experiment for every point that it passes, in order.
func (f Failpoint) Points() ([]Failpoint, error) {
	defer seedCryptoRand(f.Seed)()
	f.index = -1
	x := newExperiment(f)
	x.run()
	if x.w.violation != nil {
		return nil, x.w.violation
	}
	var out []Failpoint
	for i, p := range x.points {
		first := slices.Index(x.points, p) == i
		if p.Actor != 0 && first {
			f.Point, f.index = p, i
			out = append(out, f)
		}
	}
	return out, nil
}

// Run runs the experiment. Like Run, it must not overlap with other runs in the process.
func (f Failpoint) Run() FailpointResult {
	defer seedCryptoRand(f.Seed)()
	x := newExperiment(f)
	x.run()
	end := x.result
	if x.w.violation != nil {
		end.Err = fmt.Errorf("%v, restart %t: %w", f.Point, f.Restart, x.w.violation)
	}
	return end
}

// experiment is the state of one experiment.
type experiment struct {
	w           *world
	cfg         Failpoint
	points      []Point // points passed; the zero Point is an engine commit of something else
	nodes       []*node // where each of points was passed
	groups      []ring.PartitionID
	keys        []string
	coordinator *node
	failedAt    time.Duration // time of the power loss; 0: not yet
	answer      txnResult
	answered    bool
	result      FailpointResult
}

func newExperiment(f Failpoint) *experiment {
	cfg := Config{Seed: f.Seed, Replicas: 3, Nodes: 4, Zones: 1, Partitions: 8, MaxFsyncTime: -1, Bugs: f.Bugs}
	x := &experiment{w: newWorld(cfg), cfg: f}
	x.w.contended = func(*txn.Plan) []ring.PartitionID {
		if f.LastAgent {
			return x.groups[1:2]
		}
		return nil
	}
	x.w.faultsEnded, x.w.coordinatorCrashRate, x.w.clientDisconnectRate = true, 0, 0
	x.w.style, x.w.deadAfter = style{}, time.Hour
	x.w.net.endFaults()
	return x
}

func (x *experiment) run() {
	w := x.w
	defer w.killProcesses()
	w.bootstrap()
	w.after(time.Second, func() { w.join("d") })
	for w.violation == nil && (len(w.runningNodes()) < 4 || w.unsettled() != nil) {
		if w.now > time.Minute {
			w.violate("the cluster does not settle: %w", w.unsettled())
		}
		w.runUntil(w.now + settleStep)
	}
	if w.violation == nil {
		x.chooseGroups()
	}
	if w.violation == nil {
		x.startTxn()
		x.awaitEnd()
	}
	if w.violation == nil && x.cfg.index >= 0 {
		x.check()
	}
	if w.violation == nil && x.cfg.Restart {
		x.awaitSettled()
	}
}

// awaitSettled waits until the restarted node has its replicas again and nothing is left of the transaction: no vote, no lock,
// nothing to sweep (invariant I13).
func (x *experiment) awaitSettled() {
	w := x.w
	w.runUntil(max(w.now, x.failedAt+failRestart))
	for end := w.now + maxSettleTime; w.violation == nil; {
		err := w.unsettled()
		if err == nil {
			return
		}
		if w.now > end {
			w.violate("not settled %v after the restart: %w", maxSettleTime, err)
		}
		w.runUntil(w.now + settleStep)
	}
}

// chooseGroups selects three groups with different leaders, and the coordinator.
func (x *experiment) chooseGroups() {
	w := x.w
	led := make(map[*node]bool)
	n := 3
	if x.cfg.Protocol == command.OnePhase {
		n = 1
	}
	for p := range ring.PartitionID(w.cfg.Partitions) {
		if l, _ := w.leaderOf(p); !led[l] && len(x.groups) < n {
			led[l] = true
			x.groups = append(x.groups, p)
			x.keys = append(x.keys, w.keyIn(p))
		}
	}
	home, _ := w.leaderOf(x.groups[0])
	for _, o := range w.runningNodes() {
		if x.coordinator == nil && (x.cfg.OnPrimary && o == home || !x.cfg.OnPrimary && !led[o]) {
			x.coordinator = o
		}
	}
	if len(x.groups) < n || x.coordinator == nil {
		w.violate("no three groups with different leaders, or no other node")
	}
}

// keyIn returns a key of the partition.
func (w *world) keyIn(p ring.PartitionID) string {
	for i := 0; ; i++ {
		if k := fmt.Sprintf("fail/%d", i); w.ring.Partition([]byte(k)) == p {
			return k
		}
	}
}

// startTxn starts the transaction and cuts the power when it reaches the point.
func (x *experiment) startTxn() {
	w := x.w
	req := x.request("one", x.cfg.Protocol)
	for _, k := range x.keys {
		req.If = append(req.If, test(k, command.TestAbsent))
	}
	w.onProbe = func(n *node, p Point) {
		at := len(x.points)
		x.points, x.nodes = append(x.points, p), append(x.nodes, n)
		if at == x.cfg.index {
			x.cutPower(n)
		}
	}
	w.onApplied = func(n *node, p Point) {
		for i := len(x.points) - 1; i >= 0; i-- {
			if x.nodes[i] == n && (x.points[i] == Point{} || x.points[i].Step == StepApply) {
				x.points[i] = p
				return
			}
		}
	}
	x.coordinator.txns.transact(req, func(o *txn.Outcome, err error) {
		x.answered = true
		switch {
		case o != nil:
			x.answer = resultOf(o.Decision)
		case !errors.Is(err, errDisconnected) && !errors.Is(err, txn.ErrUnknownOutcome):
			x.answer = resultAborted
		}
	})
}

func (x *experiment) request(value string, p command.Protocol) *txn.Request {
	req := &txn.Request{Protocol: p, Timeout: failTimeout}
	for _, k := range x.keys {
		req.Then = append(req.Then, putOf(k, []byte(value)))
	}
	return req
}

// cutPower stops a node at once, even in the middle of a worker's turn.
func (x *experiment) cutPower(n *node) {
	x.w.onProbe, x.w.onApplied = nil, nil
	x.failedAt = x.w.now
	if x.cfg.Restart {
		x.w.after(failRestart, n.start)
	}
	if n.inTurn {
		panic(powerLoss{})
	}
	n.crash(true)
}

// awaitEnd waits until all sent messages have arrived, the client has an answer or has lost its connection, and all locks are
// released.
func (x *experiment) awaitEnd() {
	w := x.w
	started := w.now
	for w.violation == nil {
		w.runUntil(w.now + failStep)
		since := w.now - cmp.Or(x.failedAt, started)
		switch {
		case !x.answered || !x.unlocked():
			x.result.Unlocked = since
		case since >= deliveryTime:
			return
		}
		if since > maxUnlockTime {
			w.violate("after %v: client has an answer: %t, all locks are free: %t", since, x.answered, x.unlocked())
		}
	}
}

// unlocked reports whether every group has a leader and no locks.
func (x *experiment) unlocked() bool {
	for _, p := range x.groups {
		if part, err := x.w.partition(p); err != nil || part == nil || part.Locks().Len() > 0 {
			return false
		}
	}
	return true
}

// check compares the client's answer with the groups' contents and a status query. Then it checks that the keys are usable.
func (x *experiment) check() {
	w := x.w
	if x.failedAt == 0 {
		w.violate("the transaction did not reach the point")
		return
	}
	became := x.outcome()
	x.result.Answer, x.result.Outcome = x.answer.String(), became.String()
	if x.answer != resultUnknown && x.answer != became {
		w.violate("the client was told %v, but the transaction is %v", x.answer, became)
	}
	f := x.record()
	if f != nil {
		x.checkStatus(f, became)
	}
	x.checkKeysUsable()
	if f != nil {
		x.result.FinishedBy = cmp.Or(f.finishedBy, "what was sent")
	}
}

func (x *experiment) record() *txnRecord {
	if len(x.w.txns.all) == 0 {
		return nil
	}
	return x.w.txns.all[0]
}

// outcome checks that either all groups or none have applied the transaction.
func (x *experiment) outcome() txnResult {
	done := 0
	for i, p := range x.groups {
		leader, _ := x.w.leaderOf(p)
		v := leader.engine.View()
		item, err := storage.Get(v, p, []byte(x.keys[i]))
		v.Close()
		if err == nil && string(item.Value) == "one" {
			done++
		}
	}
	switch done {
	case 0:
		return resultAborted
	case len(x.groups):
		return resultCommitted
	}
	x.w.violate("%d of %d groups applied the transaction", done, len(x.groups))
	return resultUnknown
}

// anyCoordinator returns a node that can run transactions.
func (x *experiment) anyCoordinator() *node {
	for _, n := range x.w.runningNodes() {
		if n.txns.incarnation != 0 {
			return n
		}
	}
	x.w.violate("no node can run transactions")
	return nil
}

func (x *experiment) checkStatus(f *txnRecord, became txnResult) {
	n := x.anyCoordinator()
	if n == nil {
		return
	}
	said := txn.Status(99)
	n.txns.status(f.name, func(st txn.Status) { said = st })
	for end := x.w.now + defaultTimeout; said == 99 && x.w.now < end && x.w.violation == nil; {
		x.w.runUntil(x.w.now + failStep)
	}
	if want := map[txnResult]txn.Status{resultCommitted: txn.StatusCommitted, resultAborted: txn.StatusAborted}[became]; said != want {
		x.w.violate("the status query returned %d, but the transaction is %v", said, became)
	}
}

// checkKeysUsable runs another transaction on the same keys.
func (x *experiment) checkKeysUsable() {
	n := x.anyCoordinator()
	if n == nil {
		return
	}
	var outcome *txn.Outcome
	var err error
	ended := false
	n.txns.transact(x.request("two", command.Auto), func(o *txn.Outcome, e error) { outcome, err, ended = o, e, true })
	for end := x.w.now + defaultTimeout; !ended && x.w.now < end && x.w.violation == nil; {
		x.w.runUntil(x.w.now + failStep)
	}
	if outcome == nil || outcome.Decision != command.DecideThen {
		x.w.violate("another transaction on the same keys does not commit: %+v, %w", outcome, err)
	}
}
