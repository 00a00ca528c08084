package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// TestAnotherProgramAtTheFirstAddress stands for a web server on port 8080, the first of the default addresses.
func TestAnotherProgramAtTheFirstAddress(t *testing.T) {
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }))
	defer web.Close()
	cluster := clienttest.New(1)
	defer cluster.Close()
	other := web.Listener.Addr().String()
	both := other + "," + cluster.Addrs()[0]
	const refusal = " is not a ringkv HTTP address"
	for _, step := range []struct {
		command string
		code    int
		says    string
	}{
		{"put k hello --node " + both, cli.ExitOK, ""},
		{"get k --node " + both, cli.ExitOK, "hello"},
		{"count --node " + both, cli.ExitOK, "1"},
		{"doctor - --node " + both, cli.ExitOK, "\nn1 "},
		{"delete k --node " + other, cli.ExitError, other + refusal},
		{"list --node " + other, cli.ExitError, other + refusal},
		{"healthcheck --http " + other, cli.ExitError, other + refusal},
		{"delete k --node " + both, cli.ExitOK, ""},
		{"get k --node " + both, cli.ExitNotFound, ""},
	} {
		var out strings.Builder
		a := &app{App: &cli.App{Stdout: &out, Stderr: &out}}
		if code := a.main(strings.Fields(step.command)); code != step.code || !strings.Contains(out.String(), step.says) {
			t.Errorf("%s: exit code %d, want %d: %.500q", step.command, code, step.code, &out)
		}
	}
}
