package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/repair/selfcheck"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// replicaChecks has replicas hash their state at the same index, like package cluster/repair/selfcheck, while clients and faults go on. All
// must be equal, unless Config.AlterReplicas changes some: those must be replaced.
type replicaChecks struct {
	w       *world
	answers map[checkID]map[ring.NodeID]selfcheck.Answer
}

type checkID struct {
	p     ring.PartitionID
	index uint64
}

const (
	checkEvery   = 700 * time.Millisecond // on average
	hashingTime  = 300 * time.Millisecond // at most
	replaceTries = 40
	replacePause = 25 * time.Millisecond
)

func newReplicaChecks(w *world) *replicaChecks {
	return &replicaChecks{w: w, answers: make(map[checkID]map[ring.NodeID]selfcheck.Answer)}
}

// startReplicaChecks checks random groups until the end of the run.
func (w *world) startReplicaChecks() {
	c := w.checks
	if w.cfg.AlterReplicas {
		for p := range ring.PartitionID(w.cfg.Partitions) {
			c.putBallast(p)
		}
	}
	var next func()
	next = func() {
		if w.finished {
			return
		}
		groups := w.allGroups()
		c.check(groups[w.rng.IntN(len(groups))])
		w.after(w.randomDuration(0, 2*checkEvery), next)
	}
	w.after(w.randomDuration(0, 2*checkEvery), next)
}

func (c *replicaChecks) check(p ring.PartitionID) {
	gateway := c.w.randomNode()
	if gateway == nil {
		return
	}
	cmd := command.Append(nil, &command.Command{Kind: command.KindCheck, Level: feature.ReplicaChecks})
	c.w.send(gateway, &request{kind: txnCommand, group: p, data: cmd, done: func(rep reply) {
		if rep.outcome == answered {
			c.w.after(2*hashingTime, func() { c.compare(checkID{p, uint64(rep.result.Version)}) })
		}
	}})
}

// onCheck is worker.Config.OnCheck. The view must not change until it is hashed.
func (n *node) onCheck(p ring.PartitionID, index uint64) {
	w, pid, v := n.w, n.pid, n.engine.View()
	w.after(w.randomDuration(0, hashingTime), func() {
		defer v.Close()
		if n.pid != pid {
			return
		}
		h, err := storage.Hash(v, p)
		if err != nil {
			w.violate("node %s: %w", n.name, err)
			return
		}
		w.checks.add(checkID{p, index}, selfcheck.Answer{Node: n.id, Hash: h[:], Format: storage.HashFormat})
	})
}

// add also compares: a replica may apply the entry long after the others, or again.
func (c *replicaChecks) add(id checkID, a selfcheck.Answer) {
	if c.answers[id] == nil {
		c.answers[id] = make(map[ring.NodeID]selfcheck.Answer)
	}
	c.answers[id][a.Node] = a
	if r := selfcheck.Compare(len(c.answers[id]), c.sorted(id)); r.Unequal != nil && !c.w.cfg.AlterReplicas {
		c.w.violate("partition %d: the replicas on nodes %v differ from those on %v at index %d", id.p, r.Unequal, r.Majority, id.index)
	}
	if len(c.answers[id]) > 1 {
		c.w.stats.ReplicaChecks++
	}
}

func (c *replicaChecks) sorted(id checkID) (out []selfcheck.Answer) {
	for _, n := range c.w.nodes {
		if a, ok := c.answers[id][n.id]; ok && n == c.w.nodeByID(n.id) {
			out = append(out, a)
		}
	}
	return out
}

// compare does what a leader does with the answers of the voters.
func (c *replicaChecks) compare(id checkID) {
	leader, _ := c.w.leaderOf(id.p)
	if leader == nil {
		return
	}
	voters := leader.worker.CheckedVoters(id.p)
	var answers []selfcheck.Answer
	for _, v := range voters {
		if a, ok := c.answers[id][v]; ok {
			answers = append(answers, a)
		}
	}
	r := selfcheck.Compare(len(voters), answers)
	if r.Unequal != nil && !r.Replace && id.p != ring.MetaPartition && c.isDrawn(id.p) {
		c.put(id.p, func(reply) {}) // as an operator would; the next check repeats it if it fails
	}
	if !r.Replace {
		return
	}
	for _, u := range r.Unequal {
		if n := c.w.nodeByID(u); n != nil && n.worker != nil {
			c.replace(n, id.p, r.Majority, replaceTries)
		}
	}
}

// isDrawn reports whether exactly half of the replicas are altered, so that no check may replace any. That happens with four replicas:
// an altered leader sends snapshots, and a second replica may be altered while the first is down.
func (c *replicaChecks) isDrawn(p ring.PartitionID) bool {
	all := c.values(p)
	right := slices.DeleteFunc(slices.Clone(all), func(v string) bool { return v == "wrong" })
	return len(all) >= 4 && 2*len(right) == len(all)
}

// replace restores a replica from a leader that belongs to the majority. If the node leads, it transfers the leadership first.
func (c *replicaChecks) replace(n *node, p ring.PartitionID, majority []ring.NodeID, tries int) {
	pid := n.pid
	again := func() {
		c.w.after(replacePause, func() {
			if n.pid == pid && n.worker != nil && tries > 0 {
				c.replace(n, p, majority, tries-1)
			}
		})
	}
	leader, _ := c.w.leaderOf(p)
	if leader == n {
		n.enqueue(func(wk *worker.Worker) { wk.TransferLeadership(p) })
	}
	if leader == nil || leader == n || !slices.Contains(majority, leader.id) {
		again()
		return
	}
	v := leader.engine.View()
	defer v.Close()
	var data buffer
	m, err := layout.ReadMeta(v, p)
	if err == nil {
		err = snapshot.Write(v, p, &data)
	}
	if err != nil {
		c.w.violate("node %s: copy partition %d: %w", leader.name, p, err)
		return
	}
	s := n.disk.addSnapshot(data)
	n.enqueue(func(wk *worker.Worker) {
		if wk.Restore(p, s, m) != nil {
			again()
			return
		}
		c.w.stats.ReplicasReplaced++
	})
}

// ballast returns a key of a partition that no client uses.
func (c *replicaChecks) ballast(p ring.PartitionID) []byte {
	for i := 0; ; i++ {
		if key := fmt.Appendf(nil, "ballast/%d", i); c.w.ring.Partition(key) == p {
			return key
		}
	}
}

// putBallast puts the key, and has its value altered in a replica some time later, again and again.
func (c *replicaChecks) putBallast(p ring.PartitionID) {
	w := c.w
	c.put(p, func(rep reply) {
		if rep.outcome != answered {
			w.after(requestTimeout, func() { c.putBallast(p) })
			return
		}
		w.after(w.randomDuration(0, 5*time.Second), func() { c.alter(p) })
	})
}

// put gives the key its right value.
func (c *replicaChecks) put(p ring.PartitionID, done func(reply)) {
	gateway := c.w.randomNode()
	if gateway == nil {
		done(reply{outcome: noEffect})
		return
	}
	cmd := command.Append(nil, &command.Command{Kind: command.KindPut, Key: c.ballast(p), Value: []byte("right")})
	c.w.send(gateway, &request{kind: txnCommand, group: p, data: cmd, done: done})
}

// alter changes the value in the engine of one node, behind the state machine's back, unless another one is altered still.
func (c *replicaChecks) alter(p ring.PartitionID) {
	w := c.w
	if w.clientsStopped {
		return
	}
	w.after(w.randomDuration(time.Second, 8*time.Second), func() { c.alter(p) })
	n := w.randomNode()
	if n == nil || slices.Contains(c.values(p), "wrong") {
		return
	}
	n.enqueue(func(*worker.Worker) {
		v := n.engine.View()
		item, err := storage.Get(v, p, c.ballast(p))
		v.Close()
		if err != nil || n.worker.Restoring(p) {
			return // no replica here, or it is being installed
		}
		b := n.engine.Batch()
		defer b.Discard()
		rec := layout.Item{Version: item.Version, Inline: []byte("wrong"), Length: 5}
		if b.Set(layout.AppendItemKey(nil, p, c.ballast(p)), layout.AppendItem(nil, &rec)) != nil || b.Commit() != nil {
			return
		}
		w.traceEvent("alter", uint64(n.index), uint64(p))
		w.stats.ReplicasAltered++
	})
}

// values returns the values of ballast in the replicas of running nodes.
func (c *replicaChecks) values(p ring.PartitionID) (out []string) {
	for _, n := range c.w.runningNodes() {
		v := n.engine.View()
		if item, err := storage.Get(v, p, c.ballast(p)); err == nil {
			out = append(out, string(item.Value))
		}
		v.Close()
	}
	return out
}

// unsettled returns nil once all replicas are equal again. If members have changed meanwhile, the altered value may have won.
func (c *replicaChecks) unsettled() error {
	if !c.w.cfg.AlterReplicas {
		return nil
	}
	for p := range ring.PartitionID(c.w.cfg.Partitions) {
		if all := slices.Compact(slices.Sorted(slices.Values(c.values(p)))); len(all) > 1 {
			return fmt.Errorf("partition %d: an altered replica is not replaced", p)
		}
	}
	return nil
}
