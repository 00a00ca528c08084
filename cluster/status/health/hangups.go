package health

import (
	"fmt"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

// checkHangUps finds Redis clients that have closed a connection without reading the replies to executed writes.
func checkHangUps(f *Facts) (Check, []Problem) {
	sum := sumIncidents(f, func(g *Figures) []traffic.Incidents { return g.HangUps })
	if sum.total == 0 {
		return Check{}, nil
	}
	names := f.names(sum.nodes)
	return Check{}, []Problem{{
		Code: "redis_hangups", State: Warning, Subject: subject(names),
		Summary: fmt.Sprintf("The Redis %s hung up on executed writes.", sum.who()),
		Effect: join(fmt.Sprintf("That happened %s at %s, last %s ago.", count(sum.total, "time"), list(names, "and"), about(sum.latest)),
			"Most Redis clients send such writes again, and then they are applied twice."),
		Steps: []Step{
			{Text: "Check the data that the program has written. The log of the node has the time of each hang-up."},
			{Text: "Turn the client's retries off, and protect payments with a guard key."},
			{Text: "To avoid timeouts, give the client a longer timeout or shorter pipelines."},
		},
	}}
}
