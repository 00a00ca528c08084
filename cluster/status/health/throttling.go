package health

import "fmt"

// checkThrottling finds nodes whose CPU quota has been running out for minutes. Such a node stalls for less than a period of its quota at
// a time, which is too short to count as sick. So it keeps its leaderships.
func checkThrottling(f *Facts) (Check, []Problem) {
	const leaders = "Requests wait meanwhile, also those at other nodes for the partitions that %s. No data is at risk."
	raise := Step{
		Text: "Raise or remove the quota: limits.cpu in Kubernetes, --cpus in Docker, CPUQuota= in systemd. It may be that of a parent cgroup.",
	}
	many := alike{summary: "%s are throttled by their CPU quotas.", effect: fmt.Sprintf(leaders, "they lead"), steps: []Step{raise}}
	for i := range f.Nodes {
		n := &f.Nodes[i]
		if n.Figures == nil || n.Figures.ThrottledFor == 0 {
			continue
		}
		many.add(Problem{
			Code: "cpu_throttled", State: Warning, Subject: n.Name, Since: f.Now.Add(-n.Figures.ThrottledFor),
			Summary: n.Name + " is throttled by its CPU quota.",
			Effect: join(fmt.Sprintf("The quota runs out in %.0f %% of its periods.", 100*n.Figures.ThrottledShare),
				fmt.Sprintf(leaders, n.Name+" leads")),
			Steps: []Step{raise, {Text: "Or lower the load. ringkv top shows who causes it."}},
		})
	}
	return Check{}, many.grouped()
}
