package health

import "fmt"

// checkDenials counts the requests that nodes have refused for their token. They are no problem of the cluster: if they were, anyone who
// reaches a port could raise a warning.
func checkDenials(f *Facts) (Check, []Problem) {
	var all Denials
	for i := range f.Nodes {
		if g := f.Nodes[i].Figures; g != nil {
			all.LastMinute += g.Denied.LastMinute
			all.LastHour += g.Denied.LastHour
		}
	}
	if all.LastHour == 0 {
		return Check{}, nil
	}
	return Check{"denied_requests", OK, fmt.Sprintf("%d in the last minute, %d in the last hour", all.LastMinute, all.LastHour)}, nil
}
