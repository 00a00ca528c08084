package health

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cluster/backup/backups"
)

// archiveTitle names an archive, and says where it is.
func archiveTitle(a *backups.Archive) string {
	if a.Target == "" {
		return a.Name
	}
	return a.Name + " in " + a.Target
}

// checkArchives finds archives whose archivers keep failing, or that are further behind than these allow.
func checkArchives(f *Facts) (Check, []Problem) {
	var problems []Problem
	var lags []string
	for _, a := range f.Archives {
		forget := Step{
			Text:   "If another target has replaced the archive, or it was moved, renamed or given up, forget it.",
			Action: "archive forget " + cmp.Or(a.Key, a.Name),
		}
		if a.Missing {
			lags = append(lags, "none since the promotion")
			problems = append(problems, Problem{
				Code: "archive_behind", State: Warning, Since: f.Now.Add(-a.Lag),
				Summary: "The cluster has had no archive since its promotion.",
				Effect:  "Clients are not affected. If the cluster is lost, so are all writes since then.",
				Steps:   []Step{{Text: `Start "ringkv archive run" with a new target.`}, {Text: "If the cluster needs no archive, end this warning.", Action: forget.Action}},
			})
			continue
		}
		lag := fmt.Sprintf("%s is %s behind", a.Name, about(a.Lag))
		if len(f.Archives) > 1 && a.Target != "" {
			lag += " (" + a.Target + ")"
		}
		lags = append(lags, lag)
		if a.Problem != "" {
			problems = append(problems, Problem{
				Code: "archive_failing", State: Warning, Since: f.Now.Add(-a.ProblemFor),
				Summary: fmt.Sprintf("The archive %s keeps failing: %s.", archiveTitle(&a), a.Problem),
				Effect:  "Clients are not affected. The archive may lack new writes, take longer to restore, or fill its target.",
				Steps:   []Step{{Text: `Fix the error in the log of "ringkv archive run", and restart it if it has exited.`}, forget},
			})
		}
		if a.Lag > a.MaxLag {
			problems = append(problems, Problem{
				Code: "archive_behind", State: Warning, Since: f.Now.Add(a.MaxLag - a.Lag),
				Summary: fmt.Sprintf("The archive %s is %s behind.", archiveTitle(&a), about(a.Lag)),
				Effect:  "Clients are not affected. If the cluster is lost, the archive may lack all writes of that time.",
				Steps:   []Step{{Text: `Check that "ringkv archive run" is running, and read its log. Its target may be full or unreachable.`}, forget},
			})
		}
	}
	return Check{Code: "archives", State: OK, Summary: strings.Join(lags, ", ")}, problems
}
