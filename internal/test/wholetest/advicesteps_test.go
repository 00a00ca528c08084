//go:build unix

package wholetest

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// changesNothing matches the steps that an operator only reads.
var changesNothing = regexp.MustCompile(`^(Look |Find out |Don't (stop|remove|restart) )`)

// do does what a step says. It reports false if the step changes nothing. A step that it does not understand fails the run.
func (a *adviser) do(step api.HealthStep) bool {
	for text, remedy := range a.remedies {
		if strings.Contains(step.Text, text) {
			remedy()
			return true
		}
	}
	for _, r := range []struct {
		pattern string // for the step's action, followed by its text
		do      func(string)
	}{
		{`^drain (\w+) --undo`, a.undoDrain},
		{`^drain (\w+)`, a.drain},
		{`^remove (\w+)`, a.remove},
		{`^ Don't drain (\w+) yet.*Start another node`, func(name string) { a.addBeforeDrain(name, step.Text) }},
		{`^ Start (n\d[^.]*?)(?: or n|, or|\.)`, a.startAll},
		{`^ Find out why (n\d.*) stopped`, a.startAll},
		{`^ Start the nodes that are down()`, func(string) { a.startAll(names(a.filter((*node).down))) }},
		{`(?:Start|Or start) (?:another node|a node|one)(.*)`, a.addWhere},
		{`^ Before you remove a node, start one (.*)`, a.addWhere},
		{`^ Free space on the disk of (\w+)`, func(name string) { a.named(name)[0].disk.free.Store(plenty) }},
		{`^ Check the network and the firewalls()`, func(string) { a.mendNetwork() }},
		{`^ Choose an odd number: "ringkv replicas (\d)"`, a.setReplicas},
	} {
		if m := regexp.MustCompile(r.pattern).FindStringSubmatch(step.Action + " " + step.Text); m != nil {
			r.do(m[1])
			return true
		}
	}
	if !changesNothing.MatchString(step.Text) {
		a.fail("the test cannot follow the step %q", step.Text)
	}
	return false
}

func names(nodes []*node) string {
	var all []string
	for _, n := range nodes {
		all = append(all, n.name)
	}
	return strings.Join(all, " ")
}

// named returns the nodes whose names are in a text.
func (a *adviser) named(text string) []*node {
	words := regexp.MustCompile(`n\d+`).FindAllString(text, -1)
	return a.filter(func(n *node) bool { return slices.Contains(words, n.name) })
}

func (a *adviser) startAll(text string) {
	for _, n := range a.named(text) {
		a.start(n)
	}
}

// addWhere starts a new node in the zone that a text names. If it names none, the operator takes the zone of the first node.
func (a *adviser) addWhere(text string) {
	zone := a.nodes[0].zone
	if m := regexp.MustCompile(`in zone (\w+)`).FindStringSubmatch(text); m != nil {
		zone = m[1]
	} else if regexp.MustCompile(`in (a new|another) zone`).MatchString(text) {
		zone = "new"
	}
	a.start(a.joinInZone(zone))
}

// addBeforeDrain starts the node that a step asks for. The problem's next step must then be the drain.
func (a *adviser) addBeforeDrain(name, text string) {
	a.addWhere(text)
	a.pass(20 * time.Second)
	if h := a.healthAt(a.at()); !strings.Contains(stepsOf(&h), "If that lasts, drain "+name) {
		a.fail("another node has started, but health offers no drain: %s", stepsOf(&h))
	}
}

func (a *adviser) drain(name string) {
	_, err := a.at().admin.DrainNode(a.within(patience), name)
	a.must(err)
}

func (a *adviser) undoDrain(name string) {
	_, err := a.at().admin.RefillNode(a.within(patience), name)
	a.must(err)
}

func (a *adviser) remove(name string) {
	n := a.named(name)[0]
	n.mayLeave, n.lost = true, !n.running()
	_, err := a.at().admin.RemoveNode(a.within(patience), name)
	a.must(err)
}

func (a *adviser) setReplicas(number string) {
	n, err := strconv.Atoi(number)
	a.must(err)
	a.must(a.at().admin.SetReplicas(a.within(patience), n))
}

// restart restarts nodes one by one, and changes each while it is down.
func (a *adviser) restart(nodes []*node, change func(*node)) {
	for _, n := range nodes {
		n.process.stop()
		<-n.process.ended
		change(n)
		a.start(n)
		a.must(a.await(func() error { return a.checkReady(n) }))
		a.write()
	}
}
