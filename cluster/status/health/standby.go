package health

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
)

// Standby is how far a standby has followed its archive.
type Standby struct {
	Loaded      bool          // it has a complete restore point
	Age, MaxLag time.Duration // of that restore point
	Ahead       time.Duration // how far it lay in the future when it was loaded
	State       standby.State // at partition 0; "" if that is unknown
	HalfLoaded  bool          // a step has begun and is not complete, so only the archive or a salvage leads on
	Problem     string        // what keeps failing in "ringkv standby run"; "" if nothing does

	Keys       uint64 // in the partitions that have a leader
	KeysToLoad uint64 // unless Loaded: about how many the first restore point has
}

// anyNode reports whether the Figures of a node that has answered meet a condition.
func (f *Facts) anyNode(condition func(*Figures) bool) bool {
	return slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.Figures != nil && condition(n.Figures) })
}

func (f *Facts) isStandby() bool {
	return f.anyNode(func(n *Figures) bool { return n.Standby })
}

// checkStandby finds a standby that cannot take over, or would lose too many writes. That it serves no client is no problem.
func checkStandby(f *Facts) (Check, []Problem) {
	if !f.isStandby() {
		return Check{}, nil
	}
	s := &f.Standby
	c := Check{Code: "standby", State: OK, Summary: "its data is " + about(s.Age) + " old"}
	switch s.State { // partition 0 is the first to end
	case standby.Promoting, standby.Promoted:
		return Check{"standby", Warning, "its promotion is not complete"}, []Problem{{
			Code: "standby_promoting", State: Warning, Summary: "The promotion of the standby has begun, and is not complete.",
			Effect: "It can't be taken back, and keys can't be used until it is complete.",
			Steps:  []Step{{Text: `If "ringkv standby promote" or "ringkv switchover" has ended, run it again. Don't resume the source.`}},
		}}
	case standby.Undoing, standby.None:
		return Check{"standby", Warning, "it is being given up"}, []Problem{{
			Code: "standby_undoing", State: Warning, Summary: "The standby is being given up.", Effect: "It can't take over.",
			Steps: []Step{
				{Text: `If the source and its archive are lost, stop the nodes now, and save the keys that are left with "ringkv salvage".`},
				{Text: `Otherwise, if "ringkv restore --undo" has ended, run it again.`},
			},
		}}
	}
	var problems []Problem
	if s.Ahead > standby.MaxClockSkew {
		problems = append(problems, Problem{
			Code: "standby_clock", State: Warning, Summary: fmt.Sprintf("The standby has a restore point from %s in the future.", about(s.Ahead)),
			Effect: "Its age counts from its load, so it may be older.",
			Steps:  s.ifSourceIsLost(Step{Text: "If the source runs, correct the clock of the archiver, or those of the standby's nodes."}),
		})
	}
	if s.Problem != "" {
		problems = append(problems, Problem{
			Code: "standby_failing", State: Warning, Summary: fmt.Sprintf("The standby keeps failing: %s.", s.Problem),
			Effect: "It may lack writes of its source, and a promotion may be refused.",
			Steps:  s.failingSteps(),
		})
	}
	switch {
	case !s.Loaded:
		c.Summary = s.progress()
		problems = append(problems, Problem{
			Code: "standby_behind", State: Warning, Summary: "The standby has no complete restore point yet.",
			Effect: "It can't be promoted before the first one is loaded: " + s.progress() + ".",
			Steps: []Step{
				{Text: "Wait while the number of keys rises, even if the source is lost: the load needs only the archive."},
				{Text: `If it does not rise, check that "ringkv standby run" is running, and read its log.`},
				{Text: `If the source and its archive are lost, stop the nodes, and save the keys that are loaded with "ringkv salvage".`},
			},
		})
	case s.Age > s.MaxLag:
		problems = append(problems, Problem{
			Code: "standby_behind", State: Warning, Since: f.Now.Add(s.MaxLag - s.Age),
			Summary: fmt.Sprintf("The data of the standby is %s old.", about(s.Age)),
			Effect:  "A promotion takes longer, and loses all writes that the archive lacks.",
			Steps: s.ifSourceIsLost(
				Step{Text: `If the source runs, check that "ringkv standby run" is running, and read its log.`},
				Step{Text: `Run "ringkv archive status". If the archive is behind too, look at the archiver and the source.`},
			),
		})
	}
	return c, problems
}

// failingSteps returns the steps for the cause that the follower has reported.
func (s *Standby) failingSteps() []Step {
	const rebuild = `stop "ringkv standby run", delete the standby's keys with "ringkv restore --undo", and start it again`
	switch {
	case strings.HasPrefix(s.Problem, standby.SourceSuspended):
		return s.ifSourceIsLost(
			Step{Text: `If the source runs and no other standby has taken over, finish the switchover with "ringkv switchover".`},
			Step{Text: "Only if another standby has taken over and has an archive, rebuild this one: " + rebuild + " with that archive."},
		)
	case strings.Contains(s.Problem, standby.CountsDiffer):
		return s.ifSourceIsLost(
			Step{Text: `Only if the source runs and "ringkv archive verify" accepts its archive, rebuild the standby: ` + rebuild + "."},
		)
	}
	return s.ifSourceIsLost(Step{Text: `If the source runs, fix the error that "ringkv standby run" logs. Restart it if it has exited.`})
}

// ifSourceIsLost puts the steps for a lost source before the others. A standby cannot tell whether its source runs, and may have the
// only copy of the data.
func (s *Standby) ifSourceIsLost(otherwise ...Step) []Step {
	const lost = "If the source is lost, and no other standby has taken over, "
	steps := []Step{{Text: lost + `stop its clients and run "ringkv standby promote". If that is refused, its error names the way out.`}}
	switch {
	case !s.Loaded:
		steps[0].Text = "If the source is lost, keep this cluster and the archive. The first load needs only the archive."
	case s.HalfLoaded:
		steps = append(steps, Step{Text: "A restore point is half loaded, and a promotion needs the archive to complete it. " + standby.SalvageAdvice + "."})
	}
	return append(steps, otherwise...)
}

// progress describes the first load.
func (s *Standby) progress() string {
	if s.KeysToLoad == 0 {
		return fmt.Sprintf("%d keys are loaded", s.Keys)
	}
	return fmt.Sprintf("%d of about %d keys are loaded (%d %%)", s.Keys, s.KeysToLoad, min(100*s.Keys/s.KeysToLoad, 100))
}

// checkSuspension finds a cluster that an operator has suspended. Other clusters do not list this check.
func checkSuspension(f *Facts) (Check, []Problem) {
	if !f.anyNode(func(n *Figures) bool { return n.Suspended }) {
		return Check{}, nil
	}
	p := Problem{
		Code: "suspended", State: Outage, Summary: "The cluster is suspended.", Effect: "Keys and locks can't be used. Archiving goes on.",
		Steps: []Step{
			{Text: `If no standby has taken over, switch over with "ringkv switchover". That also finishes an interrupted switchover.`},
			{Text: "If a standby has taken over, stop this cluster."},
			{Text: `To serve clients here again, run "ringkv suspend --undo", but never after a failover. It refuses after a switchover.`},
		},
	}
	if f.Successor != "" {
		p.Summary = fmt.Sprintf("The cluster is suspended, and a switchover has chosen cluster %s to take over.", f.Successor)
		p.Steps = []Step{
			{Text: `If that cluster is still a standby, run "ringkv switchover" again.`},
			{Text: "Once it serves your clients and has an archive, stop this cluster."},
		}
	}
	return Check{"suspension", Outage, "suspended"}, []Problem{p}
}
