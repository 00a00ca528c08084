//go:build unix

package wholetest

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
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

// The far node has had no stream to n2 for a minute, and gets one later than the others. It has not failed to reach a node that runs.
func TestRestartIsNoLackOfAConnection(t *testing.T) {
	script(t, func(w *world) {
		restarted, far := w.nodes[1], w.nodes[2:]
		w.setLinks(far, w.nodes[:2], memnet.Link{Delay: 50 * time.Millisecond})
		w.setLinks(w.nodes[:2], far, memnet.Link{Delay: 50 * time.Millisecond})
		for i := range 5 { // health is reused for half a second, so each restart asks at another time
			w.kill(restarted, false)
			w.pass(15 * time.Second)
			w.start(restarted)
			w.pass(time.Duration(i) * 100 * time.Millisecond)
			for range 20 {
				if got := w.healthText(w.nodes[0]); strings.Contains(got, "cannot reach") {
					w.fail("%s", got)
					return
				}
				w.pass(100 * time.Millisecond)
			}
		}
	})
}
