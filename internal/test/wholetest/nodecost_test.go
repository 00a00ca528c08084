//go:build unix

package wholetest

import (
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// frames returns how many frames the nodes have sent to each other.
func (w *world) frames() (n float64) {
	for _, node := range w.filter((*node).running) {
		for _, m := range node.process.node.Load().Metrics(w.within(patience)) {
			if m.Name == "ringkv_peer_frames_sent_total" {
				n += m.Value
			}
		}
	}
	return n
}

// What a node sends grows neither with its groups, which have their leaders since different times, nor with the square of the nodes.
func TestWhatNodesSend(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	const (
		nodes, seconds = 14, 5
		// To each other node go two heartbeats, two answers and 1.43 pongs. Eight probes and two questions are for all, and have answers.
		framesASecond  = (nodes-1)*5.5 + 2*(8+2) + 4
		packetsASecond = 2 // a probe of gossip, and an answer
	)
	runScript(t, quick(shape{nodes: nodes, replicas: 3, partitions: 128}), func(w *world) {
		w.enlarge(distances{scattered, 20 * time.Millisecond})
		if !w.formInTime() {
			return
		}
		w.stopNodes(w.nodes[0])
		w.makeWhole()
		w.pass(12 * time.Second)
		frames, packets := w.frames(), w.net.Packets()
		w.pass(seconds * time.Second)
		frames, perNode := (w.frames()-frames)/nodes/seconds, float64(w.net.Packets()-packets)/nodes/seconds
		if t.Logf("an idle node sends %.1f frames and %.1f packets a second", frames, perNode); frames > framesASecond || perNode > packetsASecond+0.5 {
			w.fail("want at most %v frames and %v packets", framesASecond, packetsASecond)
		}

		list := func() {
			for _, err := range w.nodes[1].admin.List(w.within(patience), client.ListOptions{Limit: 10}) {
				w.must(err)
			}
		}
		list() // the leaders find their witnesses
		const listings = 20
		before, began := w.frames(), w.now()
		for range listings {
			list()
			w.pass(seconds * time.Second / listings)
		}
		each := (w.frames() - before - frames*nodes*(w.now()-began).Seconds()) / listings
		if t.Logf("a listing takes %.1f frames", each); each > 3*nodes {
			w.fail("want a question and an answer for each node")
		}
	})
}
