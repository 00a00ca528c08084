//go:build unix

package wholetest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// distances says how far the nodes of a run are from each other, beside the latency of its network. Clients are near all nodes.
type distances struct {
	kind    string // one of those below; "": none
	longest time.Duration
}

const (
	equal      = "equal"
	regions    = "regions"      // three, with round trips of a fifth, three fifths and all of the longest
	oneFarNode = "one far node" // the second one
	scattered  = "scattered"    // each pair of nodes has its own
)

// roundTrip returns the distance between two nodes, which count from 0.
func (d distances) roundTrip(seed uint64, a, b int) time.Duration {
	switch {
	case d.kind == equal, d.kind == oneFarNode && (a == 1 || b == 1):
		return d.longest
	case d.kind == regions && a%3 != b%3:
		return d.longest * time.Duration(2*(a%3+b%3)-1) / 5
	case d.kind == scattered:
		return between(rand.New(rand.NewPCG(seed, uint64(min(a, b)<<8|max(a, b)))), 0, d.longest)
	}
	return 0
}

// largeShape is a shape with many nodes or partitions, or with nodes far apart.
type largeShape struct {
	shape
	distances distances
}

// drawLargeShape draws a shape with up to 20 nodes, 1,024 partitions and round trips of 100 ms. Half of them have no faults.
func drawLargeShape(seed uint64, only string) largeShape {
	rng := rand.New(rand.NewPCG(seed, 1<<32))
	s := largeShape{shape: drawShape(seed, only)}
	s.nodes, s.partitions = max(pick(rng, 3, 4, 5, 7, 9, 12, 20), s.replicas), pick(rng, 16, 32, 64, 64, 256, 1024)
	s.distances = distances{pick(rng, equal, equal, regions, oneFarNode, scattered), pick[time.Duration](rng, 2, 30, 100, 100, 100) * time.Millisecond}
	s.latency, s.pause, s.threads = min(s.latency, time.Millisecond), max(s.pause, 500*time.Millisecond), 1
	s.reckless, s.scrubInterval, s.steps = false, max(s.scrubInterval, 2*time.Minute), pick(rng, 0, 6)
	s.weights = nil // the limits of progress assume equal weights
	if only == "" { // largeSeeds keep their faults
		s.actions, s.vacuums = slices.DeleteFunc(s.actions, func(name string) bool { return name == vacuumAction }), false
	}
	return s
}

// enlarge must be called before the first node is added.
func (w *world) enlarge(d distances) {
	w.large, w.distances = true, d
	w.event("distances: %+v", d)
	for a := range w.maxNodes() {
		for b := range a {
			w.net.SetDistance(nodeIP(a+1), nodeIP(b+1), d.roundTrip(w.shape.seed, a, b))
		}
	}
}

// maxNodes is how many nodes a run may have in all, and maxPresent at a time.
func (w *world) maxNodes() int   { return w.shape.maxNodes() }
func (w *world) maxPresent() int { return max(8, w.shape.nodes+1) }

// sample returns the nodes at which the cluster is checked as a whole: in a large run the oldest and the newest, otherwise all.
func (w *world) sample(nodes []*node) []*node {
	if w.large && len(nodes) > 2 {
		return []*node{nodes[0], nodes[len(nodes)-1]}
	}
	return nodes
}

// run first judges the progress of some actions without faults. Then the faults of the shape follow.
func (s largeShape) run(w *world) {
	w.enlarge(s.distances)
	if !w.formInTime() {
		return
	}
	w.load = w.startWorkload(workload.All&^workload.Archiver | workload.Totals | w.useIndexes())
	steps := []func(){w.takeNode, w.removeNode, w.drainAndRefill, w.changeReplicasInTime}
	w.rng.Shuffle(len(steps), func(i, j int) { steps[i], steps[j] = steps[j], steps[i] })
	for _, step := range slices.Insert(steps[:2], 0, w.readInTime) {
		if !w.failed() {
			step()
		}
	}
	w.playFaults()
}

// largeSeeds run without flags. Add a seed that has failed with -large here.
var largeSeeds = []uint64{20}

func TestLargeShapes(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	for _, seed := range largeSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := drawLargeShape(seed, "")
			runScript(t, s.shape, s.run)
		})
	}
}
