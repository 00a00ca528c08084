package health

import (
	"fmt"
	"slices"
	"strings"
)

// maxAlike is how many nodes get a problem each, if they have the same one.
const maxAlike = maxNames

// alike is the problems of one kind that single nodes have, and the words for all of them together.
type alike struct {
	problems []Problem
	summary  string // of many nodes: its verb is for their number
	effect   string
	steps    []Step
}

// add adds the problem of one node.
func (a *alike) add(p Problem) { a.problems = append(a.problems, p) }

// grouped returns the problems, or one in their place if there are more than maxAlike. That one is as bad as the worst, and as old as
// the oldest. Its last step names all nodes.
func (a *alike) grouped() []Problem {
	if len(a.problems) <= maxAlike {
		return a.problems
	}
	names := subjects(a.problems)
	one := Problem{
		Code: a.problems[0].Code, Summary: fmt.Sprintf(a.summary, count(len(names), "node")), Effect: a.effect,
		Steps: append(slices.Clip(a.steps), Step{Text: "The nodes are " + strings.Join(names, ", ") + "."}),
	}
	one.State = Warning
	for i := range a.problems {
		p := &a.problems[i]
		if p.State == Outage {
			one.State = Outage
		}
		if !p.Since.IsZero() && (one.Since.IsZero() || p.Since.Before(one.Since)) {
			one.Since = p.Since
		}
	}
	return []Problem{one}
}
