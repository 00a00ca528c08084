//go:build unix

package wholetest

import (
	"testing"
	"time"
)

// A node returns with an empty disk, and another one dies before the new member votes. Two of four voters are left.
func TestHealthCountsTheVoteOfAReplacedNode(t *testing.T) {
	s := distantShape(4, 2, 100*time.Millisecond)
	s.replicas = 4
	playScript(t, s, func(w *world) {
		replaced, killed, asked := w.nodes[1], w.nodes[2], w.nodes[3]
		w.kill(replaced, true)
		w.giveEmptyDisk(replaced)
		w.start(replaced)
		for end := w.now() + bound; !replaced.process.isMember() && w.now() < end; {
			w.pass(10 * time.Millisecond)
		}
		w.kill(killed, false)
		w.pass(20 * time.Second)
		h, err := asked.admin.Health(w.within(patience))
		w.must(err)
		summaries := map[string]string{}
		for _, p := range h.Problems {
			summaries[p.Code] = p.Summary
		}
		if summaries["no_metadata_quorum"] == "" || summaries["no_quorum"] != "2 of 2 partitions are unavailable because n3 is down." {
			w.fail("health reports %q", summaries)
		}
		w.start(killed)
		w.makeWhole()
	})
}
