package systemtest

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/browser"
)

var pageCostFlag = flag.Duration("page-cost", 0, "how long TestDashboardCost measures with and without an open page; 0: not at all")

// TestDashboardCost measures the CPU time that an open page costs the nodes of an idle cluster. It only reports the figures.
func TestDashboardCost(t *testing.T) {
	if *pageCostFlag == 0 {
		t.Skip("a measurement, not a test: give -page-cost a duration, such as 1m, on a quiet machine")
	}
	f := newFleet(t, 3)
	for i := range f.nodes {
		f.start(i)
	}
	f.ready(0, 1, 2)
	c := f.client()
	defer c.Close()
	f.settled(c, 3)
	fill(t, c, 1000)
	f.pause(10 * time.Second) // until the storage has written everything

	without := f.measureCPU()
	b := browser.New(t)
	for _, view := range []string{"now", "ring", "hot", "keys", "watch"} {
		tab := b.Open(t, f.nodes[0].pageURL(view), browser.Look{Width: 1400, Height: 900})
		tab.UntilText("Live,")
		with := f.measureCPU()
		t.Logf("%-5s %.2f %% of a core more for all nodes together (%.2f %% with the page, %.2f %% without)", view, with-without, with, without)
		browser.Eval[bool](tab, `(location.replace("about:blank"), true)`)
	}
}

// measureCPU returns the CPU time that the nodes take together, in percent of a core.
func (f *fleet) measureCPU() float64 {
	before, start := f.cpuTime(), time.Now()
	f.pause(*pageCostFlag)
	return 100 * float64(f.cpuTime()-before) / float64(time.Since(start))
}

func (f *fleet) cpuTime() time.Duration {
	f.t.Helper()
	var sum time.Duration
	for _, p := range f.nodes {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", p.cmd.Process.Pid))
		if err != nil {
			f.t.Fatal(err)
		}
		_, fields, _ := strings.Cut(string(stat), ") ") // proc(5): behind the name, which may contain spaces
		var user, system int64
		if _, err := fmt.Sscan(strings.Join(strings.Fields(fields)[11:13], " "), &user, &system); err != nil {
			f.t.Fatal(err)
		}
		sum += time.Duration(user+system) * 10 * time.Millisecond // the clock has 100 ticks a second
	}
	return sum
}
