//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
)

// leaderScript plays a scenario on a whole cluster whose leaders are where the placement wants them.
func leaderScript(t *testing.T, nodes, partitions int, play func(*world)) {
	tier.Long(t)
	playScript(t, leaderShape(nodes, partitions), play)
}

func leaderShape(nodes, partitions int) shape {
	return shape{
		seed: 1, nodes: nodes, replicas: 3, partitions: partitions, expect: true, threads: 1,
		deadAfter: time.Hour, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: 2 * time.Millisecond,
	}
}

// traffic is a steady load: clients that pause between two requests.
type traffic struct {
	w      *world
	served atomic.Int64
	stop   func()
}

// startTraffic starts a client for each of the nodes, which asks only that node. Every putEvery-th request is a put.
func (w *world) startTraffic(at []*node, pause time.Duration, putEvery int, key func(*rand.Rand) string) *traffic {
	ctx, cancel := context.WithCancel(w.t.Context())
	var clients sync.WaitGroup
	l := &traffic{w: w, stop: func() { cancel(); clients.Wait() }}
	for i, n := range at {
		c := w.newClient(w.net.Host(clientIP(i+1)), client.Config{Nodes: []string{n.http()}, Direct: true})
		rng := rand.New(rand.NewPCG(w.shape.seed, uint64(i)))
		clients.Go(func() {
			for request := 0; ctx.Err() == nil; request++ {
				var err error
				if request%putEvery == 0 {
					_, err = c.Put(ctx, key(rng), nil)
				} else {
					_, err = c.Get(ctx, key(rng))
				}
				if err == nil || errors.Is(err, client.ErrNotFound) {
					l.served.Add(1)
				}
				time.Sleep(pause)
			}
		})
	}
	return l
}

// startEvenTraffic sends puts and gets for all partitions, two clients to each of the nodes.
func (w *world) startEvenTraffic(at []*node) *traffic {
	keys := w.probeKeys()
	return w.startTraffic(slices.Concat(at, at), 100*time.Millisecond, 2, func(rng *rand.Rand) string { return pick(rng, keys...) })
}

// rate lets time pass, and returns the requests a second that were served in it.
func (l *traffic) rate(d time.Duration) float64 {
	before := l.served.Load()
	l.w.pass(d)
	return float64(l.served.Load()-before) / d.Seconds()
}

// terms returns the term of each group. It rises whenever the leader changes.
func (w *world) terms(at ...*node) map[ring.PartitionID]uint64 {
	terms := make(map[ring.PartitionID]uint64)
	for _, n := range at {
		for _, g := range n.process.node.Load().Stats(w.within(patience)).Groups {
			terms[g.Partition] = max(terms[g.Partition], g.Term)
		}
	}
	return terms
}

// wantStill requires that no leader changes during wait, as the nodes see it.
func (w *world) wantStill(at []*node, wait func()) {
	before := w.terms(at...)
	wait()
	for p, term := range w.terms(at...) {
		if term != before[p] {
			w.fail("group %d went from term %d to %d", p, before[p], term)
		}
	}
}

// leaders returns the names of the leaders of all partitions, as a client learns them from a node.
func (w *world) leaders(at *node) (names []string) {
	r, err := at.admin.Ring(w.within(patience))
	w.must(err)
	for _, p := range r.Partitions {
		names = append(names, p.Leader)
	}
	return names
}

// sickNodes returns the summaries of the sick nodes that a node reports.
func (w *world) sickNodes(at *node) (summaries []string) {
	h, err := at.admin.Health(w.within(patience))
	w.must(err)
	for _, p := range h.Problems {
		if p.Code == "sick_node" && h.State != api.HealthOK {
			summaries = append(summaries, p.Summary)
		}
	}
	return summaries
}

func (w *world) loseMessages(n *node, others []*node) {
	w.setLinks([]*node{n}, others, memnet.Link{Loss: 0.3})
	w.setLinks(others, []*node{n}, memnet.Link{Loss: 0.3})
}

func slowDown(_ *world, n *node, _ []*node) { n.disk.fsync.Store(int64(400 * time.Millisecond)) }

// The sick node is the one that leads the metadata group. Time is virtual, so the rates do not depend on this machine.
func TestSickNodeGivesUpItsLeaderships(t *testing.T) {
	for cause, fault := range map[string]func(w *world, n *node, others []*node){
		"a slow disk": slowDown, "a lossy network": (*world).loseMessages,
	} {
		t.Run(cause, func(t *testing.T) {
			leaderScript(t, 3, 16, func(w *world) {
				sick := w.any(func(n *node) bool { return n.process.node.Load().LeadsMeta() })
				well := w.filter(func(n *node) bool { return n != sick })
				placed := w.leaders(well[0])
				load := w.startEvenTraffic(well)
				defer load.stop()
				usual := load.rate(5 * time.Second)

				w.event("%v gets %s", sick, cause)
				fault(w, sick, well)
				w.pass(30 * time.Second)
				w.wantStill(well, func() {
					rate := load.rate(30 * time.Second)
					if w.event("%.1f requests a second, %.1f without the fault", rate, usual); rate < 0.9*usual {
						w.fail("the sick node slows the others")
					}
				})
				w.wantSick(sick, well, cause)

				w.event("%v recovers", sick)
				w.mendDisks()
				w.mendNetwork()
				w.wantStill(well, func() { w.pass(25 * time.Second) })
				w.wantRecovery(well[0], placed)
			})
		})
	}
}

// wantSick requires that a node leads nothing, and that the others name it, and only it, with the cause.
func (w *world) wantSick(sick *node, well []*node, cause string) {
	if !slices.ContainsFunc(well, func(n *node) bool { return n.process.node.Load().LeadsMeta() }) {
		w.fail("none of %v leads the metadata group", well)
	}
	for _, n := range well {
		if leaders := w.leaders(n); slices.Contains(leaders, sick.name) || slices.Contains(leaders, "") {
			w.fail("%v knows the leaders %q", n, leaders)
		}
		if said := w.sickNodes(n); len(said) != 1 || !strings.HasPrefix(said[0], sick.name+" is degraded by "+cause) {
			w.fail("%v reports as sick: %q", n, said)
		}
	}
}

func (w *world) wantRecovery(at *node, placed []string) {
	err := w.await(func() error {
		if leaders, sick := w.leaders(at), w.sickNodes(at); !slices.Equal(leaders, placed) || len(sick) > 0 {
			return fmt.Errorf("the leaders are %v, want %v; sick: %q", leaders, placed, sick)
		}
		return nil
	})
	if w.event("the leaders are back"); err != nil {
		w.fail("%v after the recovery: %v", bound, err)
	}
}

// Each cut is too short to make the node's links count as lossy.
func TestNodeThatLosesElectionsIsSick(t *testing.T) {
	leaderScript(t, 3, 4, func(w *world) {
		sick, well, placed := w.nodes[:1], w.nodes[1:], w.leaders(w.nodes[0])
		for range 3 {
			w.setLinks(sick, well, memnet.Link{Cut: true})
			w.setLinks(well, sick, memnet.Link{Cut: true})
			w.pass(4 * time.Second)
			w.mendNetwork()
			w.pass(16 * time.Second)
		}
		w.wantSick(sick[0], well, "lost elections")
		w.wantRecovery(well[0], placed)
	})
}

// The sick node is needed for every majority once another node is dead.
func TestSickNodeStandsInForDeadOne(t *testing.T) {
	leaderScript(t, 3, 4, func(w *world) {
		sick, well := w.nodes[0], w.nodes[1:]
		load := w.startEvenTraffic(well[:1])
		defer load.stop()
		slowDown(w, sick, well)
		w.pass(25 * time.Second)
		w.wantSick(sick, well, "a slow disk")
		w.kill(well[1], true)
		w.pass(20 * time.Second) // the sick node may win elections, and then hands over
		w.wantStill(well[:1], func() {
			if err := w.probe(well[0]); err != nil {
				w.fail("%v", err)
			}
			w.pass(40 * time.Second)
		})
		w.wantSick(sick, well[:1], "a slow disk")
	})
}

func TestNothingMovesIfAllNodesAreSlow(t *testing.T) {
	leaderScript(t, 3, 16, func(w *world) {
		load := w.startEvenTraffic(w.nodes)
		defer load.stop()
		w.wantStill(w.nodes, func() {
			w.pass(5 * time.Second)
			for _, n := range w.nodes {
				n.disk.fsync.Store(int64(between(w.rng, 150*time.Millisecond, 300*time.Millisecond)))
			}
			w.pass(time.Minute)
			if sick := w.sickNodes(w.nodes[0]); len(sick) > 0 {
				w.fail("sick: %q", sick)
			}
			w.mendDisks()
			w.pass(15 * time.Second)
		})
	})
}

// The nodes have joined one by one, so the busy partitions have followers on all of them.
func TestBusyLeadersSpread(t *testing.T) {
	s := leaderShape(5, 64)
	s.expect = false
	spreadBusyLeaders(t, s, 1.5)
}

// In a regrouped cluster only two neighbors follow a node. At best one of the three leads three busy partitions, which is 1.69 times the
// mean load, beside its part of the other requests.
func TestBusyLeadersSpreadToTheirNeighbors(t *testing.T) {
	spreadBusyLeaders(t, leaderShape(5, 64), 1.85)
}

// spreadBusyLeaders sends nine in ten requests to eight partitions that one node leads at first. Then no node must lead more than limit
// times the mean load.
func spreadBusyLeaders(t *testing.T, s shape, limit float64) {
	tier.Long(t)
	playScript(t, s, func(w *world) {
		keys, placed, busy := w.probeKeys(), w.leaders(w.nodes[0]), pick(w.rng, w.nodes...)
		var hot []string
		shares := make([]float64, len(keys))
		for p, key := range keys {
			if shares[p] = 0.1 / float64(len(keys)); placed[p] == busy.name && len(hot) < 8 {
				hot, shares[p] = append(hot, key), shares[p]+0.9/8
			}
		}
		load := w.startTraffic(w.nodes, 60*time.Millisecond, 20, func(rng *rand.Rand) string {
			if rng.IntN(10) == 0 {
				return pick(rng, keys...)
			}
			return pick(rng, hot...)
		})
		busiest := func() (timesMean float64) {
			led := make(map[string]float64)
			for p, name := range w.leaders(w.nodes[0]) {
				led[name] += shares[p] * float64(len(w.nodes))
				timesMean = max(timesMean, led[name])
			}
			return timesMean
		}
		first, began := busiest(), w.now()
		for busiest() > limit && w.now()-began < 2*time.Minute {
			w.pass(5 * time.Second)
		}
		w.event("the busiest node led %.2f times the mean load, and %.2f after %v", first, busiest(), (w.now() - began).Round(time.Second))
		if len(hot) < 8 || busiest() > limit {
			w.fail("the load of %d partitions is not spread", len(hot))
		}
		w.pass(5 * time.Second) // for the last transfers of the same plan
		w.wantStill(w.nodes, func() { w.pass(90 * time.Second) })
		load.stop()
		w.wantRecovery(w.nodes[0], placed)
	})
}
