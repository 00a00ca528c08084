//go:build unix

package wholetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func hasProblem(h *api.Health, code string) bool {
	return slices.ContainsFunc(h.Problems, func(p api.HealthProblem) bool { return p.Code == code })
}

// Zone c is away for longer than --dead-after, and returns with its disks. Health must warn for as long as groups depend on one zone.
func TestHealthWarnsAfterAZoneHasReturned(t *testing.T) {
	tier.Long(t)
	zoneScript(t, "abcabc", 3, true, func(w *world, v *votes) {
		away := w.nodesInZone("c")
		for _, n := range away {
			w.kill(n, true)
		}
		v.watchFor(2 * zoneDeadAfter)
		w.slowCopiesTo(away...)
		for _, n := range away {
			w.start(n)
		}
		warned := false
		for range 40 {
			v.watchFor(500 * time.Millisecond)
			h, err := w.nodes[0].admin.Health(w.within(patience))
			w.must(err)
			v.sample()
			if zone, groups := v.vitalZone(); groups > 0 && h.State == api.HealthOK {
				w.fail("%d groups depend on zone %s, but health is %q: %s %s", groups, zone, h.State, h.Summary, h.Effect)
				return
			}
			warned = warned || hasProblem(&h, "vital_zone")
		}
		if !warned {
			w.fail("health never had the problem vital_zone")
		}
	})
}

// n5 is the only node of zone c. Without it every partition has two of three votes in one zone.
func TestDrainOfTheLastNodeOfAZoneWarns(t *testing.T) {
	zoneScript(t, "ababc", 3, true, func(w *world, v *votes) {
		at := w.nodes[0].admin
		plan, err := at.Plan(w.within(patience), api.PlanRequest{Drain: []string{"n5"}})
		w.must(err)
		w.drainNode(w.nodes[4])
		v.watchUntilSettled()
		h, err := at.Health(w.within(patience))
		w.must(err)
		zone, groups := v.vitalZone()
		if text := fmt.Sprint(h.Summary, " ", h.Effect); !hasProblem(&h, "vital_zone") || !strings.Contains(text, "zone "+zone) {
			w.fail("%d groups depend on zone %s, but health says: %s", groups, zone, text)
		}
		if !strings.Contains(strings.Join(plan.Warnings, " "), "zone") {
			w.fail("the plan has the warnings %q", plan.Warnings)
		}
	})
}

// A node that joins without --zone counts as a fourth zone. Its machine is in one of the three all the same.
func TestNodeWithoutZoneAmongZonesIsReported(t *testing.T) {
	zoneScript(t, "abcabc", 3, true, func(w *world, v *votes) {
		at := w.nodes[0].admin
		plan, err := at.Plan(w.within(patience), api.PlanRequest{Add: []api.NewNode{{Name: "n7"}}})
		w.must(err)
		n := w.joinInZone("")
		w.start(n)
		w.awaitAdmission(n)
		n.zone = "a"
		v.watchUntilSettled()
		h, err := at.Health(w.within(patience))
		w.must(err)
		if zone, groups := v.vitalZone(); !hasProblem(&h, "missing_zone") || !strings.Contains(strings.Join(plan.Warnings, " "), "--zone") {
			w.fail("%d groups depend on zone %s. The plan has the warnings %q, and health says: %s %s", groups, zone, plan.Warnings, h.Summary, h.Effect)
		}
	})
}

// Zone c has returned, but no copy has arrived there when zone a fails. A node knows the voters only of the groups that it has.
func TestOutageWhileReplicasMoveIsDescribedTruly(t *testing.T) {
	tier.Long(t)
	zoneScript(t, "abcabc", 3, true, func(w *world, v *votes) {
		away := w.nodesInZone("c")
		for _, n := range away {
			w.kill(n, true)
		}
		w.pass(2 * zoneDeadAfter)
		for _, n := range away {
			n.disk.free.Store(minFreeBytes + 100<<10) // holds the copies up, as large partitions would
			w.start(n)
		}
		v.watchFor(10 * time.Second)
		for _, n := range w.nodesInZone("a") {
			w.kill(n, true)
		}
		w.pass(10 * time.Second)
		h, err := away[0].admin.Health(w.within(patience))
		w.must(err)
		if h.Problems[0].Code != "no_quorum" {
			w.fail("health says: %s", h.Summary)
		}
		for _, n := range w.nodesInZone("b") {
			text := n.process.node.Load().Outage()
			if !strings.HasPrefix(text, h.Summary) && !strings.HasPrefix(text, "Some partitions are unavailable because n1 and n4 are down.") {
				w.fail("health says %q, but errors of %v say %q", h.Summary, n, text)
			}
		}
	})
}

// Once a node has found all groups in their places, the placement tells it the voters of those that it does not have.
func TestErrorsCountUnavailablePartitionsAtRest(t *testing.T) {
	zoneScript(t, "abcabc", 3, true, func(w *world, _ *votes) {
		at := w.nodes[2]
		w.healthText(at)
		for _, n := range slices.Concat(w.nodesInZone("a"), w.nodes[1:2]) {
			w.kill(n, true)
		}
		w.pass(10 * time.Second)
		h, err := at.admin.Health(w.within(patience))
		w.must(err)
		if text := at.process.node.Load().Outage(); !strings.HasPrefix(text, h.Summary) {
			w.fail("health says %q, but errors say %q", h.Summary, text)
		}
	})
}
