package opscmd

import (
	"testing"

	"github.com/ringkv/ringkv/api"
)

func TestStatusNamesVersions(t *testing.T) {
	nodes := []api.Node{{Name: "n1", Build: "0.4.0"}, {Name: "n2", Build: "0.4.0"}, {Name: "n3", Build: "0.3.0"}}
	if same, mixed := versionText(nodes[:2]), versionText(nodes); same != "version 0.4.0\n" || mixed != "version 0.3.0 on n3\nversion 0.4.0 on n1, n2\n" {
		t.Errorf("%q, %q", same, mixed)
	}
}
