package health

import (
	"fmt"
	"time"
)

// behindLimit is how long a node may lack a change of the metadata. A leader that misses a node hands over within 10 s, if that helps.
const behindLimit = 15 * time.Second

// checkBehind finds nodes whose replica of the metadata group stands still. A damaged one is reported as such.
func checkBehind(f *Facts) (Check, []Problem) {
	var names []string
	var longest time.Duration
	for i := range f.Nodes {
		if g := f.Nodes[i].Figures; g != nil && g.MetadataBehind > behindLimit && g.DamagedReplicas == 0 {
			names, longest = append(names, f.Nodes[i].Name), max(longest, g.MetadataBehind)
		}
	}
	if len(names) == 0 {
		return Check{}, nil
	}
	who, one := list(names, "and"), len(names) == 1
	where := "the leader of the metadata group"
	if leader := f.Metadata.Leader; leader >= 0 {
		where = f.Nodes[leader].Name + ", which leads the metadata group"
	}
	return Check{}, []Problem{{
		Code: "metadata_behind", State: Warning, Subject: subject(names), Since: f.Now.Add(-longest),
		Summary: fmt.Sprintf("%s %s the latest changes of the metadata.", who, either(one, "lacks", "lack")),
		Effect: either(one, "It goes", "They go") + " by old members and an old placement, so drains and other moves may not " +
			"finish. Revoked access tokens are still refused.",
		Steps: []Step{
			{Text: fmt.Sprintf("Look at the network between %s and %s.", who, where)},
			{Text: fmt.Sprintf("Look at whether the %s of %s %s slow or full.", either(one, "disk", "disks"), who, are(len(names)))},
		},
	}}
}
