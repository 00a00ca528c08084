package health_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
)

func TestManyNodesShareOneProblem(t *testing.T) {
	for want, afflict := range map[string]func(n *health.Node, since time.Time){
		"30 nodes are slow: their fsyncs take long.": func(n *health.Node, since time.Time) {
			n.Figures.Fsync, n.Figures.FsyncSlowSince = time.Second, since
		},
		"The disks of 30 nodes are nearly full.":                    func(n *health.Node, since time.Time) { n.Figures.DiskLevel, n.Figures.DiskSince = 1, since },
		"The HTTPS certificates of 30 nodes have expired.":          func(n *health.Node, since time.Time) { n.Figures.CertificateExpiry = since },
		"The HTTPS certificates of 30 nodes expire within 14 days.": func(n *health.Node, _ time.Time) { n.Figures.CertificateExpiry = now.Add(time.Hour) },
		"The disks of 30 nodes will be full within 3 days.":         func(n *health.Node, _ time.Time) { n.Figures.DiskFullIn = time.Minute },
		"The disks of 30 nodes lack space to receive replicas.":     func(n *health.Node, _ time.Time) { n.LacksForCopies = 1 << 20 },
		"30 nodes are degraded by slow disks.":                      func(n *health.Node, _ time.Time) { n.Sick = &health.Sickness{Fsync: time.Second} },
		"30 nodes are degraded by a lossy network.":                 func(n *health.Node, _ time.Time) { n.Sick = &health.Sickness{Late: 0.5} },
		"30 nodes are degraded by lost elections.":                  func(n *health.Node, _ time.Time) { n.Sick = &health.Sickness{Deposed: 3} },
		"30 nodes were degraded, and are on probation.":             func(n *health.Node, _ time.Time) { n.Sick = &health.Sickness{Probation: time.Minute} },
	} {
		f := cluster(100)
		var alone []health.Problem
		for i := range 30 {
			if afflict(&f.Nodes[3*i], now.Add(-time.Duration(i)*time.Minute)); i == 2 {
				alone = health.Judge(f).Problems
			}
		}
		if len(alone) != 3 || alone[2].Subject != f.Nodes[6].Name {
			t.Errorf("%s: three such nodes have the problems %+v", want, alone)
			continue
		}
		got := health.Judge(f).Problems
		if len(got) != 1 || got[0].Summary != want {
			t.Errorf("got %+v, want %q", got, want)
			continue
		}
		p := got[0]
		names := p.Steps[len(p.Steps)-1].Text
		if p.Code != alone[0].Code || p.State != alone[0].State || p.Since.After(alone[2].Since) || strings.Count(names, ",") != 29 {
			t.Errorf("%+v does not stand for problems like %+v", p, alone[2])
		}
	}
}
