//go:build unix

package wholetest

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

// cause is a fault, with what health must say about it while the run has no fault of another kind.
type cause struct {
	kind  string
	codes []string // a problem must have one of these codes; none if health need not notice the fault
	about []string // the summary of that problem must have one of these words; none if any will do
}

// Error makes a cause the reason why a condition is false.
func (c *cause) Error() string { return fmt.Sprintf("%s %v", c.kind, c.about) }

// isReportedIn reports whether health has a problem of this kind about this subject.
func (c *cause) isReportedIn(h *api.Health) bool {
	isSubject := func(word string) bool { return slices.Contains(c.about, word) }
	return slices.ContainsFunc(h.Problems, func(p api.HealthProblem) bool {
		words := strings.FieldsFunc(p.Summary, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(".,:", r) })
		return slices.Contains(c.codes, p.Code) && (len(c.about) == 0 || slices.ContainsFunc(words, isSubject))
	})
}

// mostNamed is how many nodes with the same problem health names in its summaries.
const mostNamed = 4

// slowFsync is the shortest fsync that health must notice.
const slowFsync = 500 * time.Millisecond

// injectedCauses returns the faults that the nodes, their disks and the links between them have now.
func (w *world) injectedCauses() []cause {
	fsyncOf := func(n *node) time.Duration { return time.Duration(n.disk.fsync.Load()) }
	causes := slices.Concat(
		w.causesOf("a node is down", (*node).down, "node_down"),
		w.causesOf("a disk is full", func(n *node) bool { return n.disk.free.Load() < minFreeBytes }, "disk_space"),
		w.causesOf("a disk is slow", func(n *node) bool { return fsyncOf(n) >= slowFsync }, "slow_fsync", "sick_node", "node_silent"),
		w.causesOf("a disk is a little slow", func(n *node) bool { return fsyncOf(n) > w.shape.fsync && fsyncOf(n) < slowFsync }),
		w.causesInLinks(),
	)
	if w.destroyed || w.ruined || w.flipped != nil {
		causes = append(causes, cause{kind: "data was destroyed"})
	}
	if time.Since(w.lastReset) < oracleInterval { // series of resets can follow each other for longer than the grace
		causes = append(causes, cause{kind: "connections are reset"})
	}
	if len(causes) > 0 && (w.changed || w.suspended) {
		causes = append(causes, cause{kind: "the operator has changed the cluster"})
	}
	return causes
}

// causesOf returns a cause for each node that has a fault. Health need not notice the fault of a drained node, which no group uses.
func (w *world) causesOf(kind string, has func(*node) bool, codes ...string) (causes []cause) {
	hit := w.filter(func(n *node) bool { return n.present() && has(n) })
	for _, n := range hit {
		switch {
		case !n.takesReplicas():
			causes = append(causes, cause{kind: kind})
		case len(hit) > mostNamed:
			causes = append(causes, cause{kind: kind, codes: codes})
		default:
			causes = append(causes, cause{kind, codes, []string{n.name}})
		}
	}
	return causes
}

// causesInLinks returns one cause for all cut links. Which end health blames, and for what, depends on the node that is asked.
func (w *world) causesInLinks() (causes []cause) {
	ends, lossy := map[string]bool{}, false
	present := w.filter((*node).present)
	for _, a := range present {
		for _, b := range present {
			switch link := w.net.Link(a.ip, b.ip); {
			case link.Cut && a.takesReplicas() && b.takesReplicas():
				ends[a.name], ends[b.name] = true, true
			case link != memnet.Link{}:
				lossy = true
			}
		}
	}
	if len(ends) > 0 {
		causes = append(causes, cause{"a link is cut", []string{"no_connection", "node_down", "node_silent"}, slices.Sorted(maps.Keys(ends))})
	}
	if lossy {
		causes = append(causes, cause{kind: "a link is lossy, or leads to a drained node"})
	}
	return causes
}

// tellOracle tells the oracles of all sites which faults these have now. The goroutine that owns the world calls it.
func (w *world) tellOracle() {
	if w.oracle != nil {
		w.oracle.noteInjected(w.injectedCauses())
	}
	if w.standby != nil {
		w.standby.tellOracle()
	}
}

// noteInjected is the check of the conditions that stand for injected faults. These are judged only while they are all of one kind.
func (o *oracle) noteInjected(causes []cause) {
	o.mu.Lock()
	if text := fmt.Sprint(causes); text != o.injected {
		o.injected, o.hasInjected = text, len(causes) > 0
		o.forgetCauses()
	}
	o.mu.Unlock()
	if slices.ContainsFunc(causes, func(c cause) bool { return c.kind != causes[0].kind }) {
		return
	}
	for _, c := range causes {
		if len(c.codes) > 0 {
			o.note(condition{kind: c.kind, subject: fmt.Sprint(c.about), injected: true}, o.now(), &c)
		}
	}
}

// forgetCauses begins the grace of all causes anew, because the injected faults have changed. o.mu must be held.
func (o *oracle) forgetCauses() {
	maps.DeleteFunc(o.faults, func(c condition, _ *fault) bool { return c.injected })
	for _, f := range o.faults {
		f.setCause(f.cause, o.now())
	}
}

// oneFault gives a whole cluster one kind of fault, for so long that health must name it.
func (w *world) oneFault() bool {
	// The fault is drawn first, because the number of draws in makeWhole depends on the order of goroutines.
	inject := pick(w.rng, w.killOne, w.cut, w.oneWayCut, w.slowDisk, w.fullDisk, w.suspendOnce, w.powerOffZone, w.drainZone)
	if w.ruined || w.flipped != nil || !w.mayWait() || !w.makeWhole() {
		return false
	}
	inject()
	w.pass(oracleGrace + 6*oracleInterval)
	return true
}

func (w *world) powerOffZone() bool {
	lost := w.nodesInZone(w.any((*node).present).zone)
	w.event("%v lose their power", lost)
	for _, n := range lost {
		w.kill(n, true)
	}
	return true
}

// drainZone drains the nodes of a zone, if the others can take all replicas.
func (w *world) drainZone() bool {
	zone := w.any((*node).takesReplicas).zone
	if len(w.filter(func(n *node) bool { return n.takesReplicas() && n.zone != zone })) < w.replicas {
		return false
	}
	for _, n := range w.nodesInZone(zone) {
		n.drained, w.changed = true, true
		w.tell(n)
	}
	w.pass(4 * oracleInterval) // the first replicas move
	return true
}
