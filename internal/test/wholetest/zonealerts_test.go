//go:build unix

package wholetest

import (
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/tier"
)

// The changes follow each other, so that an alert fires even if only several of them together outlast its "for".
func TestRoutineChangesRaiseNoAlert(t *testing.T) {
	tier.Search(t)
	s := newScrapes(t)
	zoneScript(t, "abcabc", 3, true, func(w *world, v *votes) {
		observe := func() {
			s.scrapeIfDue(w)
			h, err := w.nodes[3].admin.Health(w.within(patience))
			w.must(err)
			if hasProblem(&h, "vital_zone") || hasProblem(&h, "missing_zone") { // most moves here are shorter than the "for" of their alerts
				w.fail("health has %+v", h.Problems)
			}
			w.pass(500 * time.Millisecond)
		}
		observeFor := func(d time.Duration) {
			for end := w.now() + d; w.now() < end && !w.failed(); {
				observe()
			}
		}
		settle := func() {
			observeFor(2 * time.Second)
			w.require(func() error {
				observe()
				return v.checkSettled()
			})
			w.must(w.probe(w.nodes[3]))
			observeFor(scrapeInterval)
		}

		for _, n := range w.nodes[:3] {
			w.stopNodes(n)
			observeFor(zoneDeadAfter / 2)
			w.start(n)
			w.require(func() error { return w.checkReady(n) })
			settle()
		}
		for _, zone := range []string{"a", "b", "c"} {
			w.start(w.joinInZone(zone))
		}
		w.slowCopiesTo(w.nodes[7])
		settle()
		if w.failed() { // replicas may still move, which forbids a regroup
			return
		}
		plan, err := w.nodes[3].admin.Regroup(w.within(patience))
		w.must(err)
		if plan.ReplicasMoved == 0 {
			w.fail("the regroup moves nothing")
		}
		settle()
		leader := w.any(func(n *node) bool { return n.process.node.Load().LeadsMeta() })
		_, err = w.nodes[3].admin.DrainNode(w.within(patience), leader.name)
		w.must(err)
		settle()
	})
	s.wantAlerts(t)
}

// checkSettled returns an error until all groups match the placement.
func (v *votes) checkSettled() error {
	if !v.sample() {
		return errors.New("replicas still move")
	}
	return nil
}

// The only node of zone c is drained. So is a node without a zone, which would otherwise stand in for that zone.
func TestZoneAlertsFire(t *testing.T) {
	tier.Long(t)
	s := newScrapes(t)
	zoneScript(t, "abac", 3, true, func(w *world, v *votes) {
		n := w.joinInZone("")
		w.start(n)
		w.require(func() error { return w.checkReady(n) })
		w.drainNode(n)
		w.drainNode(w.nodes[3])
		v.watchUntilSettled()
		for end := w.now() + 5*time.Minute + 2*scrapeInterval; w.now() < end; w.pass(scrapeInterval) {
			s.scrapeIfDue(w)
		}
	})
	s.wantAlerts(t, "RingkvVitalZone", "RingkvMissingZone")
}
