//go:build unix

package serve

import (
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
)

func TestHostNamesThatANodeAnswersTo(t *testing.T) {
	for name, c := range map[string]struct {
		http, advertise string
		allow           []string
		want            []string
	}{
		"loopback, with its own name": {"127.0.0.1:8080", "db.test", nil, []string{"db.test"}},
		"the manual's container":      {"0.0.0.0:8080", "127.0.0.1", nil, nil},
		"a container of Compose":      {"0.0.0.0:8080", "n1", nil, []string{"n1"}},
		"a network":                   {"db1:8080", "", nil, []string{"db1"}},
		"behind a balancer":           {"0.0.0.0:8080", "n1", []string{"db.test"}, []string{"db.test", "n1"}},
	} {
		cfg := Config{HTTP: c.http, Advertise: c.advertise}
		cfg.AllowHost = c.allow
		var s server.Config
		if _, err := secureNode(cfg, &cluster.Config{}, &s); err != nil {
			t.Fatal(err)
		}
		if !s.Local || !slices.Equal(s.AllowedHosts, c.want) {
			t.Errorf("%s: checks the host: %t, against %q; want %q", name, s.Local, s.AllowedHosts, c.want)
		}
	}
}
