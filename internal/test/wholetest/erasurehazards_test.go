//go:build unix

package wholetest

import (
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/writeback"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// erasureHazard leaves dead marks in a place that a vacuum must wait for, or must look for. The vacuum starts right after it. Each hazard
// has a vacuum of its own, because the wait for one would hide a missing wait for another.
type erasureHazard struct {
	name string
	play func(*erasure)
}

func erasureHazards() []erasureHazard {
	return []erasureHazard{
		{"expired items", (*erasure).leaveExpiredItems},
		{"threshold", (*erasure).leaveThresholdKey},
		{"threshold and restart", (*erasure).leaveThresholdKeyToNewLeader},
		{"key index", (*erasure).leaveKeyIndexIncomplete},
		{"dropped index", (*erasure).leaveDroppedIndex},
		{"last level", (*erasure).leaveGarbageOnLastLevel},
		{"open view", (*erasure).leaveViewOpen},
		{"overwrites beside a view", (*erasure).leaveVersionsForView},
		{"names", (*erasure).leaveNames},
		{"transaction records", (*erasure).leaveTxnRecords},
		{"prepared transaction", (*erasure).leavePreparedTxn},
	}
}

// erasureHold is how long a hazard lasts. A vacuum that has nothing to wait for is completed well before.
const erasureHold = 8 * time.Second

func (x *erasure) onWorker(n *node, do func(*worker.Worker)) {
	x.must(errorOf(executor.Ask(x.within(patience), partOf[executor.Executor](n.process, "executor"), func(wk *worker.Worker) bool {
		do(wk)
		return true
	})))
}

func (x *erasure) onWorkers(do func(*worker.Worker)) {
	for _, n := range x.nodes {
		x.onWorker(n, do)
	}
}

func (x *erasure) engineOf(n *node) engine.Engine {
	return partOf[writeback.Engine](n.process, "engine")
}

// putExpiring writes keys of one partition that are due at the same time. The model has them as absent.
func (x *erasure) putExpiring(keys []string, ttl time.Duration) {
	request, sent := client.NewTxn(), slices.Clone(keys)
	for _, key := range keys {
		value := x.mark("expiring")
		request.Put(key, []byte(value), client.TTL(ttl))
		sent = append(sent, value)
	}
	x.transact(request)
	x.noteSent(sent...)
}

// leaveExpiredItems lets more keys expire than the leader purges in some seconds beside a writer.
func (x *erasure) leaveExpiredItems() {
	x.putExpiring(x.keys("{expired}/", "expiring", 900), 3*time.Second)
	x.pass(3500 * time.Millisecond)
}

// leaveThresholdKey has the expiry threshold name a key. More keys are due than one entry lets expire, and the others are deleted before
// the next entry. The leader proposes no expiry meanwhile, so the test proposes the first entry itself.
func (x *erasure) leaveThresholdKey() {
	const ttl = time.Second
	first, rest := x.keys("{threshold}/", "expiring", storage.MaxExpire), x.keys("{threshold}/", "expiring", 3)
	r, err := ring.New(x.shape.partitions)
	x.must(err)
	p := r.Partition([]byte(first[0]))
	x.holdExpiry(p, erasureHold+4*time.Second)
	x.putExpiring(first, ttl)
	x.putExpiring(rest, 2*ttl)
	x.pass(3 * ttl)
	expire := command.Command{Kind: command.KindExpire, Limit: storage.MaxExpire}
	x.must(x.await(func() (err error) {
		for _, n := range x.nodes { // all but the leader refuse it
			_, err = partOf[executor.Executor](n.process, "executor").Apply(x.within(patience), p, command.Append(nil, &expire))
			if err == nil {
				break
			}
		}
		return err
	}))
	x.deleteAll(rest)
	x.onWorkers((*worker.Worker).HurryPurges)

	view := x.engineOf(x.nodes[0]).View()
	defer view.Close()
	meta, err := layout.ReadMeta(view, p)
	x.must(err)
	if named := string(meta.ExpiryThreshold.Key); named != slices.Max(first) {
		x.fail("the threshold names %q, want the last key that has expired", named)
	}
}

// holdExpiry keeps the leaders of a partition from proposing its expiry for some time, or until their nodes stop. They believe that
// earlier commands are still pending. The hold is renewed within a tick, because a new leader begins without it.
func (x *erasure) holdExpiry(p ring.PartitionID, length time.Duration) {
	setPending := func(commands int) func(*worker.Worker) {
		return func(wk *worker.Worker) {
			group := reflect.ValueOf(wk).Elem().FieldByName("replicas").FieldByName("groups").MapIndex(reflect.ValueOf(p))
			if !group.IsValid() {
				return
			}
			if leader := group.Elem().FieldByName("lead"); !leader.IsNil() {
				pending := leader.Elem().FieldByName("proposed").FieldByName("expire").FieldByName("pending")
				*(*int)(pending.Addr().UnsafePointer()) = commands
			}
		}
	}
	end := time.Now().Add(length)
	for _, n := range x.nodes {
		loop := partOf[executor.Executor](n.process, "executor")
		x.processes.Go(func() {
			for time.Now().Before(end) && loop.Do(setPending(math.MaxInt)) {
				time.Sleep(20 * time.Millisecond) // on synctest's clock
			}
			loop.Do(setPending(0))
		})
	}
}

// leaveThresholdKeyToNewLeader also restarts the nodes. They then know that no key is due.
func (x *erasure) leaveThresholdKeyToNewLeader() {
	x.leaveThresholdKey()
	x.stopNodes(x.nodes...)
	x.startAll()
}

// leaveKeyIndexIncomplete stops a build of the key index at a key, and deletes that key. A build of so few keys would end within a tick.
func (x *erasure) leaveKeyIndexIncomplete() {
	n, phase := pick(x.draws, x.nodes...), pick(x.draws, layout.IndexClearing, layout.IndexFilling)
	var keys []string
	var next []byte
	var release func()
	for next == nil && !x.failed() { // all steps may end at keys without a mark, and more keys move those ends
		if len(keys) == 5000 {
			x.fail("no step of the key index has ended at a marked key")
			return
		}
		more := x.keys("rebuilt/", "rebuilt", 500)
		x.putAll(more, "rebuilt")
		keys = append(keys, more...)
		x.onWorker(n, func(wk *worker.Worker) {
			release = holdKeyIndex(wk)
			wk.RebuildIndex()
			if next = x.buildKeyIndexToMark(n, phase); next == nil {
				release()
			}
		})
	}
	x.event("the key index of %v is %v, and continues at %s", n, phase, next)
	for key := range x.liveItems() {
		if slices.Contains(erasureMarks.FindAllString(key, -1), string(next)) && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	x.deleteAll(keys)
	loop := partOf[executor.Executor](n.process, "executor")
	time.AfterFunc(erasureHold, func() { loop.Do(func(*worker.Worker) { release() }) })
}

// buildKeyIndexToMark builds the key index until a step of a phase ends at a marked key, and returns that mark. It returns nil if none
// does. It must run on the worker's goroutine.
func (x *erasure) buildKeyIndexToMark(n *node, phase layout.IndexPhase) []byte {
	tables := x.engineOf(n)
	for {
		complete, err := storage.BuildIndex(tables, feature.Newest)
		if x.must(err); complete || err != nil {
			return nil
		}
		view := tables.View()
		state, err := layout.ReadIndexState(view)
		view.Close()
		x.must(err)
		if mark := erasureMarks.Find(state.Next); mark != nil && state.Phase == phase {
			return mark
		}
	}
}

// holdKeyIndex stops the build of the key index, by giving it an engine on which each step meets damage. Both functions must run on the
// worker's goroutine.
func holdKeyIndex(wk *worker.Worker) (release func()) {
	writable := func(v reflect.Value) reflect.Value { return reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem() }
	indexer := reflect.ValueOf(wk).Elem().FieldByName("indexer")
	disk := writable(indexer.FieldByName("disk"))
	actual, fake := disk.Elem().Addr(), reflect.New(disk.Type().Elem())
	fake.Elem().Set(actual.Elem())
	tables := writable(fake.Elem().FieldByName("engine"))
	tables.Set(reflect.ValueOf(refusingEngine{tables.Interface().(engine.Engine)}))
	writable(indexer.FieldByName("steps")).SetInt(0)
	disk.Set(fake)
	return func() { disk.Set(actual) }
}

// refusingEngine is an engine whose batches write nothing, and report damage.
type refusingEngine struct{ engine.Engine }

func (e refusingEngine) Batch() engine.Batch { return refusedBatch{e.Engine.Batch()} }

type refusedBatch struct{ engine.Batch }

func (refusedBatch) Commit() error { return engine.ErrCorrupt }

// leaveDroppedIndex deletes the records of a dropped index, while one node still has its entries.
func (x *erasure) leaveDroppedIndex() {
	keys := x.keys("dropped/", "dropped", 40)
	x.must(x.c.CreateIndex(x.within(time.Minute), erasureIndex("dropped", erasurePrefix+"dropped/")))
	x.putAll(keys, "dropped")
	x.onWorker(pick(x.draws, x.nodes...), func(wk *worker.Worker) { postponeBuilds(wk, x.shape.partitions, erasureHold+2*time.Second) })
	x.must(x.c.DropIndex(x.within(patience), "dropped"))
	x.pass(2 * time.Second)
	x.deleteAll(keys[:30])
}

// deleteBesideView deletes keys while a node has an older view, as during a backup. It returns the node and the view.
func (x *erasure) deleteBesideView() (*node, engine.View) {
	keys, n := x.keys(fmt.Sprintf("viewed-%x/", x.draws.Uint32()), "viewed", 200), pick(x.draws, x.nodes...)
	x.putAll(keys, "viewed")
	x.pass(2 * time.Second) // the keys reach the tables
	view := x.engineOf(n).View()
	slices.Sort(keys)
	x.deleteAll(keys[90:100]) // too few for the engine to rewrite a table by itself
	x.pass(2 * time.Second)
	return n, view
}

// leaveGarbageOnLastLevel has merges take deleted versions to the last level, because a view needs them. No later write is near them.
func (x *erasure) leaveGarbageOnLastLevel() {
	n, view := x.deleteBesideView()
	defer view.Close()
	x.must(partOf[badgerdb.Engine](n.process, "tables").Compact())
}

// leaveViewOpen keeps an older view open during the first part of the vacuum.
func (x *erasure) leaveViewOpen() {
	_, view := x.deleteBesideView()
	time.AfterFunc(erasureHold, view.Close)
}

// leaveVersionsForView overwrites keys beside an older view, and again while the vacuum waits for that view. A merge then drops the
// versions in between, so only versions from after the start hide the dead ones.
func (x *erasure) leaveVersionsForView() {
	keys, n := x.keys("versions/", "versions", 200), pick(x.draws, x.nodes...)
	x.putAll(keys, "versions")
	x.pass(2 * time.Second)
	view := x.engineOf(n).View()
	slices.Sort(keys)
	x.putAll(keys[100:103], "versions")
	x.afterStart = func() {
		defer view.Close()
		x.pass(4 * time.Second)
		x.putAll(keys[100:103], "versions")
		x.pass(2 * time.Second)
		x.must(partOf[badgerdb.Engine](n.process, "tables").Compact())
	}
}

// leaveNames has the change log lose the changes of deleted keys, so that it keeps their names.
func (x *erasure) leaveNames() {
	keys := x.keys("named/", "named", 20)
	x.putAll(keys, "named")
	x.deleteAll(keys)
	for range 24 {
		x.put(erasurePrefix+"filler", make([]byte, x.shape.changeLogBytes/32))
	}
	x.pass(time.Second)
}

// spread returns a new key for each partition.
func (x *erasure) spread(way string) []string {
	r, err := ring.New(x.shape.partitions)
	x.must(err)
	keys := make([]string, x.shape.partitions)
	for slices.Contains(keys, "") {
		key := x.key(way)
		keys[r.Partition([]byte(key))] = key
	}
	return keys
}

// leaveTxnRecords deletes values that a transaction has just read. Its records have them until its coordinator says that it is finished.
//
// A vacuum with --now does not wait for that. The hold would outlast it, and keep the records of the next round's transactions.
func (x *erasure) leaveTxnRecords() {
	keys := x.spread("read")
	x.putAll(keys, "read")
	if x.form != erasureNow {
		for _, n := range x.nodes {
			x.holdCoordinator(n, holdWatermark)
		}
	}
	request, values := x.newTxn().Add("reads", 1), x.liveItems()
	for _, key := range keys {
		request.Get(key)
		addErasureMarks(x.inRecord, key, string(values[key]))
	}
	x.transact(request)
	x.deleteAll(keys)
}

// leavePreparedTxn cuts the power when a transaction has been reported as committed, and its deletes are not durable. It is prepared
// again after the restart, until its recovery.
func (x *erasure) leavePreparedTxn() {
	keys, request := x.spread("prepared"), client.NewTxn()
	x.putAll(keys, "prepared")
	for _, key := range keys {
		request.Delete(key)
	}
	x.pass(2 * time.Second)
	for _, n := range x.nodes {
		n.disk.fsync.Store(int64(50 * time.Millisecond))
	}
	x.transact(request)
	for _, key := range keys {
		x.noteWrite(key, nil)
	}
	addErasureMarks(x.inRecord, keys...)
	for _, n := range x.nodes {
		x.kill(n, true)
	}
	x.mendDisks()
	x.startAll()
	for _, n := range x.nodes {
		x.holdCoordinator(n, holdRecoveries)
	}
}

// holdCoordinator holds up a node's service of transactions for erasureHold. Both functions run under the mutex of the service. Without
// faults its work would end before a vacuum reaches the files.
func (x *erasure) holdCoordinator(n *node, hold func(s reflect.Value) (release func())) {
	for n.process.node.Load() == nil {
		time.Sleep(time.Millisecond) // on synctest's clock
	}
	restorer := reflect.ValueOf(n.process.node.Load()).Elem().FieldByName("restores").Elem()
	transactor := (*atomic.Value)(restorer.FieldByName("txns").Addr().UnsafePointer())
	s := reflect.ValueOf(transactor.Load().(*service.Service)).Elem()
	mu := (*sync.Mutex)(s.FieldByName("mu").Addr().UnsafePointer())
	mu.Lock()
	defer mu.Unlock()
	release := hold(s)
	x.processes.Go(func() {
		time.Sleep(erasureHold)
		mu.Lock()
		defer mu.Unlock()
		release()
	})
}

// holdWatermark begins a transaction that does not finish. The partitions then keep the records of all later ones.
func holdWatermark(s reflect.Value) (release func()) {
	tracker := (*txn.WatermarkTracker)(s.FieldByName("tracker").UnsafePointer())
	id := tracker.Begin()
	return func() { tracker.Finish(id) }
}

// holdRecoveries leaves no room for a recovery.
func holdRecoveries(s reflect.Value) (release func()) {
	limit := (*int)(s.FieldByName("cfg").FieldByName("MaxRecoveries").Addr().UnsafePointer())
	usual := *limit
	*limit = 0
	return func() { *limit = usual }
}
