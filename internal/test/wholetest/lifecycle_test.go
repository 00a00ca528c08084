//go:build unix

package wholetest

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var lifecycleFlag = flag.String("lifecycle", "", "NODES,PARTITIONS,ROUND-TRIP of TestLifecycle, such as 100,4096,2ms (default: 6,16,10ms)")

// lifecycleMemory is the size of the heap from which on the collector works harder, unless GOMEMLIMIT sets another.
const lifecycleMemory = 8 << 30

// TestLifecycle takes a cluster in three zones through all that its operator does, beside the clients of the random runs.
func TestLifecycle(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	s := quick(shape{seed: 1, nodes: 6, replicas: 3, zones: 3, partitions: 16, largestValue: 1 << 10, pause: time.Second})
	d := distances{equal, 10 * time.Millisecond}
	if *lifecycleFlag != "" {
		var roundTrip string
		_, err := fmt.Sscanf(*lifecycleFlag, "%d,%d,%s", &s.nodes, &s.partitions, &roundTrip)
		if err == nil {
			d.longest, err = time.ParseDuration(roundTrip)
		}
		if err != nil || s.nodes < 6 || s.nodes > 240 {
			t.Fatalf("-lifecycle=%s: want 6 to 240 nodes, partitions and a round trip, such as 100,4096,2ms: %v", *lifecycleFlag, err)
		}
		s.threads = 2
	}
	s.latency = 100 * time.Microsecond
	if os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(lifecycleMemory))
	}
	runScript(t, s, func(w *world) {
		w.enlarge(d)
		if w.foundingLevel = feature.Oldest; !w.formInTime() {
			return
		}
		w.load = w.startWorkload(workload.All&^workload.Archiver | workload.Totals)
		w.foundingLevel = 0
		for _, step := range []func(){w.upgrade, w.takeNode, w.loseZone, w.replaceDiskInTime, w.removeNode, w.changeReplicasInTime, w.readInTime} {
			if step(); w.failed() || !w.transfers() {
				break
			}
		}
		w.playFaults() // none are drawn
	})
}

// transfers requires that the bank commits a transfer and passes an audit. It reports whether it has.
func (w *world) transfers() bool {
	return w.inTime("a transfer and an audit", actionLimit, func(within time.Duration) error {
		return w.awaitUntil(time.Now().Add(within), func() error { return w.load.UseBank(w.filter((*node).running)[0].admin) })
	})
}

func (w *world) inZone(zone int) []*node {
	return w.filter(func(n *node) bool { return n.present() && n.zone == fmt.Sprint("z", zone) })
}

// upgrade restarts the nodes zone by zone, and raises the feature level. They run this build before too.
func (w *world) upgrade() {
	for zone := 0; zone < w.shape.zones && !w.failed(); zone++ {
		w.wholeInTime("a zone restarts", 0, func() error {
			w.stopNodes(w.inZone(zone)...)
			for _, n := range w.inZone(zone) {
				w.start(n)
			}
			return nil
		})
	}
	if w.failed() {
		return
	}
	w.inTime("the feature level rises", actionLimit, func(within time.Duration) error {
		if err := w.checkLevel(feature.Oldest); err != nil {
			return err
		}
		if err := w.nodes[0].admin.FinishUpgrade(w.within(within)); err != nil {
			return err
		}
		return w.awaitUntil(time.Now().Add(within), func() error { return w.checkLevel(feature.Newest) })
	})
	w.load.Raise(feature.Newest)
}

// loseZone cuts the power of a zone. The others must serve all partitions, and then it returns.
func (w *world) loseZone() {
	lost := w.inZone(0)
	served := w.inTime("two zones serve all partitions", actionLimit, func(within time.Duration) error {
		w.event("%v lose their power", lost)
		for _, n := range lost {
			w.kill(n, true)
		}
		return w.awaitUntil(time.Now().Add(within), func() error { return w.probe(w.inZone(1)[0]) })
	})
	if served && w.transfers() {
		w.wholeInTime("a zone returns", 0, func() error {
			for _, n := range lost {
				w.start(n)
			}
			return nil
		})
	}
}

func (w *world) replaceDiskInTime() {
	w.wholeInTime("a disk is replaced", w.share(w.replicas), func() error {
		n := w.inZone(1)[0]
		w.kill(n, true)
		w.giveEmptyDisk(n)
		w.start(n)
		return nil
	})
}
