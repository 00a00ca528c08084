package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestChecksFindPausedPrepares injects the one shortcut of ranges that cannot be a mutation: no shipped leader sees the pauses.
func TestChecksFindPausedPrepares(t *testing.T) {
	tier.Long(t)
	const seeds = 20
	for seed := uint64(1); seed <= seeds; seed++ {
		cfg := sim.Config{Seed: seed, Ranges: true, Replicas: 3, FaultTime: time.Second, Bugs: sim.Bugs{PausePrepares: true}}
		rep := sim.Run(cfg)
		if rep.Err == nil {
			continue
		}
		if !strings.Contains(rep.Err.Error(), "a snapshot") {
			t.Fatalf("another check fails: %v", rep.Err)
		}
		t.Logf("after %d seeds: %v", seed, rep.Err)
		cfg.Bugs = sim.Bugs{}
		if err := sim.Run(cfg).Err; err != nil {
			t.Fatalf("the run fails without the bug too: %v", err)
		}
		return
	}
	t.Fatalf("not found within %d seeds", seeds)
}
