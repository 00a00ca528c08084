package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

func TestMisfitsThatRequestsHaveMet(t *testing.T) {
	due, prefix := traffic.Incidents{Client: "due", Count: 2, Ago: time.Minute}, traffic.Incidents{Count: 1, Ago: 5 * time.Minute}
	for _, c := range []struct {
		atFirst, atSecond     []traffic.Incidents
		summary, effect, step string
	}{
		{[]traffic.Incidents{due}, nil, "in the index due", "2 times at n1,", `"ringkv query due --misfits --values"`},
		{nil, []traffic.Incidents{prefix}, "below a prefix", "1 time at n2,", "the log of the program"},
		{
			[]traffic.Incidents{due, prefix}, []traffic.Incidents{due, {Client: "paid", Count: 1}},
			"in the indexes due and paid and below a prefix", "6 times at n1 and n2,", `"ringkv query NAME --misfits --values"`,
		},
	} {
		f := cluster(3)
		f.Nodes[0].Figures.MisfitsMet, f.Nodes[1].Figures.MisfitsMet = c.atFirst, c.atSecond
		r := health.Judge(f)
		if len(r.Problems) != 1 || r.Problems[0].Code != "misfits_met" || r.State != health.Warning {
			t.Fatalf("%s: %+v", c.summary, r)
		}
		p := r.Problems[0]
		if p.Summary != "Requests have met misfits "+c.summary+"." || !strings.Contains(p.Effect, c.effect) || !strings.Contains(p.Steps[0].Text, c.step) {
			t.Errorf("%s: %+v", c.summary, p)
		}
	}
}
