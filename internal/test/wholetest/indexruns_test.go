//go:build unix

package wholetest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/workload"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/indexing"
	"github.com/ringkv/ringkv/storage/writeback"
)

// withIndexes stands among the actions of -only for a run with indexes. It is no action, so it changes no draw of the faults.
const withIndexes = "indexes"

const countVerified = "nodes whose entries were verified"

// probeIndex is queried by the oracle and by the checks of a whole cluster. Its records are all misfits. Those queries use no field, so
// health must not mind them.
var probeIndex = api.Index{Name: "probes", Prefix: "probe/", Fields: []api.IndexField{{Field: "/n", Optional: true}}}

// useIndexes creates probeIndex in a whole cluster if the shape has indexes. It returns the parts that the workload then gets too.
func (w *world) useIndexes() workload.Parts {
	if !w.shape.indexes {
		return 0
	}
	w.createIndex(probeIndex)
	w.indexed = true
	w.add(fmt.Sprint("runs with indexes and a replication factor of ", w.shape.replicas), 1)
	return workload.Queries
}

// createIndex creates an index, and waits until all running nodes know that it has been ready.
func (w *world) createIndex(x api.Index) {
	w.must(w.filter((*node).running)[0].admin.CreateIndex(w.within(bound), x))
	w.must(w.await(func() error {
		for _, n := range w.filter((*node).running) {
			if known := n.process.node.Load().Indexes().Known(); known.Named(x.Name) == nil || !known.HasBeenReady(known.Named(x.Name).ID) {
				return fmt.Errorf("%v does not know that %s has been ready", n, x.Name)
			}
		}
		return nil
	}))
}

// postponeBuilds keeps a worker from indexing any partition for a time. That stands for partitions so large that their builds take so long.
func postponeBuilds(wk *worker.Worker, partitions int, d time.Duration) {
	indexer := reflect.ValueOf(wk).Elem().FieldByName("fields")
	now := time.Duration(indexer.FieldByName("replicas").Elem().FieldByName("now").Int())
	for p := range partitions {
		postponedBuilds(wk)[ring.PartitionID(p)] = now + d
	}
}

// postponedBuilds returns the worker's own map of the times until which partitions wait.
func postponedBuilds(wk *worker.Worker) map[ring.PartitionID]time.Duration {
	postponed := reflect.ValueOf(wk).Elem().FieldByName("fields").FieldByName("postponed")
	return *(*map[ring.PartitionID]time.Duration)(postponed.Addr().UnsafePointer())
}

// slowBuilds may delay the builds of a node, and may make it discard its entries as after damage. The data of a run is indexed within a
// tick, so otherwise few faults would meet a build.
func (w *world) slowBuilds(step int) {
	rng := seed.New(w.shape.seed, fmt.Sprint("builds ", step))
	members := w.filter(func(n *node) bool { return n.running() && n.process.isMember() })
	if !w.indexed || len(members) == 0 || rng.IntN(3) > 0 {
		return
	}
	n, delay, discard, partitions := pick(rng, members...), between(rng, 0, 20*time.Second), rng.IntN(3) == 0, w.shape.partitions
	w.event("the builds of %v wait for %v; it discards its entries: %t", n, delay, discard)
	partOf[executor.Executor](n.process, "executor").Do(func(wk *worker.Worker) {
		postponeBuilds(wk, partitions, delay)
		if discard {
			wk.RebuildFieldIndexes()
		}
	})
}

const loseEntries = "lose-entries"

// loseEntries takes the entries from all but one or two nodes of a whole cluster, one after the other. Each discards them, or gets a new
// disk. The builds then wait for so long that health must show if queries depend on one node.
func (w *world) loseEntries() bool {
	spared, order, newDisks := pick(w.rng, 1, 1, 2), w.rng.Perm(w.maxNodes()), w.rng.Uint64() // makeWhole draws a varying number of times
	if !w.indexed || w.ruined || w.flipped != nil || !w.mayWait() || !w.makeWhole() {
		return false
	}
	order = slices.DeleteFunc(order, func(i int) bool { return i >= len(w.nodes) || !w.nodes[i].takesReplicas() })
	for _, i := range order[min(spared, len(order)):] {
		if w.failed() {
			break
		}
		if n := w.nodes[i]; newDisks>>i&1 == 1 && min(w.replicas, len(order)) >= 3 && n.isSettled() {
			defer w.replaceDiskWithoutBuilds(n)()
		} else {
			w.event("%v discards its entries, and its builds wait", n)
			defer w.discardEntries(n)()
		}
	}
	w.destroyed = false // all replicas have arrived, so the oracle may demand that health names the indexes
	w.pass(oracleGrace + 6*oracleInterval)
	return true
}

// replaceDiskWithoutBuilds returns when a node has received its replicas again. It indexes none until release is called.
func (w *world) replaceDiskWithoutBuilds(n *node) (release func()) {
	w.event("%v starts with a new disk, and its builds wait", n)
	w.kill(n, true)
	w.giveEmptyDisk(n)
	w.start(n)
	release = w.holdBuilds(n)
	w.must(w.await(func() error { return cmp.Or(w.checkReady(n), w.checkMembers(n), w.checkMetadataVoters()) }))
	return release
}

// checkMetadataVoters requires that all voters of the metadata group are running members. The list of moves does not show that group.
func (w *world) checkMetadataVoters() error {
	var ids, voters []ring.NodeID
	for _, n := range w.filter(func(n *node) bool { return n.running() && n.process.runsAsMember() }) {
		ids = append(ids, n.process.node.Load().ID())
		for _, g := range n.process.led(w.within(patience)).members {
			if g.Partition == ring.MetaPartition {
				voters = slices.Concat(voters, g.Voters, g.Outgoing)
			}
		}
	}
	if len(voters) == 0 || slices.ContainsFunc(voters, func(id ring.NodeID) bool { return !slices.Contains(ids, id) }) {
		return fmt.Errorf("the metadata group has the voters %v, and the running members are %v", voters, ids)
	}
	return nil
}

// queryProbes asks all partitions for a page of probeIndex, if the run has indexes.
func (w *world) queryProbes(ctx context.Context, c *client.Client) (err error) {
	if w.indexed {
		_, _, err = c.QueryPage(ctx, probeIndex.Name, client.QueryOptions{Limit: 1})
	}
	return err
}

// checkIndexed requires that n reports probeIndex as ready, if the run has indexes. The workload's own come and go.
func (w *world) checkIndexed(n *node) error {
	if !w.indexed {
		return nil
	}
	return w.checkIndexIsReady(n, probeIndex.Name)
}

func (w *world) checkIndexIsReady(at *node, name string) error {
	all, err := at.admin.Indexes(w.within(patience))
	if !slices.ContainsFunc(all, func(x api.IndexStatus) bool { return x.Name == name && len(x.Building) == 0 }) {
		return fmt.Errorf("%v does not list the index %s as ready: %+v, %v", at, name, all, err)
	}
	return nil
}

// compareIndexesAt requires that a restored or a promoted cluster has the indexes of the workload, and that they equal sorted listings.
func (w *world) compareIndexesAt(n *node) {
	if !w.shape.indexes {
		return
	}
	if err := w.await(func() error { return workload.CompareIndexes(w.within(time.Minute), n.admin, &w.Trace, false) }); err != nil {
		w.fail("the indexes at %v: %v", n, err)
	}
}

// rebuildsWithoutCause reports whether a node logs that it repairs its indexes, although no fault has damaged them. Such a repair would
// hide a bug. Damaged tables explain only entries that cannot be read: the engine never returns wrong ones.
func (w *world) rebuildsWithoutCause(name string, line []byte) bool {
	if !bytes.Contains(line, []byte("the field indexes are damaged")) {
		return false
	}
	_, damaged := w.damaged.Load(name)
	return !damaged || !bytes.Contains(line, []byte("cannot be read"))
}

// verifyEntries requires that each node's entries are those that its items imply. Queries show only those of the leaders.
func (w *world) verifyEntries() {
	for _, n := range w.filter((*node).running) {
		err := checkEntries(n.process)
		if _, damaged := w.damaged.Load(n.name); damaged && err != nil { // that read may have been the first to meet the damage
			err = w.await(func() error { return checkEntries(n.process) })
		}
		if err != nil {
			w.fail("the entries of %v: %v", n, err)
		}
		w.add(countVerified, 1)
	}
}

func checkEntries(p *process) error {
	v := partOf[writeback.Engine](p, "engine").UncachedView()
	defer v.Close()
	checks, err := indexing.NewReader(v).Checks()
	for i := 0; i < len(checks) && err == nil; i++ {
		err = checks[i](v)
	}
	return err
}
