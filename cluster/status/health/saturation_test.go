package health_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/load/admission"
)

func TestBusyClientIsBlamedInPlaceOfTheNodes(t *testing.T) {
	for name, c := range map[string]struct {
		client admission.Client
		sick   health.Sickness
		want   string
	}{
		"token": {
			admission.Client{TokenID: "3f1c", TokenName: "reports"}, health.Sickness{Late: 0.5},
			`[The token "reports" keeps n1 and n3 saturated. (token limit 3f1c --max-work 3000)]`,
		},
		"address": {
			admission.Client{Host: "10.0.0.7", Alias: "cron"}, health.Sickness{Deposed: 3},
			`[The client at 10.0.0.7 (cron) keeps n1 and n3 saturated. ()]`,
		},
		"beside one slow disk": {
			admission.Client{Host: "10.0.0.7"}, health.Sickness{Fsync: time.Second, OthersFsync: time.Millisecond},
			`[sick_node The client at 10.0.0.7 keeps n1 and n3 saturated. ()]`,
		},
	} {
		f := cluster(3)
		for _, i := range []int{0, 2} {
			g := f.Nodes[i].Figures
			g.Saturation = &admission.Saturation{Client: c.client, Lasted: time.Minute, Work: 10_020 * float64(i+1)}
			g.RefusedWrites, g.Fsync, g.FsyncSlowSince = 100, time.Second, now
		}
		f.Nodes[2].Sick = &c.sick
		var got []string
		for _, p := range health.Judge(f).Problems {
			if p.Code == "busy_client" {
				got = append(got, fmt.Sprintf("%s (%s)", p.Summary, p.Steps[1].Action))
			} else {
				got = append(got, p.Code)
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", name, got, c.want)
		}
	}
}
