package readindex_test

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
)

// evenly draws from 0 to n-1 with equal probability. rapid itself prefers small numbers.
func evenly(t *rapid.T, n int, what string) int {
	return rapid.Custom(func(t *rapid.T) int {
		u := 0
		for range 10 {
			if u *= 2; rapid.Bool().Draw(t, "bit") {
				u++
			}
		}
		return u % n
	}).Draw(t, what)
}

// pick draws an element of from, if there is any.
func pick[T any](t *rapid.T, from []T, what string) (one T, ok bool) {
	if len(from) == 0 {
		return one, false
	}
	return from[evenly(t, len(from), what)], true
}

// takeMessage returns a message in flight. Sometimes it leaves a copy, which arrives again later.
func (w *world) takeMessage(t *rapid.T) (message, bool) {
	if len(w.inFlight) == 0 {
		return message{}, false
	}
	i := evenly(t, len(w.inFlight), "letter")
	l := w.inFlight[i]
	if len(w.inFlight) > 30 || evenly(t, 4, "keep a copy") > 0 {
		w.inFlight = slices.Delete(w.inFlight, i, i+1)
	}
	return l, true
}

// step takes a random action, with probabilities in proportion to the shares.
func (w *world) step(t *rapid.T) {
	leads := func(m *member) bool { return m.leading }
	actions := []struct {
		share int
		do    func()
	}{
		{40, func() {
			if m, ok := pick(t, w.leaders(), "reader"); ok {
				m.read()
			}
		}},
		{30, func() {
			if m, ok := pick(t, w.members(), "reader"); ok && !m.leading {
				m.readAsFollower()
			}
		}},
		{40, func() {
			if l, ok := w.takeMessage(t); ok {
				w.deliver(l)
			}
		}},
		{3, func() {
			if l, ok := w.takeMessage(t); ok {
				w.lose(l, rapid.Bool().Draw(t, "told"))
			}
		}},
		{10, func() {
			n, _ := pick(t, w.nodes, "node")
			n.reads.Tick()
			n.act()
		}},
		{10, func() {
			n, _ := pick(t, w.nodes, "node")
			n.reads.SendRequests()
			n.act()
		}},
		{8, func() {
			c, ok := pick(t, slices.DeleteFunc(w.members(), leads), "candidate")
			if !ok {
				return
			}
			c.campaign()
			for _, m := range c.group.members { // the old leader learns of it later
				if !m.leading && evenly(t, 4, "votes later") > 0 {
					m.vote(c)
				}
			}
		}},
		{15, func() {
			candidates := slices.DeleteFunc(w.members(), func(m *member) bool { return m.votes == nil })
			if c, ok := pick(t, candidates, "candidate"); ok {
				m, _ := pick(t, c.group.members, "voter")
				m.vote(c)
			}
		}},
		{12, func() {
			if m, ok := pick(t, w.leaders(), "leader"); ok {
				to, _ := pick(t, m.group.members, "follower")
				m.replicate(to)
			}
		}},
		{4, func() {
			if m, ok := pick(t, w.leaders(), "leader"); ok {
				m.propose(*m.last())
			}
		}},
		{6, func() {
			if m, ok := pick(t, w.members(), "applies"); ok {
				m.apply()
			}
		}},
		{5, func() {
			if m, ok := pick(t, w.leaders(), "leader"); ok {
				m.reconfigure(t, w)
			}
		}},
		{2, func() {
			m, _ := pick(t, w.members(), "leaves")
			m.leave()
		}},
		{2, func() {
			n, _ := pick(t, w.nodes, "node")
			n.restart()
		}},
	}
	all := 0
	for _, a := range actions {
		all += a.share
	}
	n := evenly(t, all, "action")
	for _, a := range actions {
		if n -= a.share; n < 0 {
			a.do()
			return
		}
	}
}

// A read only succeeds if no other leader of a later term had been elected before it began, and if the engine has all entries
// that were acknowledged by then. Once elections have ended and no message is lost any more, all reads end, even if a minority
// does not answer.
func TestReadsAreLinearizable(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := start(t)
		for _, n := range w.nodes {
			n.eager = evenly(t, 4, "lazy") > 0
		}
		for range 1000 {
			w.step(t)
		}
		for i, n := range rapid.Permutation(w.nodes).Draw(t, "survivors") {
			n.eager, n.dead = true, i < 2
		}
		w.stabilize()
		if rapid.Bool().Draw(t, "all is lost") {
			w.inFlight = nil
		}
		for _, m := range w.leaders() {
			if !m.node.dead {
				m.read()
			}
		}
		const bound = 400
		delay := evenly(t, 5, "delay")
		waits := func(n *node) bool { return !n.dead && n.reads.Pending() > 0 }
		for slices.ContainsFunc(w.nodes, waits) {
			if w.pass(delay); w.now > bound {
				t.Fatalf("reads wait after %d stable ticks", bound)
			}
		}
	})
}
