//go:build unix

package wholetest

import (
	"testing"
	"time"
)

// script plays fixed faults, without a workload, on a whole cluster of three nodes. At the end the cluster must become whole again.
func script(t *testing.T, faults func(*world)) {
	s := shape{
		nodes: 3, replicas: 3, partitions: 2, expect: true, threads: 1,
		deadAfter: 5 * time.Minute, scrubInterval: 24 * time.Hour, latency: time.Millisecond, fsync: time.Millisecond,
	}
	runScript(t, s, func(w *world) {
		if w.form(); w.makeWhole() {
			faults(w)
			w.makeWhole()
		}
	})
}

// A node that stops right after its admission has stored no cluster state. With a slow disk it gets its incarnation before one.
func TestNodeThatRestartsWithoutClusterStateRunsTransactions(t *testing.T) {
	script(t, func(w *world) {
		n := w.join()
		w.awaitAdmission(n)
		w.kill(n, true)
		n.disk.fsync.Store(int64(2 * time.Second))
		w.start(n)
		w.pass(30 * time.Second)
	})
}

// runScript is runHere for fixed faults. It skips the test if the flags ask for random runs.
func runScript(t *testing.T, s shape, play func(*world)) {
	if *seedFlag != 0 || *runsFlag > 0 || *durationFlag > 0 {
		t.Skip("the flags ask for random runs")
	}
	runHere(t, s, play)
}

// playScript plays fixed faults, without a workload, on a whole cluster of a shape.
func playScript(t *testing.T, s shape, play func(*world)) {
	runScript(t, s, func(w *world) {
		if w.form(); w.makeWhole() {
			w.pass(5 * time.Second)
			play(w)
		}
	})
}
