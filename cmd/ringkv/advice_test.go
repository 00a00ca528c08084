package main

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// TestAdviceOnSecurity wants the remedy from commands that use TLS when the node does not, or the other way round.
func TestAdviceOnSecurity(t *testing.T) {
	answer := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	secured, plain := httptest.NewTLSServer(answer), httptest.NewServer(answer)
	defer secured.Close()
	defer plain.Close()
	dir := t.TempDir()
	run := func(args ...string) (code int, text string) {
		path := filepath.Join(dir, "output")
		out, err := os.Create(path)
		if err != nil {
			t.Fatal(err)
		}
		a := &app{App: &cli.App{Stdin: strings.NewReader(strings.Repeat("backup", 1<<20)), Stdout: output.Guard(out), Stderr: output.Guard(out)}}
		code = a.main(args)
		b, err := os.ReadFile(path)
		if err := errors.Join(err, out.Close()); err != nil {
			t.Fatal(err)
		}
		return code, string(b)
	}
	secret := filepath.Join(dir, "cluster.secret")
	if code, text := run("secret", secret); code != cli.ExitOK {
		t.Fatal(text)
	}
	token := filepath.Join(dir, "token")
	if err := os.WriteFile(token, []byte("abc"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, args := range map[string][]string{
		"for https add --secret-file, or --ca":     {"status", "--node", secured.URL},
		"write https, or leave out --secret-file":  {"status", "--node", plain.URL, "--secret-file", secret},
		"Add --ca with the cluster's certificates": {"status", "--node", secured.URL, "--token-file", token},
	} {
		if code, got := run(args...); code == cli.ExitOK || !strings.Contains(got, want) || strings.Contains(got, "Config.") {
			t.Errorf("%q: exit code %d, %s", args, code, got)
		}
	}
	for _, command := range [][]string{{"healthcheck", "--http"}, {"status", "--node"}, {"restore", "-", "--node"}} {
		for _, tt := range []struct {
			name, url string
			flags     []string
			want      string
		}{
			{"no secret", secured.URL, nil, "The cluster is secured: add --secret-file"},
			{"a needless secret", plain.URL, []string{"--secret-file", secret}, "The node does not use TLS: leave out --secret-file"},
		} {
			_, addr, _ := strings.Cut(tt.url, "://")
			args := slices.Concat(command, []string{addr}, tt.flags)
			if code, got := run(args...); code == cli.ExitOK || !strings.Contains(got, tt.want) {
				t.Errorf("%s with %s: exit code %d, %s", command[0], tt.name, code, got)
			}
		}
	}
}
