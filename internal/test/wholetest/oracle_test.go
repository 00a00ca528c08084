//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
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

const (
	countHealthy = "oracle: healthy answers that it judged"
	countNamed   = "oracle: only faults that health has named: " // their kind follows
)

// oracle compares the answers of health with what the run knows. It fails the run if health has no problem although a condition has
// been false for oracleGrace, or no problem about the cause although that has been the only one for so long. It runs beside the goroutine
// that owns the world, so it reads only what that does not change.
type oracle struct {
	*trace
	w       *world
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	servesKeys bool // false for a standby

	mu          sync.Mutex // guards what follows
	processes   []*observed
	faults      map[condition]*fault
	injected    string // describes the injected faults, so that a change of them shows
	hasInjected bool
}

// condition is something that must be true while health has no problem.
type condition struct {
	kind     string // names it in the summary
	subject  string // tells conditions of one kind apart
	injected bool   // it is the absence of an injected fault, which health must show only if that is the only kind
}

// fault is a condition that all checks since some time have found false.
type fault struct {
	anyProblem demand
	cause      *cause // of the last check; nil if that has named none
	ownProblem demand // a problem about the cause
}

func (f *fault) setCause(c *cause, now time.Duration) { f.cause, f.ownProblem = c, demand{since: now} }

// demand is something that answers of health must have once oracleGrace has passed.
type demand struct {
	since time.Duration
	met   bool // some answer has had it

	// A denial is an answer without it. The condition may have been true just then, between two checks. So the oracle asks that node
	// again, and convicts health if a check after the second denial still finds the condition false.
	denials  int
	denial   string // the last one
	deniedAt time.Duration
}

// convicts reports whether health is wrong, given that a check which began at that time has found the condition false.
func (d *demand) convicts(began time.Duration) bool { return d.denials > 1 && began >= d.deniedAt }

// observed is a process, with the oracle's own client of it.
type observed struct {
	*process
	name   string
	client *client.Client
}

// startOracle starts the oracle of a cluster. World.start tells it of later processes.
func (w *world) startOracle(servesKeys bool) *oracle {
	o := &oracle{trace: w.trace, w: w, servesKeys: servesKeys, faults: map[condition]*fault{}}
	o.ctx, o.cancel = context.WithCancel(w.t.Context())
	w.oracle = o
	for _, n := range w.filter((*node).running) {
		o.started(n)
	}
	o.require(condition{kind: "groups survive the loss of a node"}, nil, func() error { return o.checkGroups(byNode) })
	o.require(condition{kind: "groups survive the loss of a zone"}, nil, func() error { return o.checkGroups(byZone) })
	o.running.Go(func() { o.keepAsking(seed.New(w.shape.seed, "oracle")) })
	return o
}

// stopOracle may be called more than once.
func (w *world) stopOracle() {
	if o := w.oracle; o != nil {
		w.oracle = nil
		o.cancel()
		o.running.Wait()
	}
}

// started observes the process that a node has just started. The goroutine that owns the world calls it.
func (o *oracle) started(n *node) {
	p := &observed{n.process, n.name, o.w.newAdmin(n)}
	if o.servesKeys && slices.Contains(o.w.sample(o.w.filter((*node).present)), n) {
		o.require(condition{kind: "requests succeed", subject: n.name}, p.ended, func() error { return o.checkRequests(p) })
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.processes = append(o.processes, p)
	o.forgetCauses() // the node may be down again before the next look
}

// members returns the processes that run as members now.
func (o *oracle) members() []*observed {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(o.processes), func(p *observed) bool { return !p.runsAsMember() })
}

// require checks a condition again and again, until the oracle stops or until is closed. check returns why the condition is false. It
// returns nil if the condition is true or if the run cannot tell. The error may wrap a *cause.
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

// requireLag requires that a lag stays within a limit. Otherwise health must have a problem with the code, about the name if there is one.
func (o *oracle) requireLag(what string, lag func() time.Duration, code string, name ...string) {
	behind := &cause{what + " is behind", []string{code}, name}
	o.require(condition{kind: what + " is within its limit"}, nil, func() error {
		if d := lag(); d > maxLag {
			return fmt.Errorf("%w by %v, with a limit of %v", behind, d.Round(time.Second), maxLag)
		}
		return nil
	})
}

// note records the result of a check.
func (o *oracle) note(c condition, began time.Duration, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if err == nil {
		delete(o.faults, c)
		return
	}
	f := o.faults[c]
	if f == nil {
		f = &fault{anyProblem: demand{since: o.now()}}
		o.faults[c] = f
	}
	if named, _ := errors.AsType[*cause](err); !reflect.DeepEqual(named, f.cause) {
		f.setCause(named, o.now())
	}
	switch anyProblem, own := &f.anyProblem, &f.ownProblem; {
	case anyProblem.convicts(began):
		o.fail("health is silent, although %q has been false for %v: %v. At %.1f %s", c.kind, (anyProblem.deniedAt - anyProblem.since).Round(time.Second),
			err, anyProblem.deniedAt.Seconds(), anyProblem.denial)
	case own.convicts(began):
		o.fail("health has no %s for the only fault, which has lasted %v: %v. At %.1f %s", strings.Join(f.cause.codes, " or "),
			(own.deniedAt - own.since).Round(time.Second), err, own.deniedAt.Seconds(), own.denial)
	case !c.injected:
		o.line("oracle: %q is false: %.300v", c.kind, err)
	}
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
	// The warnings about a vacuum and about misfits outlast their causes, so they must not stand in for a problem about a fault.
	aboutFault := func(p api.HealthProblem) bool { return p.Code != "vacuum_failed" && p.Code != "misfits_met" }
	healthy := !slices.ContainsFunc(h.Problems, aboutFault)
	if healthy {
		o.add(countHealthy, 1)
	} else {
		o.add("oracle: answers with a problem", 1)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	said := fmt.Sprintf("%s said: %s %s", at.name, h.Summary, h.Effect)
	for _, p := range h.Problems {
		said += fmt.Sprintf(" [%s: %s]", p.Code, p.Summary)
	}
	judge := func(d *demand, met bool, count string) {
		switch {
		case asked < d.since+oracleGrace:
		case !met && d.denials < 2:
			d.denials++
			d.denial, d.deniedAt = said, o.now()
			denied = true
		case met && !d.met:
			d.met = true
			o.add(count, 1)
		}
	}
	for c, f := range o.faults {
		if !c.injected {
			judge(&f.anyProblem, !healthy, fmt.Sprintf("oracle: lasting faults with a problem in health, against %q", c.kind))
		}
		if f.cause != nil && c.injected == o.hasInjected { // beside an injected fault, a false condition may be its consequence
			judge(&f.ownProblem, f.cause.isReportedIn(&h), countNamed+f.cause.kind)
		}
	}
	return denied
}
