package sim_test

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/sim"
)

// TestBusyRangesAreCut requires that runs take the path of a node's snapshots, from attempts that keep failing to a cut. The runs check
// the items of these snapshots like all others.
func TestBusyRangesAreCut(t *testing.T) {
	const seeds = 20
	var sum sim.Stats
	for seed := uint64(1); seed <= seeds; seed++ {
		rep := sim.Run(sim.Config{Seed: seed, Ranges: true, Replicas: 3, FaultTime: time.Second})
		if rep.Err != nil {
			t.Fatalf("seed %d: %v", seed, rep.Err)
		}
		if sum = sum.Add(rep.Stats); sum.BusyPagesCut > 0 && sum.BusyStreamsCut > 0 {
			t.Logf("after %d seeds: %+v", seed, sum.RangeStats)
			return
		}
	}
	t.Errorf("%d runs have cut %d pages and %d streams of busy ranges, want some of each", seeds, sum.BusyPagesCut, sum.BusyStreamsCut)
}
