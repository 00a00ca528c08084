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

// checkConsumers finds monitored consumer groups that are behind, or have stopped journals. A cluster without any does not list this check.
func checkConsumers(f *Facts) (Check, []Problem) {
	if len(f.ConsumerGroups) == 0 {
		return Check{}, nil
	}
	var behind, stopped groupProblems
	for i := range f.ConsumerGroups {
		g := &f.ConsumerGroups[i]
		name := reports.GroupName(g.Positions)
		if g.Lag > g.MaxLag {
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
		behind.grouped("are behind", effectOfLag, lagSteps("P", true)), stopped.grouped("have stopped journals", effectOfStop, stopSteps("P")))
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
	restore := deletedPositionsStep("start no worker: it")
	if mayBeGone {
		return []Step{restore, {Text: "Check that the group's workers run and reach the cluster. Start them if not."}, listStep(name), forgetStep(name)}
	}
	return []Step{listStep(name), restore, {Text: "Fix what fails. If nothing does, check that the workers do not keep restarting, or start more."}}
}

func stopSteps(name string) []Step {
	resume := Step{Text: "Resume the stopped journals.", Action: "journal resume PREFIX --positions " + name}
	return []Step{listStep(name), deletedPositionsStep("resume nothing: the group"), resume, forgetStep(name)}
}

// deletedPositionsStep comes before each step that lets a group go on. A worker that starts without positions takes all journals for new ones.
func deletedPositionsStep(refrain string) Step {
	return Step{Text: "If the group's positions were deleted by mistake and are not restored yet, " + refrain + " would handle entries again. " +
		`Follow docs/roll-back-a-group.md.`}
}

func listStep(name string) Step {
	return Step{Text: "Find out why journals wait. PREFIX is their folder.", Action: "journal list PREFIX --positions " + name + " --problems"}
}

func forgetStep(name string) Step {
	const text = "If the group is gone, make the cluster forget it."
	if strings.HasPrefix(name, "$") && strings.Contains(name, `\x00`) { // a shell would cut the argument there, and name another group
		return Step{Text: text + " Use DELETE /v1/consumer-groups, since a command can't take a zero byte."}
	}
	return Step{Text: text, Action: "journal forget --positions " + name}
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
	which := fmt.Sprintf(`Do the following for each group P: %s. The dashboard and "ringkv status --json" list all.`, list(g.names, "and"))
	one.Steps = append([]Step{{Text: which}}, steps...)
	return []Problem{one}
}
