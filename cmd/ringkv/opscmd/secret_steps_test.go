package opscmd

import (
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestNextStep(t *testing.T) {
	for _, c := range []struct {
		nodes string // Security of each node, separated by commas
		want  string // the beginnings of the lines
	}{
		{"off,off", "No node is secured. To turn security on, restart all nodes one by one with --secret-file and --transition accept."},
		{"off,accept a", "To turn security on, restart n1 with --secret-file and --transition accept.|To turn it off, restart n2 without --secret-file."},
		{"accept a,accept a", "To turn security on, restart all nodes one by one with --secret-file and --transition send.|To turn it off"},
		{"send a,accept a", "To turn security on, restart n2 with --secret-file and --transition send.|To turn it off, restart n1 with --secret-file and --transition accept."},
		{"send a,send a", "To turn security on, restart all nodes one by one with --secret-file, without --transition. Before that, all clients|To turn it off"},
		{"on a,send a", "To turn security on, restart n2 with --secret-file, without --transition.|To turn it off, restart n1"},
		{"on a,on a", "All nodes have the same secret."},
		{"on a,on a b", "b is missing on n1: append"},
		{"on a b,on a b", "If a is the old secret: give clients|If a is the new secret: delete the line of b"},
		{"on b a,on a b", "The nodes sign with different secrets"},
		{"on a,dead", "Not known of n2:"},
		{"on a,", "Not known of n2:"},
		{"dead,dead", "Not known of n1, n2:"},
		{"on a,new words", "Some nodes run a newer build"},
	} {
		cluster := api.Cluster{Nodes: []api.Node{{Name: "gone", State: api.NodeLeft}}}
		for i, text := range strings.Split(c.nodes, ",") {
			n := api.Node{Name: "n" + string(rune('1'+i)), Alive: text != "dead", Security: text}
			cluster.Nodes = append(cluster.Nodes, n)
		}
		got := nextStep(securityOf(&cluster))
		want := strings.Split(c.want, "|")
		ok := len(got) == len(want)
		for i := range min(len(got), len(want)) {
			ok = ok && strings.HasPrefix(got[i], want[i])
		}
		if !ok {
			t.Errorf("%s: %q, want %q", c.nodes, got, want)
		}
	}
}
