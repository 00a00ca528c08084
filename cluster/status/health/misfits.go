package health

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// checkMisfits finds requests that have recently met misfits that might match. Misfits that no request meets are no problem. It names no
// key and no prefix, because the permission to monitor does not include them.
func checkMisfits(f *Facts) (Check, []Problem) {
	sum := sumIncidents(f, func(g *Figures) []traffic.Incidents { return g.MisfitsMet })
	if sum.total == 0 {
		return Check{}, nil
	}
	indexes := slices.DeleteFunc(slices.Clone(sum.clients), func(name string) bool { return name == "" })
	var places []string
	var steps []Step
	if len(indexes) > 0 {
		one := len(indexes) == 1
		places = append(places, either(one, "in the index ", "in the indexes ")+list(indexes, "and"))
		steps = append(steps, Step{Text: `List the misfits with "ringkv query ` + either(one, indexes[0], "NAME") + ` --misfits --values".`})
	}
	if len(indexes) < len(sum.clients) {
		places = append(places, "below a prefix")
		steps = append(steps, Step{Text: "Look at the log of the program that totals or filters a prefix. Each of its responses names one misfit."})
	}
	names := f.names(sum.nodes)
	return Check{}, []Problem{{
		Code: "misfits_met", State: Warning, Subject: subject(names),
		Summary: fmt.Sprintf("Requests have met misfits %s.", list(places, "and")),
		Effect: join(fmt.Sprintf("That happened %s at %s, last %s ago.", count(sum.total, "time"), list(names, "and"), about(sum.latest)),
			"A field of such a record does not fit its type. So the request has failed, or its result may lack the record."),
		Steps: append(steps, Step{Text: "Correct these records and the program that writes them, or give the field the type that its values have."}),
	}}
}
