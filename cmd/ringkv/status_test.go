package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

func TestStatusTellsTheHealth(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	for _, tt := range []struct {
		state, flags string // state "": the node refuses to tell
		code         int
		want         string
	}{
		{"outage", "", cli.ExitOK, "It is outage."},
		{"outage", "--json", cli.ExitOK, `"health":{"state":"outage"`},
		{"outage", "--check", cli.ExitError, "It is outage."},
		{"outage", "--check --json", cli.ExitError, `"cluster_id":"c0ffee"`},
		{"warning", "--check", cli.ExitOK, "It is warning."},
		{"", "--json", cli.ExitOK, `"cluster_id":"c0ffee"`},
		{"", "--check", cli.ExitError, "the health is not known"},
	} {
		cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			switch {
			case r.URL.Path != api.PathProblems:
				return false
			case tt.state == "":
				clienttest.WriteProblem(w, r, api.ErrForbidden)
			default:
				json.NewEncoder(w).Encode(map[string]string{"state": tt.state, "summary": "It is " + tt.state + "."})
			}
			return true
		})
		var out bytes.Buffer
		a := &app{App: &cli.App{Stdout: &out, Stderr: &out}}
		code := a.main(append([]string{"status", "-n", cluster.Addrs()[0]}, strings.Fields(tt.flags)...))
		if code != tt.code || !strings.Contains(out.String(), tt.want) {
			t.Errorf("status %s in state %q: exit code %d\n%s", tt.flags, tt.state, code, &out)
		}
	}
}
