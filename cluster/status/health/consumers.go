package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cluster/requests/reports"
)

const (
	effectOfLag  = "Appends succeed and entries are kept, but their handling is late."
	effectOfStop = "The entries of a stopped journal wait for an operator. Other journals go on."
)

// checkConsumers finds consumer groups that are behind, or have stopped journals. A cluster without any does not list this check.
func checkConsumers(f *Facts) (Check, []Problem) {
	if len(f.ConsumerGroups) == 0 {
		return Check{}, nil
	}
	var behind, stopped groupProblems
	for i := range f.ConsumerGroups {
		g := &f.ConsumerGroups[i]
		name := reports.GroupName(g.Positions)
		if g.Behind() {
			behind.add(name, Problem{
				Code: "group_behind", State: Warning, Since: f.Now.Add(g.MaxLag - g.Lag), Summary: lagSummary(name, g),
				Effect: join(effectOfLag, failingJournals(g)), Steps: lagSteps(name, g.SilentFor > 0),
			})
		}
		if g.Stopped > 0 {
			stopped.add(name, Problem{
				Code: "group_stopped", State: Warning, Since: f.Now.Add(-g.StoppedFor), Effect: effectOfStop, Steps: stopSteps(name),
				Summary: fmt.Sprintf("The consumer group %s has stopped at %s.", name, count(g.Stopped, "journal")),
			})
		}
	}
	summary := fmt.Sprintf("%d monitored, %d behind, %d with stopped journals", len(f.ConsumerGroups), len(behind.names), len(stopped.names))
	return Check{Code: "consumer_groups", State: OK, Summary: summary}, slices.Concat(
		behind.grouped("are behind", effectOfLag, lagSteps("P", true)), stopped.grouped("have stopped journals", effectOfStop, stopSteps("P")),
		tooManyGroups(len(f.ConsumerGroups)))
}

func tooManyGroups(groups int) []Problem {
	if groups <= reports.MaxGroups {
		return nil
	}
	return []Problem{{
		Code: "too_many_groups", State: Warning, Summary: fmt.Sprintf("The cluster has %s.", count(groups, "consumer group")),
		Effect: fmt.Sprintf("They all work, but metrics show only %d, a silent one is noticed later, and each step of retention reads all.",
			reports.MaxGroups),
		Steps: []Step{{Text: "Look for groups that are abandoned.", Action: "group list"}, deleteStep("P")},
	}}
}

func lagSummary(name string, g *reports.Group) string {
	if g.SilentFor > 0 {
		return fmt.Sprintf("No worker of the consumer group %s has reported for %s.", name, about(g.SilentFor))
	}
	return fmt.Sprintf("The consumer group %s is %s behind, with %s.", name, about(g.Lag), count(g.Workers, "worker"))
}

func failingJournals(g *reports.Group) string {
	if g.Failing == 0 {
		return ""
	}
	return "Its last report has " + count(g.Failing, "failing journal") + "."
}

func lagSteps(name string, mayBeGone bool) []Step {
	if !mayBeGone {
		const fix = "Fix what fails. If nothing does, check that the workers do not keep restarting, or start more."
		return []Step{stateStep(), listStep(name), {Text: fix}}
	}
	const start = "Check that the group's workers run and reach the cluster. Start them if not. " +
		"Workers that run only now and then need a longer MaxLag, and those of 0.9.0 report only if they have one."
	return []Step{{Text: start}, stateStep(), listStep(name), deleteStep(name)}
}

// stopSteps puts the remedies that lose nothing first.
func stopSteps(name string) []Step {
	return []Step{
		stateStep(), listStep(name),
		{Text: "If a backup has the missing entries, restore them. A trimmed journal then continues by itself."},
		commandStep("If a journal has changed, return the positions and the effects to a backup from before.", "rollback", name, " FILE"),
		commandStep("If missing entries are gone for good, pass over them. They then never take effect.", "skip", name, ""),
	}
}

func stateStep() Step {
	return Step{Text: "Look up the group's journals. If it is not active, repeat the command that was interrupted.", Action: "group list"}
}

func listStep(name string) Step {
	return Step{Text: "Find out why journals wait. PREFIX is their folder.", Action: "journal list PREFIX --positions " + name + " --problems"}
}

func deleteStep(name string) Step {
	return commandStep("If a group will never run again, delete it. Retention then no longer keeps its entries.", "delete", name, "")
}

// commandStep returns a step whose action is a subcommand of "group".
func commandStep(text, subcommand, name, rest string) Step {
	if strings.HasPrefix(name, "$") && strings.Contains(name, `\x00`) { // a shell would cut the argument there, and name another group
		return Step{Text: text + " A command can't take the zero byte in this group's name, so that needs a program."}
	}
	return Step{Text: text, Action: "group " + subcommand + " " + name + rest}
}

// groupProblems is the problems of one kind that consumer groups have, and the names of these.
type groupProblems struct {
	names    []string
	problems []Problem
}

func (g *groupProblems) add(name string, p Problem) {
	g.names = append(g.names, name)
	g.problems = append(g.problems, p)
}

// grouped returns the problems, or one in their place if there are more than maxAlike. That one is as old as the oldest.
func (g *groupProblems) grouped(predicate, effect string, steps []Step) []Problem {
	if len(g.problems) <= maxAlike {
		return g.problems
	}
	one := slices.MinFunc(g.problems, func(a, b Problem) int { return a.Since.Compare(b.Since) })
	one.Summary, one.Effect = fmt.Sprintf("%s %s.", count(len(g.names), "consumer group"), predicate), effect
	which := fmt.Sprintf(`Do the following for each group P: %s. The dashboard and "ringkv group list" show all.`, list(g.names, "and"))
	one.Steps = append([]Step{{Text: which}}, steps...)
	return []Problem{one}
}
