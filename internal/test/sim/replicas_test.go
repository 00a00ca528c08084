package sim_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestAlteredReplicas changes values in single replicas behind the state machine's back, while clients and faults go on. Checks must
// find each, and have it replaced by the state of the majority. -seed repeats one run.
func TestAlteredReplicas(t *testing.T) {
	tier.Long(t)
	first, runs := firstSeed(t), 12
	if seed := option[uint64](t, "seed"); seed != 0 {
		first, runs = seed, 1
	}
	if seeds := option[int](t, "seeds"); seeds > 0 {
		runs = seeds
	}
	var sum sim.Stats
	for i := range runs {
		rep := sim.Run(sim.Config{Seed: first + uint64(i), AlterReplicas: true, NoBackups: true})
		if rep.Err != nil {
			t.Errorf("repeat with: go test ./internal/test/sim -run TestAlteredReplicas -seed=%d\n%v", first+uint64(i), rep.Err)
		}
		sum = sum.Add(rep.Stats)
	}
	if sum.ReplicasReplaced == 0 {
		t.Error("no replica was replaced")
	}
	t.Logf("%d runs: %d replicas altered, %d replaced, %d hashes compared", runs, sum.ReplicasAltered, sum.ReplicasReplaced, sum.ReplicaChecks)
}
