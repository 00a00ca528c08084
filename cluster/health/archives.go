package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Archive is how far an archive is behind, by the last report of its archiver.
type Archive struct {
	Name        string
	Lag, MaxLag time.Duration
}

// checkArchives finds archives that are further behind than their archivers allow.
func checkArchives(f *Facts) (Check, []Problem) {
	if len(f.Archives) == 0 {
		return Check{}, nil
	}
	var problems []Problem
	for _, a := range f.Archives {
		if a.Lag <= a.MaxLag {
			continue
		}
		problems = append(problems, Problem{
			Code: "archive_behind", State: Warning, Since: f.Now.Add(a.MaxLag - a.Lag),
			Summary: fmt.Sprintf("The archive %s is %s behind.", a.Name, about(a.Lag)),
			Effect:  "Clients are not affected. If the cluster is lost, the archive may lack all writes of that time.",
			Steps: []Step{
				{Text: `Look at whether "ringkv archive run" runs, and at its log. Its target may be full or out of reach.`},
				{Text: "If the archive has ended for good, have the cluster forget it.", Action: "archive forget " + a.Name},
			},
		})
	}
	worst := slices.MaxFunc(f.Archives, func(a, b Archive) int { return cmp.Compare(a.Lag, b.Lag) })
	return Check{Code: "archives", State: OK, Summary: about(worst.Lag) + " behind"}, problems
}
