package health_test

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/status/health"
)

// Damage that remains has no healthy copy. An operator who replaced the disks would lose the intact keys too.
func TestLastingDamageKeepsTheDisks(t *testing.T) {
	f := cluster(3)
	for i := range f.Nodes {
		f.Nodes[i].Figures.DamagedReplicas = 1
	}
	p := health.Judge(f).Problems[0]
	if want := "The disks of n1, n2 and n3 have damaged 3 replicas."; p.Summary != want {
		t.Errorf("summary %q, want %q", p.Summary, want)
	}
	if len(p.Steps) < 2 || !strings.HasPrefix(p.Steps[1].Text, "If it remains, don't wipe the disk of n1, n2 or n3.") {
		t.Errorf("steps: %+v", p.Steps)
	}
}
