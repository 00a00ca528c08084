package sim

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/serial"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// checkTxns checks the results of all transactions. The cluster must be at rest.
func (w *world) checkTxns() error {
	w.finished = true
	if w.cfg.TxnClients <= 0 {
		return nil
	}
	views := w.views()
	defer closeAll(views)
	v := txnChecker{w: w, views: views, committed: make(map[*clientTxn]bool), sums: make(map[string]int64)}
	for _, f := range w.txns.all {
		if err := v.checkTxn(f); err != nil {
			return err
		}
	}
	if err := v.checkSums(); err != nil {
		return err
	}
	if err := v.checkLocks(); err != nil {
		return err
	}
	if err := v.checkDatasets(); err != nil {
		return err
	}
	v.checkJournals()
	return v.checkHistory()
}

// views returns a view of each partition on its preferred leader. All replicas are equal at this point.
func (w *world) views() []engine.View {
	s := w.latestState()
	out := make([]engine.View, w.cfg.Partitions)
	for p := range out {
		first := func(id replica.ID) *node { return w.nodeByID(id.Node()) }
		out[p] = first(s.Target(ring.PartitionID(p)).Voters[0]).engine.View()
	}
	return out
}

func closeAll(views []engine.View) {
	for _, v := range views {
		v.Close()
	}
}

// txnChecker compares the results that clients got with the stored data.
type txnChecker struct {
	w         *world
	views     []engine.View
	committed map[*clientTxn]bool // requests that took effect
	sums      map[string]int64    // expected values of accounts and counters
}

// checkTxn reads the outcome of a transaction from its primary participant, and checks that every group has finished it.
func (v *txnChecker) checkTxn(f *txnRecord) error {
	var decision command.Decision
	for _, p := range f.plan.Participants() {
		st, err := storage.ReadTxn(v.views[p], p, f.id)
		if err != nil {
			return err
		}
		if p == f.plan.Primary() {
			decision = st.Decision
		}
		if !f.isForgotten(st.State) {
			return fmt.Errorf("transaction %v: partition %d still has it in state %d", f.id, p, st.State)
		}
	}
	is := resultOf(decision)
	if is == resultUnknown {
		is = resultAborted // the primary participant never received a prepare
	}
	if f.result != resultUnknown && f.result != is {
		return fmt.Errorf("transaction %v: clients were told %v, but it is %v", f.id, f.result, is)
	}
	if decision == command.DecideThen {
		return v.recordEffect(f)
	}
	return nil
}

// recordEffect records that a request took effect. It must not do so twice.
func (v *txnChecker) recordEffect(f *txnRecord) error {
	d := v.w.workload.requestOf(f)
	if d == nil {
		return fmt.Errorf("transaction %v has no request", f.id)
	}
	if v.committed[d] {
		return fmt.Errorf("transaction %v: a second run of its request took effect as well", f.id)
	}
	v.committed[d] = true
	for _, op := range f.plan.Request.Then {
		if op.Kind == command.OpAdd {
			v.sums[string(op.Key)] += op.By
		}
	}
	return nil
}

// checkSums compares accounts and counters with the committed transactions.
func (v *txnChecker) checkSums() error {
	for _, d := range v.w.workload.requests {
		for key := range d.deltas {
			got, err := v.number(key)
			if err != nil {
				return err
			}
			if got != v.sums[key] {
				return fmt.Errorf("%s is %d, but its transactions add up to %d", key, got, v.sums[key])
			}
			if strings.HasPrefix(key, "once/") && got > 1 {
				return fmt.Errorf("the idempotency key of %s took effect %d times", key, got)
			}
		}
	}
	return nil
}

func (v *txnChecker) number(key string) (int64, error) {
	value, err := v.value(key)
	return v.w.workload.number(key, value), err
}

func (v *txnChecker) value(key string) ([]byte, error) {
	p := v.w.ring.Partition([]byte(key))
	item, err := storage.Get(v.views[p], p, []byte(key))
	if isNotFound(err) {
		return nil, nil
	}
	return item.Value, err
}

// checkHistory checks that the history of lists is strictly serializable and ends in the stored lists (invariant I6), and that the
// stored lists have exactly the values of committed transactions.
func (v *txnChecker) checkHistory() error {
	l := &v.w.workload
	final := make(map[serial.Key][]serial.Value)
	there := make(map[serial.Value]bool)
	for i := range listKeys {
		key := listKey(i)
		p := v.w.ring.Partition([]byte(key))
		item, err := storage.Get(v.views[p], p, []byte(key))
		if err != nil && !isNotFound(err) {
			return err
		}
		final[serial.Key(key)] = l.readList(key, item.Value, item.Version)
		for _, x := range final[serial.Key(key)] {
			there[x] = true
		}
	}
	for _, d := range l.requests {
		for _, x := range d.appended {
			if there[x] != v.committed[d] {
				return fmt.Errorf("value %d: its transaction took effect: %t, the value is stored: %t", x, v.committed[d], there[x])
			}
		}
	}
	txns, err := l.recorder.History()
	if err != nil {
		return err
	}
	l.resolveVersionReads(txns)
	rep, err := serial.CheckFinal(txns, final)
	if err == nil && len(rep.Findings) > 0 {
		err = fmt.Errorf("%d transactions are not strictly serializable:\n%v", len(txns), rep)
	}
	return err
}

// resolveVersionReads adds the contents of lists to reads that only returned versions.
func (l *txnWorkload) resolveVersionReads(txns []serial.Txn) {
	for _, g := range l.versionReads {
		t := &txns[g.handle]
		t.Outcome = serial.Aborted
		if len(g.keys) == 0 {
			continue
		}
		ops := make([]serial.Op, 0, len(g.keys))
		for i, key := range g.keys {
			list, known := l.lists[key][g.versions[i]]
			if known || g.versions[i] == 0 {
				ops = append(ops, serial.Read(serial.Key(key), list...))
			}
		}
		t.Ops, t.Outcome = ops, serial.Committed
	}
}

// requestOf returns the request that a transaction executed.
func (l *txnWorkload) requestOf(f *txnRecord) *clientTxn { return l.byRequest[f.plan.Request] }

func isNotFound(err error) bool { return errors.Is(err, engine.ErrNotFound) }
