//go:build unix

package wholetest

import (
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const groupsTest = "TestGroupsHandleEachEntryOnce"

var groupsFlag = flag.Bool("groups", false, "with -seed, -runs or -for, run "+groupsTest+" in place of TestWholeNodes")

const (
	countJudged          = "groups: states of active groups that were judged"
	countHandledAtLast   = "groups: entries with an effect at the end"
	countTrimmed         = "groups: entries that retention has trimmed"
	countDeletedJournals = "groups: journals that retention has deleted"
	countRestores        = "groups: restores and imports in place"
	countRollbacks       = "groups: rollbacks that have completed"
	countRefusedMistakes = "groups: mistakes that were refused"
	countStrayWrites     = "groups: calls that have failed for a write outside the effects"
	countBeforeNow       = "groups: entries before a group that starts from now"
	countReleasedHandled = "groups: entries that workers of 0.9.0 have handled"

	countReleasedExits  = "groups: workers of 0.9.0 that have exited after an adoption"
	countTooEarly       = "groups: new workers that have got upgrade_pending"
	countAdopted        = "groups: counters that were adopted before the upgrade"
	countSkipped        = "groups: entries that an operator has skipped"
	countOverridden     = "groups: rollbacks that another one has overridden"
	countInterrupted    = "groups: rollbacks that were interrupted"
	countReportedLosses = "groups: losses that rollbacks have reported"
	countDamaged        = "groups: mistaken deletes of effects"
	countCopies         = "groups: copies of the shop"
	countWarned         = "groups: stuck groups of which health has warned"
)

// The fixed runs together must show each of usualCounts. A search of longSearch runs must also show each of rareCounts.
var (
	usualCounts = []string{
		countJudged, countHandledAtLast, countTrimmed, countDeletedJournals, countRestores, countRollbacks, countRefusedMistakes,
		countStrayWrites, countBeforeNow, countReleasedHandled,
	}
	rareCounts = []string{
		countReleasedExits, countTooEarly, countAdopted, countSkipped, countOverridden, countInterrupted, countReportedLosses, countDamaged,
		countCopies, countWarned,
	}
)

const longSearch = 40

// Groups consume journals beside faults, retention, mistakes, restores and rollbacks. At each snapshot, the effects of an active group must
// contain each entry that it has passed exactly once, except the losses that were reported. DESIGN.md describes a run.
func TestGroupsHandleEachEntryOnce(t *testing.T) {
	searches := *runsFlag > 0 || *durationFlag > 0
	total, needed := counts{}, usualCounts
	switch {
	case !*groupsFlag && (searches || *seedFlag != 0):
		t.Skip("the flags ask for runs of TestWholeNodes; add -groups")
	case searches:
		total, needed = hunt(t), nil
		if total["runs"] >= longSearch && !*repeatFlag {
			needed = slices.Concat(usualCounts, rareCounts)
		}
	case *seedFlag != 0:
		s, plan := drawGroupRun(*seedFlag)
		runHere(t, s, func(w *world) { (&groupRun{world: w, plan: plan, judge: newGroupJudge(w.trace)}).run() })
		return
	default:
		runs := 2
		if tier.IsLong() && !tier.DetectsRaces() {
			runs = 10
		}
		for s := range seed.Series(t, runs) {
			runInChild(t, s+1, "", total)
		}
		if seed.Base(t) != 0 { // new seeds need not show any particular effect
			return
		}
	}
	for _, name := range needed {
		if total[name] == 0 && !t.Failed() {
			t.Errorf("no run has counted %q", name)
		}
	}
}

// groupPlan is what a seed decides beside the shape. Each run lacks some kinds of trouble, so that the others meet often.
type groupPlan struct {
	upgrades, adopts bool // it begins with the data and the workers of 0.9.0; "journal adopt" runs before the upgrade
	rollsBack        bool
	journals         int
	duration         time.Duration // of the faults, after the upgrade
	takeover         time.Duration
	appendPause      time.Duration

	expiring, straying, stalling float64 // shares of the entries, and of the calls

	worker, retention, restores, rollbacks role
}

// drawGroupRun begins even seeds with 0.9.0.
func drawGroupRun(number uint64) (shape, groupPlan) {
	rng := seed.New(number, "groups")
	s := shape{
		seed: number, replicas: pick(rng, 1, 1, 3, 3, 3, 5), partitions: pick(rng, 1, 2, 4, 4, 8, 32), tls: rng.IntN(5) == 0, expect: true,
		threads: 1, deadAfter: time.Hour, scrubInterval: 24 * time.Hour,
		latency: pick(rng, 100*time.Microsecond, time.Millisecond, 10*time.Millisecond), fsync: pick(rng, time.Millisecond, 10*time.Millisecond),
	}
	s.nodes = max(s.replicas, pick(rng, 1, 1, 2, 4))
	for _, name := range []string{"kill", "power-loss", "blackout", "stop", "cut", "one-way-cut", "loss", "reset", "slow-disk"} {
		if rng.IntN(3) == 0 {
			s.actions = append(s.actions, name)
		}
	}
	operator := func(pause time.Duration) role {
		return role{
			pause: pick(rng, pause, pause, 3*pause), delayed: pick(rng, 0.2, 0.4, 0.8), delay: pick(rng, 300*time.Millisecond, time.Second),
			crashing: pick(rng, 0, 0.2), lifetime: 5 * time.Second,
		}
	}
	plan := groupPlan{
		upgrades: number%2 == 0, adopts: rng.IntN(2) == 0, rollsBack: rng.IntN(8) > 0,
		journals: pick(rng, 3, 6, 12), duration: time.Minute,
		takeover: pick(rng, 2*time.Second, 5*time.Second), appendPause: pick(rng, 2*time.Second, 4*time.Second),
		expiring: pick(rng, 0, 0.03, 0.1), straying: pick(rng, 0.04, 0.08), stalling: pick(rng, 0.01, 0.05, 0.15),
		worker: role{
			pause: 2 * time.Second, delayed: pick(rng, 0.02, 0.1, 0.2), delay: pick(rng, time.Second, 4*time.Second),
			crashing: 0.8, lifetime: pick(rng, 20*time.Second, time.Minute), stirrable: true,
		},
		retention: operator(time.Second), restores: operator(6 * time.Second), rollbacks: operator(3 * time.Second),
	}
	plan.retention.delayed, plan.retention.delay = pick(rng, 0.03, 0.1), pick(rng, time.Second, 8*time.Second)
	return s, plan
}

// groupRun is one run of TestGroupsHandleEachEntryOnce. Its programs use only the trace, the shape and the network of its world.
type groupRun struct {
	*world
	plan        groupPlan
	judge       *groupJudge
	addrs       []string
	narrowToken string           // "" without TLS
	rivals      []chan shopGroup // each gets the group of a rollback that begins, if it is waiting

	faultsEnded     atomic.Bool  // programs suffer no more faults
	releasedWorkers atomic.Int32 // those that run
	copies          atomic.Int32
	stirredUntil    atomic.Int64 // a time of the trace; see stirWorkers
	stirsRequests   atomic.Bool  // otherwise the calls of the handler
	rollbackTook    atomic.Int64 // the duration of the last one

	// Only the run's own goroutine uses what follows.
	hosts int
	stops []func()
}

func (r *groupRun) run() {
	r.event("%+v", r.plan)
	if r.plan.upgrades {
		r.foundingLevel = feature.ProtectedKeys - 1
	}
	if r.form(); !r.makeWhole() {
		return
	}
	r.openShop()
	defer func() {
		for _, stop := range r.stops {
			stop()
		}
	}()
	r.repeat("observer", role{}, (*program).observe)
	appender := role{pause: time.Second, delayed: 0.02, delay: 5 * time.Second}
	troubles := []func(){
		r.repeat("appender 1", appender, (*program).appendEntries),
		r.repeat("appender 2", appender, (*program).appendEntries),
	}
	if r.plan.upgrades {
		r.upgrade()
	} else {
		r.createGroups()
	}
	troubles = append(troubles, r.startOperators()...)
	r.startWorkers(groupA, groupB)
	r.suffer(r.plan.duration / 4)
	troubles = append(troubles, r.repeat("creator", r.plan.rollbacks, (*program).createLateGroup))
	r.startWorkers(lateGroup)
	r.suffer(3 * r.plan.duration / 4)
	for _, stop := range troubles {
		stop()
	}
	if !r.failed() {
		r.recover()
	}
}

// openShop writes the ordinary keys, and gives the judge its first snapshot.
func (r *groupRun) openShop() {
	r.addrs = r.httpAddrs()
	admin := r.nodes[0].admin
	r.must(errorOf(admin.Transact(r.within(patience), client.NewTxn().Put(shopStock+"1", nil).Put(shopBalance, []byte("500")))))
	if r.shape.tls {
		journals := []string{shopJournals}
		till := api.TokenRequest{Name: "till", Append: []string{"shop/acct/"}, Read: journals, Write: journals}
		token, err := admin.CreateToken(r.within(patience), till)
		r.must(err)
		r.narrowToken = token.Token
	}
	file, err := takeShopBackup(r.within(patience), admin)
	r.must(err)
	s, err := readShopSnapshot(file, r.now())
	r.must(err)
	r.judge.judge(s)
}

// createGroups lets workers create the groups, before retention could begin without them.
func (r *groupRun) createGroups() {
	for _, g := range []shopGroup{groupA, groupB} {
		stop := r.repeat("founder of "+string(g), r.plan.worker, func(p *program) { p.work(g) })
		defer stop()
	}
	r.want("the creation of the groups", func() error {
		if !r.judge.knows(groupA) || !r.judge.knows(groupB) {
			return errors.New("they are not active")
		}
		return nil
	})
}

// upgrade runs the programs of 0.9.0, and then finishes the upgrade. Their workers go on until their groups are adopted.
func (r *groupRun) upgrade() {
	for _, g := range []shopGroup{groupA, groupB} {
		r.must(errorOf(r.nodes[0].admin.Put(r.within(patience), g.definition(), []byte("../../j/")))) // as their first workers do
		for i := range 2 {
			r.repeat(fmt.Sprintf("worker %d of 0.9.0 for %s", i+1, g), r.plan.worker, func(p *program) { p.workAsReleased(g) })
		}
	}
	stopRetention := r.repeat("retention of 0.9.0", role{pause: time.Second}, (*program).retainAsReleased)
	r.suffer(between(r.rng, 10*time.Second, 20*time.Second))
	stopRetention()
	stopEarly := r.repeat("early worker", role{pause: 3 * time.Second}, func(p *program) { p.work(groupA) })
	r.repairNodes()
	if r.plan.adopts {
		stop := r.repeat("journal adopt", role{pause: time.Second}, (*program).adoptJournals)
		r.pass(2 * time.Second)
		stop()
	}
	r.pass(between(r.rng, 0, 3*time.Second))
	stopEarly()
	r.event("finish the upgrade")
	r.want("the upgrade", func() error { return r.any((*node).running).admin.FinishUpgrade(r.within(patience)) })
	for _, n := range r.nodes {
		r.want("the upgrade of "+n.name, func() error { return errorOf(n.admin.Groups(r.within(patience))) })
	}
}

func (r *groupRun) startOperators() (stops []func()) {
	if r.plan.rollsBack {
		prompt := role{pause: time.Second, delayed: r.plan.rollbacks.delayed / 2, delay: r.plan.rollbacks.delay}
		rollBack, retain := r.rival(0.5, (*program).rollBackSomewhere), r.rival(1, func(p *program, _ shopGroup) { p.retain() })
		stops = append(stops,
			r.repeat("rival rollback", prompt, rollBack),
			r.repeat("rival retention", prompt, retain),
			r.repeat("rollback", r.plan.rollbacks, (*program).rollBack))
	}
	stops = append(stops,
		r.repeat("retention", r.plan.retention, (*program).retain),
		r.repeat("restore", r.plan.restores, (*program).restore),
		r.repeat("skip", r.plan.restores, func(p *program) {
			for _, g := range shopGroups {
				p.skipStopped(g)
			}
		}),
		r.repeat("blunderer", role{pause: 2 * time.Second}, (*program).blunder))
	if r.plan.upgrades { // these meet groups that are not adopted yet
		r.suffer(between(r.rng, 0, 10*time.Second))
	}
	return stops
}

func (r *groupRun) startWorkers(groups ...shopGroup) {
	for _, g := range groups {
		for i := range 2 {
			r.repeat(fmt.Sprintf("worker %d of %s", i+1, g), r.plan.worker, func(p *program) { p.work(g) })
		}
	}
}

// suffer lets time pass. A fault of the nodes begins now and then, and lasts for some seconds.
func (r *groupRun) suffer(d time.Duration) {
	for end := time.Now().Add(d); time.Now().Before(end) && !r.failed(); {
		r.pass(between(r.rng, 0, min(time.Until(end), 20*time.Second)))
		if r.rng.IntN(4) == 0 {
			r.withRunning(func(n *node) {
				d := between(r.rng, 0, 7*time.Second)
				r.event("%v is paused for %v", n, d)
				n.process.host.Pause(d)
				r.add("action: "+pauseAction, 1)
			})
		} else {
			r.act()
		}
		r.pass(between(r.rng, 100*time.Millisecond, 5*time.Second))
		r.repairNodes()
	}
}

// repairNodes ends the faults of the nodes.
func (r *groupRun) repairNodes() {
	r.mendNetwork()
	r.mendDisks()
	for _, n := range r.filter((*node).down) {
		r.event("start %v", n)
		r.start(n)
	}
}

// want fails the run unless check succeeds within the bound.
func (r *groupRun) want(what string, check func() error) {
	if err := r.await(check); err != nil && !r.failed() {
		r.fail("%s, after %v: %v", what, bound, err)
	}
}

// wantOfSnapshots is want for the snapshots that begin from now on.
func (r *groupRun) wantOfSnapshots(what string, check func(*shopSnapshot) error) {
	from := r.now()
	r.want(what, func() error {
		if s := r.judge.latest(); s.began > from {
			return check(s)
		}
		return errors.New("no snapshot succeeds")
	})
}

// recover ends all faults. Each group must catch up, or health must warn of it. After an operator's repairs all must catch up.
func (r *groupRun) recover() {
	r.event("all faults end")
	r.faultsEnded.Store(true)
	r.repairNodes()
	for _, g := range shopGroups {
		r.wantOfSnapshots("the group "+string(g), func(s *shopSnapshot) error { return r.checkWarned(s, g) })
	}
	r.event("the operator repairs the groups")
	r.repeat("repairs", role{pause: time.Second}, (*program).repair)
	r.wantOfSnapshots("the repaired groups", func(s *shopSnapshot) error {
		return errors.Join(s.checkCaughtUp(groupA), s.checkCaughtUp(groupB), s.checkCaughtUp(lateGroup))
	})
	for _, v := range r.judge.latest().groups {
		r.add(countHandledAtLast, len(v.done))
	}
	if !r.failed() {
		r.makeWhole() // so health has no problem left
	}
}

// checkWarned requires that a group has no backlog and no changed journal, or that health names it.
func (r *groupRun) checkWarned(s *shopSnapshot, g shopGroup) error {
	behind := s.checkPositions(g)
	if behind == nil {
		return nil
	}
	h, err := r.any((*node).running).admin.Health(r.within(patience))
	if err != nil {
		return err
	}
	for _, p := range h.Problems {
		if strings.HasPrefix(p.Code, "group_") && strings.Contains(fmt.Sprintf("%+v", p), g.positions()) {
			r.add(countWarned, 1)
			return nil
		}
	}
	return fmt.Errorf("health does not warn, although %w", behind)
}

func (s *shopSnapshot) checkPositions(g shopGroup) error {
	v := s.groups[g]
	for name, position := range v.positions {
		if last := int64(len(s.present(name))); position < last {
			return fmt.Errorf("%s is at %d of %d in %s, and %s", g, position, last, name, v.State)
		}
	}
	if len(v.changed) > 0 {
		return fmt.Errorf("%s has stopped as changed in %v", g, v.changed)
	}
	return nil
}

func (s *shopSnapshot) checkCaughtUp(g shopGroup) error {
	if v := s.groups[g]; !v.active() || v.damaged {
		return fmt.Errorf("%s is %q, and damaged: %t", g, v.State, v.damaged)
	}
	return s.checkPositions(g)
}
