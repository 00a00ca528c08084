//go:build unix

package wholetest

import (
	"strings"
	"testing"
	"time"
)

// Without the third node, the other two would have no majority in any group.
func TestHealthWarnsOfTwoNodesWithoutAConnection(t *testing.T) {
	script(t, func(w *world) {
		w.cutBetween(w.nodes[:1], w.nodes[1:2])
		w.pass(oracleGrace)
		for i, n := range w.nodes {
			if got := w.healthText(n); !strings.Contains(got, "n1 cannot reach n2, although both run.") || strings.Contains(got, "other pair") {
				w.fail("%v says %s", n, got)
			}
			if got, want := w.metricOf(n, "ringkv_members_unreached"), []float64{1, 1, 0}[i]; got != want {
				w.fail("%v does not reach %v members, want %v", n, got, want)
			}
		}
		w.mendNetwork()
		w.kill(w.nodes[1], false)
		w.pass(time.Minute)
		w.wantHealth(w.nodes[0], "n2 is down", "node_down")
	})
}
