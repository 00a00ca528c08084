package health

import (
	"fmt"
	"math"
	"slices"

	"github.com/ringkv/ringkv/internal/load/admission"
)

const codeBusyClient = "busy_client"

// checkSaturation finds the clients that keep nodes saturated. Writes that wait for a copy queue up in the same way, but do no work.
func checkSaturation(f *Facts) (_ Check, problems []Problem) {
	if f.WritesPaced {
		return Check{}, nil
	}
	var clients []admission.Client
	nodes := make(map[admission.Client][]int)
	for i := range f.Nodes {
		if g := f.Nodes[i].Figures; g != nil && g.Saturation != nil {
			c := g.Saturation.Client
			if nodes[c] == nil {
				clients = append(clients, c)
			}
			nodes[c] = append(nodes[c], i)
		}
	}
	for i := range clients {
		problems = append(problems, busyClient(f, &clients[i], nodes[clients[i]]))
	}
	return Check{}, problems
}

func busyClient(f *Facts, c *admission.Client, nodes []int) Problem {
	p := Problem{
		Code: codeBusyClient, State: Warning, Since: f.Now.Add(-f.Nodes[nodes[0]].Figures.Saturation.Lasted),
		Effect: "Its requests wait, and are refused if they cannot start in time. Other clients go first, but are slower than usual. No data is at risk.",
		Steps:  []Step{{Text: "Look at its work a second. Nothing needs to be done if the other clients are fast enough.", Action: "top"}},
	}
	who := fmt.Sprintf("The token %q", c.TokenName)
	work := 0.0
	for _, i := range nodes {
		work = max(work, f.Nodes[i].Figures.Saturation.Work)
	}
	maxWork := fmt.Sprintf("--max-work %.0f", 100*max(math.Round(work/1000), 1))
	limit := Step{Text: "Otherwise limit its token, for example to about a tenth of its work.", Action: "token limit " + c.TokenID + " " + maxWork}
	if c.TokenID == "" {
		who = "The client at " + c.Host
		if c.Alias != "" {
			who += " (" + c.Alias + ")"
		}
		limit = Step{Text: "Otherwise give it its own token with a limit, which needs a secured cluster: ringkv token create NAME " + maxWork}
	}
	p.Summary = fmt.Sprintf("%s keeps %s saturated.", who, list(f.names(nodes), "and"))
	p.Steps = append(p.Steps, limit)
	return p
}

// loadOnly reports whether the saturation of nodes explains what a rule finds: refused writes, and a node that seems slow. A disk that is
// much slower than those of the other nodes is still reported, because all nodes have the load.
func loadOnly(f *Facts, p *Problem) bool {
	switch p.Code {
	case "refused_writes", "slow_fsync":
		return true
	case "sick_node":
		slowDisk := func(n Node) bool {
			return n.Sick != nil && n.Sick.Fsync > 0 && (p.Subject == "" || p.Subject == n.Name)
		}
		return !slices.ContainsFunc(f.Nodes, slowDisk)
	}
	return false
}

// withoutLoadOnly leaves out the problems that a busy client causes, so that health does not blame a node for them.
func withoutLoadOnly(f *Facts, problems []Problem) []Problem {
	if !slices.ContainsFunc(problems, func(p Problem) bool { return p.Code == codeBusyClient }) {
		return problems
	}
	return slices.DeleteFunc(problems, func(p Problem) bool { return loadOnly(f, &p) })
}
