package measure

import (
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/browser"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

var pageCostFlag = flag.Duration("page-cost", 0, "how long TestDashboardCost measures with and without an open page; 0: not at all")

// TestDashboardCost measures the CPU time that an open page costs the nodes of an idle cluster. It only reports the figures.
func TestDashboardCost(t *testing.T) {
	if *pageCostFlag == 0 {
		t.Skip("a measurement, not a test: give -page-cost a duration, such as 1m, on a quiet machine")
	}
	f := fleet.New(t, 3)
	for i := range f.Nodes {
		f.Start(i)
	}
	f.Ready(0, 1, 2)
	c := f.Client()
	defer c.Close()
	f.Settled(c, 3)
	for i := range 1000 {
		if _, err := c.Put(t.Context(), fmt.Sprintf("fill/%d", i), fmt.Appendf(nil, "value %d", i)); err != nil {
			t.Fatal(err)
		}
	}
	f.Pause(10 * time.Second) // until the storage has written everything

	without := percentOfCore(f, *pageCostFlag)
	b := browser.New(t)
	for _, view := range []string{"now", "ring", "hot", "keys", "watch"} {
		tab := b.Open(t, f.Nodes[0].URL("/ui/#"+view), browser.Look{Width: 1400, Height: 900})
		tab.UntilText("Live,")
		with := percentOfCore(f, *pageCostFlag)
		t.Logf("%-5s %.2f %% of a core more for all nodes together (%.2f %% with the page, %.2f %% without)", view, with-without, with, without)
		browser.Eval[bool](tab, `(location.replace("about:blank"), true)`)
	}
}
