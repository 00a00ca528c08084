//go:build unix

package wholetest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/seed"
)

const (
	oracleInterval = 3 * time.Second  // between two checks of a condition, and between two questions for health
	oracleGrace    = 30 * time.Second // health may be silent about a fault for so long
)

const countHealthy = "oracle: healthy answers that it judged"

// oracle compares the answers of health with what the run knows. It fails the run if health has no problem although a condition has
// been false for oracleGrace. It runs beside the goroutine that owns the world, so it reads only what that does not change.
type oracle struct {
	*trace
	w       *world
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	mu        sync.Mutex // guards what follows
	processes []*observed
	faults    map[condition]*fault
}

// condition is something that must be true while health has no problem.
type condition struct {
	kind    string // names it in the summary
	subject string // tells conditions of one kind apart
}

// fault is a condition that all checks since some time have found false.
type fault struct {
	since    time.Duration
	reported bool // health has had a problem after oracleGrace

	// A denial is an answer without a problem after oracleGrace. The condition may have been true just then, between two checks. So the
	// oracle asks that node again, and convicts health if a check after the second denial still finds the condition false.
	denials  int
	denial   string // the last one
	deniedAt time.Duration
}

// observed is a process, with the oracle's own client of it.
type observed struct {
	*process
	name   string
	client *client.Client
}

// startOracle starts the oracle of a cluster. World.start tells it of later processes.
func (w *world) startOracle(servesKeys bool) *oracle {
	o := &oracle{trace: w.trace, w: w, faults: map[condition]*fault{}}
	o.ctx, o.cancel = context.WithCancel(w.t.Context())
	w.onStart = func(n *node) {
		p := o.observe(n)
		if servesKeys && slices.Contains(w.sample(w.filter((*node).present)), n) {
			o.require(condition{"requests succeed", n.name}, p.ended, func() error { return o.checkRequests(p) })
		}
	}
	for _, n := range w.filter((*node).running) {
		w.onStart(n)
	}
	o.require(condition{kind: "groups survive the loss of a node"}, nil, func() error { return o.checkGroups(byNode) })
	o.require(condition{kind: "groups survive the loss of a zone"}, nil, func() error { return o.checkGroups(byZone) })
	o.running.Go(func() { o.keepAsking(seed.New(w.shape.seed, "oracle")) })
	return o
}

// stop may be called more than once.
func (o *oracle) stop() {
	o.w.onStart = nil
	o.cancel()
	o.running.Wait()
}

func (o *oracle) observe(n *node) *observed {
	p := &observed{n.process, n.name, o.w.newAdmin(n)}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.processes = append(o.processes, p)
	return p
}

// members returns the processes that run as members now.
func (o *oracle) members() []*observed {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.processes), func(p *observed) bool { return !p.runsAsMember() })
}

// require checks a condition again and again, until the oracle stops or until is closed. check returns why the condition is false. It
// returns nil if the condition is true or if the run cannot tell.
func (o *oracle) require(c condition, until <-chan struct{}, check func() error) {
	o.running.Go(func() {
		for {
			select {
			case <-o.ctx.Done():
				return
			case <-until:
				o.note(c, o.now(), nil)
				return
			case <-time.After(oracleInterval):
			}
			began := o.now()
			if err := check(); o.ctx.Err() == nil {
				o.note(c, began, err)
			}
		}
	})
}

// requireLag requires that a lag stays within a limit.
func (o *oracle) requireLag(what string, limit time.Duration, lag func() time.Duration) {
	o.require(condition{kind: what + " is within its limit"}, nil, func() error {
		if d := lag(); d > limit {
			return fmt.Errorf("it is %v behind, with a limit of %v", d.Round(time.Second), limit)
		}
		return nil
	})
}

// note records the result of a check.
func (o *oracle) note(c condition, began time.Duration, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	f := o.faults[c]
	switch {
	case err == nil:
		delete(o.faults, c)
		return
	case f == nil:
		o.faults[c] = &fault{since: o.now()}
	case f.denials > 1 && began >= f.deniedAt:
		o.fail("health is silent, although %q has been false for %v: %v. At %.1f %s", c.kind, (f.deniedAt - f.since).Round(time.Second), err,
			f.deniedAt.Seconds(), f.denial)
	}
	o.line("oracle: %q is false: %.300v", c.kind, err)
}

// keepAsking asks random members for health, and the same one again after a denial.
func (o *oracle) keepAsking(rng *rand.Rand) {
	var at *observed
	denied := false
	for routine.Sleep(o.ctx, oracleInterval) {
		members := o.members()
		if len(members) == 0 {
			continue
		}
		if !denied {
			at = pick(rng, members...)
		}
		denied = o.ask(at)
	}
}

// ask holds an answer of health against the conditions that have been false for long enough. It reports whether that is a denial.
func (o *oracle) ask(at *observed) (denied bool) {
	asked := o.now()
	ctx, cancel := context.WithTimeout(o.ctx, patience)
	defer cancel()
	h, err := at.client.Health(ctx)
	if err != nil {
		o.add("oracle: questions without an answer", 1)
		return false
	}
	o.line("oracle: %s says %s: %s", at.name, h.State, h.Summary)
	healthy := h.State == api.HealthOK
	if healthy {
		o.add(countHealthy, 1)
	} else {
		o.add("oracle: answers with a problem", 1)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for c, f := range o.faults {
		switch {
		case asked < f.since+oracleGrace:
		case healthy && f.denials < 2:
			f.denials++
			f.denial, f.deniedAt = fmt.Sprintf("%s said: %s %s", at.name, h.Summary, h.Effect), o.now()
			denied = true
		case !healthy && !f.reported:
			f.reported = true
			o.add(fmt.Sprintf("oracle: lasting faults with a problem in health, against %q", c.kind), 1)
		}
	}
	return denied
}
