//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// grownShape is a cluster whose nodes have joined the first one, so that nearly all replicate with each other.
func grownShape(nodes int) shape {
	s := quick(shape{nodes: nodes, replicas: 3, partitions: 16})
	s.expect = false
	return s
}

// checkVoters requires that every partition has all its voters, as the groups report them to a node.
func (w *world) checkVoters(at *node) {
	n := at.process.node.Load()
	if n == nil {
		return
	}
	places, _, _ := n.Members().Places() // none while it starts
	for _, p := range places {
		if len(p.Replicas) < w.replicas {
			w.fail("%v finds that partition %d has only the voters %v", at, p.Partition, p.Replicas)
		}
	}
}

// Nodes are killed and cut off while replicas move, beside the workload with its archiver. Nobody repeats the request.
func TestRegroupUnderFaults(t *testing.T) {
	tier.Long(t)
	s := grownShape(6)
	s.seed = seed.Base(t)
	s.latency, s.fsync, s.pause, s.largestValue = 10*time.Millisecond, 10*time.Millisecond, time.Second, 1<<10
	s.actions = []string{"kill", "power-loss", "cut", "split"}
	playScript(t, s, func(w *world) {
		w.load = w.startWorkload(workload.All)
		w.pass(5 * time.Second)
		plan, err := w.nodes[0].admin.Regroup(w.within(patience))
		w.must(err)
		receiver := w.any(func(n *node) bool { return n.name == plan.Moves[0].To }) // so the regroup lasts into the other faults
		w.event("kill %v", receiver)
		w.kill(receiver, false)
		w.cut()
		for step := range 5 {
			w.rng = rand.New(rand.NewPCG(s.seed, uint64(step)+2))
			for range 4 {
				w.pass(500 * time.Millisecond)
				w.withRunning(w.checkVoters)
			}
			w.act()
		}
		w.mendNetwork()
		for _, n := range w.filter((*node).down) {
			w.start(n)
		}
		err = w.await(func() error {
			w.withRunning(w.checkVoters)
			return w.checkCarriedOut(&plan)
		})
		if err != nil {
			w.fail("the regroup does not finish: %v", err)
		}
		w.playFaults() // it has no steps, and checks the histories
	})
}

func TestRegroupFailsNoRequest(t *testing.T) {
	tier.Search(t)
	s := grownShape(6)
	s.seed, s.pause, s.largestValue = seed.Base(t), 300*time.Millisecond, 1<<10
	playScript(t, s, func(w *world) {
		cfg := w.workloadConfig(workload.All)
		cfg.Strict = true
		w.load = workload.Start(w.t.Context(), cfg)
		w.pass(3 * time.Second)
		plan, err := w.nodes[0].admin.Regroup(w.within(patience))
		w.must(err)
		if err := w.await(func() error { return w.checkCarriedOut(&plan) }); err != nil {
			w.fail("the regroup does not finish: %v", err)
		}
		w.playFaults() // it has no steps, and checks the histories
	})
}

// checkCarriedOut returns what still differs from a plan.
func (w *world) checkCarriedOut(plan *api.Plan) error {
	r, err := w.nodes[0].admin.Ring(w.within(patience))
	if err != nil {
		return err
	}
	for _, m := range plan.Moves {
		p := r.Partitions[m.Partition]
		if !slices.Contains(p.Replicas, m.To) || slices.Contains(p.Replicas, m.From) {
			return fmt.Errorf("%+v after the move %+v", p, m)
		}
	}
	return nil
}

func TestRefusedRegroups(t *testing.T) {
	playScript(t, grownShape(6), func(w *world) {
		at, last := w.nodes[0].admin, w.nodes[5]
		refused := func(want error, text string) {
			_, planned := at.Plan(w.within(patience), api.PlanRequest{Regroup: true})
			_, err := at.Regroup(w.within(patience))
			if !errors.Is(err, want) || !errors.Is(planned, want) || !strings.Contains(err.Error(), text) {
				w.fail("regroup: %v; its plan: %v; want %q", err, planned, text)
			}
		}
		w.kill(last, false)
		refused(client.ErrRegroupRefused, "down or do not answer: n6.")
		w.makeWhole()

		_, err := at.DrainNode(w.within(patience), last.name)
		w.must(err)
		refused(client.ErrRegroupRefused, "drained or leaving: n6.")
		w.pass(10 * time.Second)
		_, err = at.RefillNode(w.within(patience), last.name)
		w.must(err)
		refused(client.ErrChangeUnderWay, "are moving")
		w.makeWhole()

		for _, key := range w.probeKeys() {
			_, err := at.Put(w.within(patience), "{"+key+"}", make([]byte, 64<<10))
			w.must(err)
		}
		for _, n := range w.nodes {
			n.disk.free.Store(minFreeBytes + 100<<10) // not low, but too little to receive a replica
		}
		w.pass(5 * time.Second)
		refused(client.ErrRegroupRefused, "disks might fill")
		w.makeWhole()
		w.pass(5 * time.Second)

		planned, err := at.Plan(w.within(patience), api.PlanRequest{Regroup: true})
		w.must(err)
		plan, err := at.Regroup(w.within(patience))
		w.must(err)
		if plan.Bytes < int64(plan.ReplicasMoved)*64<<10 || len(plan.Moves) == 0 || !slices.Equal(plan.Moves, planned.Moves) {
			w.fail("the regroup is %+v, and its plan was %+v", plan, planned)
		}
		if again, err := at.Regroup(w.within(patience)); err != nil || len(again.Moves) > 0 || again.Before != plan.After {
			w.fail("a retry while the replicas move: %+v, %v", again, err)
		}
	})
}
