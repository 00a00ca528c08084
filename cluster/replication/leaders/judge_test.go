package leaders_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/leaders"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

const ms = time.Millisecond

type figures = map[ring.NodeID]leaders.Figures

// disks returns nodes 1, 2… with these fsync times. 0 is an idle node.
func disks(times ...time.Duration) figures {
	all := make(figures)
	for i, d := range times {
		all[ring.NodeID(i+1)] = leaders.Figures{Fsync: d, FsyncHigh: d}
	}
	return all
}

// links returns n nodes. Half of the probes are late on the links for which bad is true.
func links(n ring.NodeID, bad func(a, b ring.NodeID) bool) figures {
	all := make(figures)
	for a := ring.NodeID(1); a <= n; a++ {
		all[a] = leaders.Figures{Late: make(map[ring.NodeID]int)}
		for b := ring.NodeID(1); b <= n; b++ {
			if a != b {
				all[a].Late[b] = 0
			}
			if a != b && bad(a, b) {
				all[a].Late[b] = leaders.Probes / 2
			}
		}
	}
	return all
}

func touching(nodes ...ring.NodeID) func(a, b ring.NodeID) bool {
	return func(a, b ring.NodeID) bool { return slices.Contains(nodes, a) || slices.Contains(nodes, b) }
}

func with(all figures, id ring.NodeID, change func(*leaders.Figures)) figures {
	f := all[id]
	change(&f)
	all[id] = f
	return all
}

func without(all figures, id ring.NodeID) figures {
	delete(all, id)
	return all
}

// judgeFor lets seconds pass, and describes the last verdicts.
func judgeFor(j *leaders.Judge, seconds int, all figures) string {
	var sick []string
	for range seconds {
		sick = nil
		for _, v := range j.Round([]ring.NodeID{1, 2, 3, 4, 5, 6, 7}, all) {
			sick = append(sick, fmt.Sprint(v.Node, " ", v.Cause))
		}
	}
	return strings.Join(sick, ", ")
}

func TestWhoIsSick(t *testing.T) {
	deposed := func(f *leaders.Figures) { f.Deposed = 3 }
	for name, c := range map[string]struct {
		figures figures
		want    string
	}{
		"all are well":                {disks(ms, 2*ms, ms), ""},
		"one slow disk":               {disks(ms, 400*ms, ms), "2 slow_fsync"},
		"slower, and still fast":      {disks(ms, 40*ms, ms), ""},
		"all disks are slow":          {disks(200*ms, 700*ms, 400*ms), ""},
		"two slow disks of three":     {disks(ms, 400*ms, 400*ms), ""},
		"two slow disks of five":      {disks(ms, 400*ms, ms, ms, 400*ms), "2 slow_fsync, 5 slow_fsync"},
		"the others are idle":         {disks(0, 400*ms, 0), ""},
		"a single node":               {disks(400 * ms), ""},
		"another disk turns slow too": {with(disks(ms, 400*ms, ms), 3, func(f *leaders.Figures) { f.FsyncHigh = 400 * ms }), ""},

		"one lossy node":              {links(3, touching(3)), "3 lossy_network"},
		"its figures do not arrive":   {without(links(3, touching(3)), 3), "3 lossy_network"},
		"only it sees the losses":     {links(3, func(a, _ ring.NodeID) bool { return a == 3 }), "3 lossy_network"},
		"it hears of no other link":   {without(without(links(3, touching(3)), 1), 2), ""},
		"its traffic fills its links": {with(links(3, touching(3)), 3, func(f *leaders.Figures) { f.Busy = true }), ""},
		"one lossy link":              {links(3, func(a, b ring.NodeID) bool { return a+b == 3 }), ""},
		"the link of two nodes":       {links(2, touching(2)), ""},
		"all links are lossy":         {links(5, touching(1, 2, 3, 4)), ""},
		"two lossy nodes of five":     {links(5, touching(1, 4)), "1 lossy_network, 4 lossy_network"},
		"the uplink of a zone":        {links(6, func(a, b ring.NodeID) bool { return a > 4 != (b > 4) }), "5 lossy_network, 6 lossy_network"},

		"one loses elections":  {with(disks(ms, ms, ms), 1, deposed), "1 lost_elections"},
		"two lose elections":   {with(with(disks(ms, ms, ms), 1, deposed), 2, deposed), ""},
		"another has lost one": {with(with(disks(ms, ms, ms, ms), 1, deposed), 2, func(f *leaders.Figures) { f.Deposed = 1 }), ""},
		"all of them stall":    {with(links(3, touching(1, 2)), 1, deposed), ""},
		"one other is heard":   {with(disks(ms, ms), 1, deposed), ""},
		"because of its disk":  {with(disks(time.Second, ms, ms), 1, deposed), "1 slow_fsync"},
	} {
		if got := judgeFor(&leaders.Judge{}, 10, c.figures); got != c.want {
			t.Errorf("%s: sick: %q, want %q", name, got, c.want)
		}
	}
}

func TestProbation(t *testing.T) {
	const sick = "3 slow_fsync"
	slow, better, well := disks(ms, ms, 400*ms), disks(ms, ms, 30*ms), disks(ms, ms, ms)
	var j leaders.Judge
	for i, step := range []struct {
		seconds int
		figures figures
		want    string
	}{
		{2, slow, ""}, {1, well, ""}, {2, slow, ""}, // hiccups
		{1, slow, sick},
		{100, better, sick},               // not enough to fall sick, but to stay so
		{100, disks(ms, ms), sick},        // it is silent
		{29, well, sick}, {1, slow, sick}, // the probation begins anew
		{29, well, sick}, {1, well, ""},
		{3, slow, sick}, {59, well, sick}, {1, well, ""}, // a relapse
		{601, well, ""}, {3, slow, sick},
		{40, with(disks(ms, ms, ms), 3, func(f *leaders.Figures) { f.Deposed = 3 }), sick}, // the elections that the disk has cost
		{1, well, ""},
	} {
		if got := judgeFor(&j, step.seconds, step.figures); got != step.want {
			t.Fatalf("step %d: sick: %q, want %q", i, got, step.want)
		}
	}
}

// Whatever the disks are, half of the nodes at most fall sick, and then the verdicts stay.
func TestVerdictsSettle(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		times := rapid.SliceOfN(rapid.SampledFrom([]time.Duration{ms, 20 * ms, 50 * ms, 150 * ms, 400 * ms, time.Second}), 3, 7).Draw(t, "fsyncs")
		var j leaders.Judge
		first := judgeFor(&j, 3, disks(times...))
		if n := strings.Count(first, "slow"); 2*n > len(times) {
			t.Fatalf("sick: %s", first)
		}
		for range 35 {
			if later := judgeFor(&j, 1, disks(times...)); later != first {
				t.Fatalf("sick: first %q, then %q", first, later)
			}
		}
	})
}

func TestMergePrefersTheWorstVerdict(t *testing.T) {
	got := leaders.Merge(
		[]leaders.Verdict{{Node: 2, Probation: 5}, {Node: 3, Probation: 5}},
		[]leaders.Verdict{{Node: 1, Probation: 1}, {Node: 2}, {Node: 3, Probation: 9}},
		[]leaders.Verdict{{Node: 2, Probation: 20}, {Node: 3, Probation: 7}})
	if want := []leaders.Verdict{{Node: 1, Probation: 1}, {Node: 2}, {Node: 3, Probation: 9}}; !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
