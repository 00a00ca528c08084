package txn_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
)

// go test ./txn -run TestMany -runs 100000, or -seed 4711 to print one run.
var (
	manyRuns  = flag.Int("runs", 400, "random runs for each protocol")
	modelOnly = flag.Bool("model-only", false, "leave the real participants out")
	manySeed  = flag.Uint64("seed", 0, "run only this one, with its trace")
)

// manyRegressions are seeds that have failed in a search. TestMany runs them with each protocol.
var manyRegressions = []uint64{}

// manySeeds returns the seeds that TestMany runs.
func manySeeds(t *testing.T) []uint64 {
	if *manySeed != 0 {
		return []uint64{*manySeed}
	}
	seeds := slices.Clone(manyRegressions)
	for s := range seed.Series(t, *manyRuns) {
		seeds = append(seeds, s+1) // -seed cannot repeat 0
	}
	return seeds
}

func everyProtocol() []command.Protocol {
	return []command.Protocol{command.Auto, command.TwoPhase, command.ThreePhase}
}

func (cfg worldConfig) run() (*world, string) {
	w := newWorld(cfg)
	for range 150 + w.rng.IntN(250) {
		if w.judge.verdict != "" {
			return w, w.judge.verdict
		}
		w.turn()
	}
	w.settle()
	return w, w.judge.verdict
}

// settle ends the run without further faults. In half of the runs all coordinators are dead and their messages are lost, so
// recoveries alone must free every lock (I8). Then all incarnations are removed.
func (w *world) settle() {
	w.reliable = true
	for _, p := range w.procs {
		p.asleep = false
	}
	if w.chance(50) {
		w.logf("all processes die")
		for _, p := range w.procs {
			p.over = true
		}
		w.commands, w.replies = nil, nil
	}
	w.exhaust()
	w.judge.atRest()
	for _, n := range w.nodes {
		w.incarnate(n)
		w.sweep(n, n.ledger.Incarnation())
	}
	w.exhaust()
	w.judge.forgotten()
}

// exhaust runs until there is nothing left to do and nothing in doubt.
func (w *world) exhaust() {
	for turns := 0; turns < 20_000; turns++ {
		if w.turn() {
			continue
		}
		open := 0
		for _, g := range w.groups {
			for _, o := range g.open(func(command.TxnID) bool { return true }) {
				open++
				w.recover(*o, nil)
			}
		}
		if open == 0 {
			return
		}
	}
	w.judge.convict("I8: no end")
}

// TestMany checks the invariants (PROTOCOL.md, section 9) in many random runs.
func TestMany(t *testing.T) {
	seen := map[string]int{}
	mixes := map[string][]command.Protocol{
		"auto": {command.Auto}, "2pc": {command.TwoPhase}, "3pc": {command.ThreePhase}, "mixed": everyProtocol(),
	}
	for name, protocols := range mixes {
		t.Run(name, func(t *testing.T) {
			for _, seed := range manySeeds(t) {
				cfg := worldConfig{seed: seed, groups: 2 + int(seed%2), protocols: protocols, weights: lastAgents(), trace: *manySeed != 0}
				if seed%4 >= 2 {
					cfg.weights.ranges = rangeReaders().ranges
				}
				if seed%7 == 0 {
					cfg.groups, cfg.weights.wide = 5, 50
				}
				cfg.shadow = !*modelOnly
				w, verdict := cfg.run()
				if cfg.trace {
					fmt.Println(w.trace.String())
				}
				if verdict != "" {
					t.Fatalf("seed %d: %s", seed, verdict)
				}
				for what, n := range w.judge.seen {
					seen[what] += n
				}
			}
		})
	}
	mustHaveSeen(t, seen)
}

// mustHaveSeen fails if an event that the fixed seeds must cover never happened. Other seeds may miss a rare one.
func mustHaveSeen(t *testing.T, seen map[string]int) {
	for _, what := range []string{
		"answer: then", "answer: else", "answer: nothing", "answer: replayed", "answer: unknown", "answer: conflict",
		"answer: timeout", "answer: unavailable", "answer: in flight", "restart", "suspect", "zombie", "retry", "PUT", "PUT held", "read",
		"recovery: committed", "recovery: aborted", "recovery: forgotten", "sweep finished",
		"status: committed", "status: aborted", "status: refused", "status: stub", "attempt 3", "mixed attempt",
		"last agent: committed", "last agent: refused", "list: empty", "list: found", "list: replayed",
	} {
		t.Logf("%-22s %d", what, seen[what])
		if seen[what] == 0 && *manySeed == 0 && seed.Base(t) == 0 {
			t.Errorf("never happened: %s", what)
		}
	}
}
