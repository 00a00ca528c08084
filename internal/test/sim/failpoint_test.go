package sim_test

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/ringkv/ringkv/internal/test/sim"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// TestFailpoints cuts the power of the coordinator and of every participant's leader, before and after every step and message of a
// transaction, once for good and once for 3 s. With -v it prints the results.
func TestFailpoints(t *testing.T) {
	tier.Long(t)
	var b, slowest strings.Builder
	table := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "protocol\tpoint\tnode\tanswer\toutcome\tfinished by\tms until unlocked")
	points, runs := 0, 0
	for _, c := range []struct {
		protocol command.Protocol
		name     string
		atHome   bool
		last     bool
	}{
		{command.OnePhase, "1pc", false, false},
		{command.Auto, "auto", false, false},
		{command.Auto, "auto, on the primary's leader", true, false},
		{command.Auto, "auto, last agent", false, true},
		{command.TwoPhase, "2pc", false, false},
		{command.ThreePhase, "3pc", false, false},
	} {
		all, err := sim.Failpoint{Seed: failSeed(t), Protocol: c.protocol, OnPrimary: c.atHome, LastAgent: c.last}.Points()
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		points += len(all)
		free := make(map[sim.Actor]time.Duration) // at the most, by who lost power
		for i, f := range all {
			for _, f.Restart = range []bool{false, true} {
				if tier.DetectsRaces() && i%5 != 0 { // more than 60 points remain
					continue
				}
				end := f.Run()
				if end.Err != nil {
					t.Errorf("%s: %v", c.name, end.Err)
				}
				runs++
				free[f.Point.Actor] = max(free[f.Point.Actor], end.Unlocked)
				row(table, c.name, f, &end)
			}
		}
		fmt.Fprintf(&slowest, "%s: all locks free at most %d ms after the coordinator's node lost power, %d ms after a leader's\n",
			c.name, free[sim.Coordinator].Milliseconds(), free[sim.Leader].Milliseconds())
	}
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	t.Logf("%d points, %d runs\n%s%s", points, runs, b.String(), slowest.String())
	if points < 200 {
		t.Errorf("only %d points", points)
	}
}

func row(table io.Writer, name string, f sim.Failpoint, end *sim.FailpointResult) {
	back := "dead"
	if f.Restart {
		back = "back"
	}
	fmt.Fprintf(table, "%s\t%v\t%s\t%s\t%s\t%s\t%d\n",
		name, f.Point, back, end.Answer, end.Outcome, end.FinishedBy, end.Unlocked.Milliseconds())
}

// TestCosts counts rounds and log entries of a transaction over three groups without failures, for the table in txn/DESIGN.md.
func TestCosts(t *testing.T) {
	for _, c := range []struct {
		name            string
		protocol        command.Protocol
		last            bool
		rounds, entries int // kinds of commands to the answer; entries in all
	}{
		{"1pc", command.OnePhase, false, 1, 1}, // over one group
		{"auto", command.Auto, false, 1, 2 * 3},
		{"auto, last agent", command.Auto, true, 2, 2*2 + 1},
		{"2pc", command.TwoPhase, false, 2, 2 * 3},
		{"3pc", command.ThreePhase, false, 2, 3 * 3},
	} {
		all, err := sim.Failpoint{Seed: failSeed(t), Protocol: c.protocol, LastAgent: c.last}.Points()
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}
		rounds, entries, syncs := make(map[command.Kind]bool), 0, 0
		answered := false
		for _, f := range all {
			switch p := f.Point; {
			case p.After:
			case p.Step == sim.StepAnswer:
				answered = true
			case p.Step == sim.StepSend && !answered:
				rounds[p.Kind] = true // to all groups at once
			case p.Step == sim.StepPropose:
				entries++
			case p.Step == sim.StepSync:
				syncs++
			}
		}
		if len(rounds) != c.rounds || entries != c.entries || syncs != c.entries {
			t.Errorf("%s: %d rounds to the answer, %d entries in all, %d of them synced by their leaders",
				c.name, len(rounds), entries, syncs)
		}
	}
}

// failSeed returns the seed of the cluster; -seed replaces it.
func failSeed(t *testing.T) uint64 {
	t.Helper()
	if seed := option[uint64](t, "seed"); seed != 0 {
		return seed
	}
	return 7
}

// TestFailpointsFindBugs injects bugs that only show after a power loss. At least one point must reveal each.
func TestFailpointsFindBugs(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		name     string
		protocol command.Protocol
		bugs     sim.Bugs
	}{
		{"2pc answers before the decision is stored", command.TwoPhase, sim.Bugs{Send: sendAnyway(decideAlone)}},
		{"3pc: inquire leaves no promise", command.ThreePhase, sim.Bugs{Send: emptyPromise}},
	} {
		t.Run(c.name, func(t *testing.T) {
			all, err := sim.Failpoint{Seed: failSeed(t), Protocol: c.protocol, Bugs: c.bugs}.Points()
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range all {
				if end := f.Run(); end.Err != nil {
					t.Log(end.Err)
					return
				}
			}
			t.Fatal("not found at any point")
		})
	}
}

// sendAnyway also sends the commands whose replies are faked.
func sendAnyway(f func(*rand.Rand, *txn.Command) sim.SendChange) func(*rand.Rand, *txn.Command) sim.SendChange {
	return func(rng *rand.Rand, s *txn.Command) sim.SendChange {
		t := f(rng, s)
		t.Delay = 0
		if t.Reply != nil {
			t.Then = s
		}
		return t
	}
}
