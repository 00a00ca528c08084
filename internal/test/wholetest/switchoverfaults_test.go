//go:build unix

package wholetest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var (
	switchoverSteps   = []string{"rehearsal", "suspension", "check", "record", "seal"}
	switchoverPhases  = []string{"before", "during", "after"}
	switchoverVictims = []string{"command", "ctrl-c", "archiver", "loader", "source", "standby"}
	// A second terminal runs the command at the same time, towards the same standby or another one.
	secondTerminals = []string{"alone", "same", "other"}
)

// switchoverFault says who is killed at which request of a switchover.
type switchoverFault struct{ step, phase, victim, second string }

func allSwitchoverFaults() (faults []switchoverFault) {
	for _, step := range switchoverSteps {
		for _, phase := range switchoverPhases {
			for _, victim := range switchoverVictims {
				for _, second := range secondTerminals {
					faults = append(faults, switchoverFault{step, phase, victim, second})
				}
			}
		}
	}
	return faults
}

// Clients write to the source and to two standbys all the time. After any fault, repeating the command lets exactly one standby take over.
// It has every write that the source has acknowledged, so the source has accepted none beside it.
func TestSwitchoverAfterAKillAtEachStep(t *testing.T) {
	tier.Long(t)
	for i, fault := range allSwitchoverFaults() {
		inGate := i%23 == 0 || fault == switchoverFault{fault.step, "during", "command", "alone"} // 23 mixes victims, steps and phases
		if !inGate && !tier.IsSearch() {
			continue
		}
		t.Run(fmt.Sprintf("%s/%s-%s/%s", fault.victim, fault.phase, fault.step, fault.second), func(t *testing.T) {
			nodes := 1
			if !inGate && i%4 == 1 {
				nodes = 3
			}
			playScript(t, quick(shape{seed: uint64(1 + i), nodes: nodes, replicas: nodes, partitions: 4}), func(w *world) {
				d := newDrill(w, nodes)
				defer d.end()
				d.runWithFault(fault)
				d.check(d.repeat())
			})
		})
	}
}

// drill is a source with an archiver, two standbys with their loaders, and a writer at each of the three clusters.
type drill struct {
	*world
	archive      *siteArchive
	stopArchiver func()
	standbys     [2]*world
	stopLoaders  [2]func()
	writers      map[*world]*probingWriter
	restarts     sync.WaitGroup
}

func newDrill(w *world, nodes int) *drill {
	d := &drill{world: w, archive: w.newArchive(), writers: map[*world]*probingWriter{}}
	d.archive.MaxLag = 10 * time.Second
	d.stopArchiver = d.archive.start()
	d.writers[w] = startProbingWriter(w)
	for i := range d.standbys {
		s := w.newSite(1+i, max(1, nodes*(1-i)), 2)
		d.standbys[i], d.stopLoaders[i], d.writers[s] = s, s.follow(d.archive, s.operator()), startProbingWriter(s)
	}
	for _, s := range d.standbys {
		s.awaitStandby()
	}
	return d
}

func (d *drill) end() {
	for _, w := range d.writers {
		w.stop()
	}
	d.stopArchiver()
	for i, s := range d.standbys {
		d.stopLoaders[i]()
		s.end()
	}
}

// runWithFault runs the command once, and restarts the victim.
func (d *drill) runWithFault(f switchoverFault) {
	var terminals sync.WaitGroup
	if f.second != "alone" {
		standby := d.standbys[0]
		if f.second == "other" {
			standby = d.standbys[1]
		}
		terminals.Go(func() { d.event("the second terminal: %v", d.switchTo(standby)) })
	}
	ctx, interrupt := context.WithTimeout(d.t.Context(), 10*time.Minute)
	defer interrupt()
	command := newFaultyCommand(d.world, f, func() { d.strike(f.victim, interrupt) })
	cfg := d.archive.config(d.standbys[0], faultyStandby{d.standbys[0].operator(), command})
	_, err := archive.Switchover(ctx, cfg, faultySource{d.operator(), command}, false)
	d.event("the first terminal: %v", err)
	terminals.Wait()
	command.striking.Wait()
	d.restarts.Wait()
	if f.second == "alone" && !command.struck {
		d.fail("the command has not come to its %s", f.step)
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		d.fail("the command waits for ever")
	}
	if state := d.sourceState(); f.victim != "command" && state.Suspension != "" && state.Successor == "" {
		d.fail("the commands have ended before the record, and left the source suspended")
	}
	switch {
	case !command.struck:
	case f.victim == "archiver":
		d.stopArchiver = d.archive.start()
	case f.victim == "loader":
		d.stopLoaders[0] = d.standbys[0].follow(d.archive, d.standbys[0].operator())
	}
}

// strike kills a victim. A node returns after some seconds, but the archiver and the loader only when the command has ended.
func (d *drill) strike(victim string, interrupt func()) {
	switch victim {
	case "command", "ctrl-c":
		interrupt()
	case "archiver":
		d.stopArchiver()
	case "loader":
		d.stopLoaders[0]()
	case "source":
		d.powerCycle(d.world)
	case "standby":
		d.powerCycle(d.standbys[0])
	}
}

func (d *drill) powerCycle(site *world) {
	n := site.nodes[0]
	site.kill(n, true)
	d.restarts.Go(func() {
		time.Sleep(3 * time.Second)
		site.net.Reset(n.ip) // as TCP keep-alives would, which this network lacks
		site.start(n)
		site.must(site.await(site.allReady))
	})
}

func (d *drill) switchTo(standby *world) error {
	_, err := archive.Switchover(d.within(10*time.Minute), d.archive.config(standby, standby.operator()), d.operator(), false)
	return err
}

func (d *drill) sourceState() api.Switchover {
	state, err := d.operator().Switchover(d.within(time.Minute))
	d.must(err)
	return state
}

// repeat runs the command towards both standbys at once, and returns the one for which it has succeeded.
func (d *drill) repeat() (winner *world) {
	var terminals sync.WaitGroup
	var results [2]error
	for i, s := range d.standbys {
		terminals.Go(func() { results[i] = d.switchTo(s) })
	}
	terminals.Wait()
	if (results[0] == nil) == (results[1] == nil) {
		d.fail("exactly one standby must take over: %v", results)
	}
	if results[0] == nil {
		return d.standbys[0]
	}
	return d.standbys[1]
}

func (d *drill) check(winner *world) {
	if err := d.operator().EndSuspension(d.within(patience)); !errors.Is(err, api.ErrConflict) {
		d.fail("a resume after the switchover: %v", err)
	}
	d.pass(2 * time.Second)
	for site, w := range d.writers {
		if w.stop(); (len(w.acked) > 0) != (site == winner || site == d.world) {
			d.fail("site %d has acknowledged %d writes, and site %d has taken over", site.elsewhere, len(w.acked), winner.elsewhere)
		}
	}
	has := map[string]bool{}
	for item, err := range winner.operator().List(d.within(time.Minute), client.ListOptions{KeysOnly: true}) {
		d.must(err)
		has[item.Key] = true
	}
	for _, key := range d.writers[d.world].acked {
		if !has[key] {
			d.fail("the acknowledged write of %s is lost", key)
		}
	}
}

// probingWriter keeps trying to write new keys to one site.
type probingWriter struct {
	acked []string // read it after stop
	stop  func()
}

func startProbingWriter(site *world) *probingWriter {
	w := &probingWriter{}
	c := site.newClient(site.desk, client.Config{Nodes: site.httpAddrs(), Direct: true, MaxAttempts: 1})
	w.stop = sync.OnceFunc(routine.Start(site.t.Context(), func(ctx context.Context) {
		for n := 0; routine.Sleep(ctx, 150*time.Millisecond); n++ {
			key := fmt.Sprintf("site%d/%d", site.elsewhere, n)
			attempt, cancel := context.WithTimeout(ctx, time.Second) // a node without power never answers
			if _, err := c.Put(attempt, key, nil); err == nil {
				w.acked = append(w.acked, key)
			}
			cancel()
		}
	}))
	return w
}

// faultyCommand sees the requests of one command, and strikes at one of them. If the command itself is killed, it sends nothing more.
type faultyCommand struct {
	switchoverFault
	strike   func()
	delay    time.Duration // from the request to the strike, in the phase "during"
	striking sync.WaitGroup

	alive             context.Context
	struck, suspended bool
}

func newFaultyCommand(w *world, f switchoverFault, strike func()) *faultyCommand {
	alive, kill := context.WithCancel(w.t.Context())
	c := &faultyCommand{switchoverFault: f, alive: alive, delay: between(w.rng, 0, 4*time.Millisecond)}
	c.strike = func() {
		if f.victim == "command" {
			kill()
		}
		strike()
	}
	return c
}

// sendAt sends the request of a step.
func sendAt[T any](ctx context.Context, c *faultyCommand, step string, send func(context.Context) (T, error)) (answer T, err error) {
	if step == c.step && !c.struck {
		c.struck = true
		switch c.phase {
		case "before":
			c.strike()
		case "during":
			c.striking.Go(func() {
				time.Sleep(c.delay)
				c.strike()
			})
		case "after":
			defer c.strike()
		}
	}
	if c.alive.Err() != nil {
		return answer, errors.New("the command was killed")
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.alive, cancel)()
	return send(ctx)
}

type faultySource struct {
	*client.Client
	command *faultyCommand
}

func (s faultySource) BeginSwitchover(ctx context.Context) (api.Switchover, error) {
	s.command.suspended = true
	return sendAt(ctx, s.command, "suspension", s.Client.BeginSwitchover)
}

func (s faultySource) RecordSuccessor(ctx context.Context, record api.Switchover) error {
	_, err := sendAt(ctx, s.command, "record", func(ctx context.Context) (any, error) { return nil, s.Client.RecordSuccessor(ctx, record) })
	return err
}

func (s faultySource) CancelSwitchover(ctx context.Context) (api.Switchover, error) {
	return sendAt(ctx, s.command, "cancellation", s.Client.CancelSwitchover)
}

type faultyStandby struct {
	*client.Client
	command *faultyCommand
}

func (s faultyStandby) LoadStandby(ctx context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	return sendAt(ctx, s.command, "load", func(ctx context.Context) (api.Standby, error) { return s.Client.LoadStandby(ctx, step, body) })
}

func (s faultyStandby) PromoteStandby(ctx context.Context, at string, p api.Promotion) (api.Standby, error) {
	step := "seal"
	if p.DryRun && s.command.suspended {
		step = "check"
	} else if p.DryRun {
		step = "rehearsal"
	}
	return sendAt(ctx, s.command, step, func(ctx context.Context) (api.Standby, error) { return s.Client.PromoteStandby(ctx, at, p) })
}
