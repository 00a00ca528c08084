package health

import "fmt"

// WrongAddress is a running member at whose peer address another node has answered. It travels between nodes as JSON.
type WrongAddress struct {
	Member string // its name
	Addr   string
	Other  string // the name of the node that has answered
}

// checkAddresses finds members that other nodes do not reach at their advertised addresses. It comes before the rules that find the
// consequences: such a member seems down, or never gets its replicas.
func checkAddresses(f *Facts) (Check, []Problem) {
	const own = "Give each node its own --advertise (RINGKV_ADVERTISE), under which the other nodes reach it, and restart %s."
	many := alike{
		summary: "%s have peer addresses that lead to other nodes.", effect: "They run, but writes and replicas may not reach them.",
		steps: []Step{{Text: fmt.Sprintf(own, "them")}},
	}
	reported := make(map[string]bool)
	for i := range f.Nodes {
		if f.Nodes[i].Figures == nil {
			continue
		}
		for _, w := range f.Nodes[i].Figures.WrongAddresses {
			if reported[w.Member] {
				continue
			}
			reported[w.Member] = true
			many.add(Problem{
				Code: "wrong_address", State: Warning, Subject: w.Member,
				Summary: fmt.Sprintf("The peer address of %s, %s, has led to another node, %s.", w.Member, w.Addr, w.Other),
				Effect:  w.Member + " runs, but writes and replicas may not reach it.",
				Steps:   []Step{{Text: fmt.Sprintf(own, w.Member)}},
			})
		}
	}
	return Check{}, many.grouped()
}
