package sim

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/test/check/register"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// settleStep is the interval of checks whether the cluster has settled.
const settleStep = 250 * time.Millisecond

// trafficAfterFaults is how long clients continue after the last fault. Then they stop, because replicas can only be compared at
// rest.
const trafficAfterFaults = 3 * time.Second

// endFaults ends all faults and waits until the cluster has settled.
func (w *world) endFaults() {
	w.traceEvent("faults ended", 0, 0)
	w.faultsEnded, w.faultsEndedAt = true, w.now
	w.net.endFaults()
	for _, n := range w.nodes {
		n.diskUsage, n.slowFsyncTime, n.starvedUntil = worker.Normal, 0, 0
		n.diskFault = diskFault{remaining: -1, triggered: n.diskFault.triggered}
		if n.paused {
			n.resume()
		}
		if n.id != 0 {
			n.start()
		}
	}
	w.announceDiskUsage()
	w.watchInDoubt()
	w.watchLockExpiry()
	w.runUntil(w.now + trafficAfterFaults)
	w.clientsStopped = true
	if err := w.awaitSettled(); err != nil {
		w.violate("not settled %v after the last fault: %w", w.cfg.SettleTime, err)
	}
}

// awaitSettled waits until unsettled returns nil. The effects of earlier faults may take a while.
func (w *world) awaitSettled() error {
	end := w.now + w.cfg.SettleTime
	for {
		w.runUntil(w.now + settleStep)
		w.net.endFaults()
		err := w.unsettled()
		if err == nil || w.violation != nil || w.now >= end {
			return err
		}
		w.revertMemberFaults()
	}
}

// revertMemberFaults does what an operator would: it starts nodes whose removal was cancelled after they had stopped, and undoes one
// drain.
func (w *world) revertMemberFaults() {
	s := w.latestState()
	if s == nil {
		return
	}
	for _, m := range s.Present() {
		if n := w.nodeByID(m.ID); n != nil && n.left && !m.Removing {
			n.diskLost, n.left = false, false
			n.start()
		}
	}
	for _, n := range w.runningNodes() {
		// A node that has left while it was down learns that when it asks for an incarnation. Without transactions it asks for none.
		if m, ok := s.Node(n.id); ok && m.State == meta.Left && n.txns == nil {
			n.leaveCluster()
		}
	}
	for _, m := range s.Present() {
		if m.State == meta.Draining && !m.Removing {
			w.changeMember(m.ID, (*meta.State).Undrain)
			return
		}
	}
}

// checkAll reads all keys once more, waits until the cluster is at rest, and runs all checks.
func (w *world) checkAll() {
	w.runUntil(w.now + 2*requestTimeout)
	w.readAllKeys()
	w.runUntil(w.now + 2*requestTimeout)
	if w.violation != nil {
		return
	}
	if w.history.pending != 0 {
		w.violate("%d requests never ended", w.history.pending)
		return
	}
	if err := w.awaitSettled(); err != nil {
		w.violate("not settled after the final reads: %w", err)
		return
	}
	w.stats.Epoch = int(w.latestState().Epoch)
	for _, check := range []func() error{w.ranges.readStored, w.compareReplicas, w.checkTxns} {
		if err := check(); err != nil {
			w.violate("%w", err)
			return
		}
	}
	for _, n := range w.runningNodes() {
		w.stats.Expired += int(n.worker.Expired())
		n.stop()
	}
	if err := w.history.check(&w.stats); err != nil {
		w.violate("%w", err)
	}
}

// readAllKeys reads every key through every node.
func (w *world) readAllKeys() {
	for i, n := range w.runningNodes() {
		c := &client{w: w, id: operators + 1 + i, seen: make(map[string]command.Version)}
		for _, k := range slices.Clone(w.history.keys) {
			key := k.key
			c.execute(n, k.group, key, register.Request{Kind: register.Get}, func(rep reply) {
				if rep.outcome != answered {
					w.violate("key %q cannot be read through node %s although all nodes are up", key, n.name)
				}
			})
		}
	}
}

// compareReplicas checks that all replicas of a group are equal byte for byte and pass storage.Verify.
func (w *world) compareReplicas() error {
	s := w.latestState()
	for _, p := range w.allGroups() {
		t := targetOf(s, p)
		var first []byte
		for _, id := range append(slices.Clone(t.Voters), t.Learners...) {
			data, err := w.nodeByID(id.Node()).dump(p)
			if err != nil {
				return err
			}
			if first == nil {
				first = data
			}
			if !bytes.Equal(first, data) {
				return fmt.Errorf("partition %d: replicas %v and %v differ", p, t.Voters[0], id)
			}
		}
	}
	return nil
}

func (n *node) dump(p ring.PartitionID) ([]byte, error) {
	v := n.engine.View()
	defer v.Close()
	if err := storage.Verify(v, p); err != nil {
		return nil, fmt.Errorf("node %s: %w", n.name, err)
	}
	var data buffer
	if err := snapshot.Write(v, p, &data); err != nil {
		return nil, fmt.Errorf("node %s: %w", n.name, err)
	}
	return data, nil
}
