//go:build unix

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// serveWith runs serve until it ends by itself, and returns its exit code and its output.
func serveWith(start serve.StartFunc, env []string, args ...string) (int, string) {
	var said strings.Builder
	a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: &said, Stderr: &said, Env: env}, start: start}
	code := a.main(append([]string{"serve"}, args...))
	return code, said.String()
}

func failsWith(err error) serve.StartFunc {
	return func(context.Context, serve.Config, *slog.Logger) (serve.Node, error) { return nil, err }
}

func TestEveryLineOfServeIsJSON(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "ringkv.yaml")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	start := func(context.Context, serve.Config, *slog.Logger) (serve.Node, error) {
		log.Print("a library speaks")
		return nil, errors.Join(errors.New("port in use"), errors.New("second line"))
	}
	const flag, variable = "--log-format=json", "RINGKV_LOG_FORMAT=json"
	for name, c := range map[string]struct {
		env, args []string
		code      int
		want      string
	}{
		"failed start":          {nil, []string{flag}, cli.ExitError, `"err":"serve: port in use\nsecond line","exit_code":1`},
		"line of a library":     {nil, []string{flag}, cli.ExitError, "a library speaks"},
		"unknown variable":      {[]string{"RINGKV_DATADIR=x"}, []string{flag}, cli.ExitError, `"variable":"RINGKV_DATADIR","did_you_mean":"RINGKV_DATA_DIR"`},
		"format from a file":    {[]string{"RINGKV_DATADIR=x"}, []string{"--config", file("log-format: json")}, cli.ExitError, "RINGKV_DATADIR"},
		"invalid setting":       {[]string{variable}, []string{"--log-level=loud"}, cli.ExitUsage, "want debug"},
		"invalid variable":      {[]string{"RINGKV_EXPECT=x", variable}, nil, cli.ExitUsage, "RINGKV_EXPECT"},
		"unknown key":           {nil, []string{"--config", file("a: 1\nlog-format: json")}, cli.ExitUsage, "unknown key"},
		"missing file":          {[]string{variable}, []string{"--config", "missing.yaml"}, cli.ExitUsage, "missing.yaml"},
		"unknown flag":          {nil, []string{"--nmae", "n1", "--log-format", "JSON"}, cli.ExitUsage, "--nmae"},
		"invalid flag and file": {nil, []string{"--weight=x", "--config", file("log-format: json")}, cli.ExitUsage, "--weight"},
		"argument":              {[]string{variable}, []string{"extra"}, cli.ExitUsage, "extra"},
	} {
		code, said := serveWith(start, c.env, c.args...)
		if code != c.code || !strings.Contains(said, c.want) {
			t.Errorf("%s: exit code %d, want %d and %s:\n%s", name, code, c.code, c.want, said)
		}
		for line := range strings.Lines(said) {
			var fields struct{ Time, Level, Msg string }
			if err := json.Unmarshal([]byte(line), &fields); err != nil || fields.Time == "" || fields.Level == "" || fields.Msg == "" {
				t.Errorf("%s: %v: %s", name, err, line)
			}
		}
	}
	_, said := serveWith(failsWith(errors.New("port in use")), []string{variable, "RINGKV_DATADIR=x"}, "--log-format=text")
	if !strings.HasPrefix(said, "ringkv: warning: unknown variable RINGKV_DATADIR; did you mean RINGKV_DATA_DIR?\n") ||
		!strings.HasSuffix(said, "\nringkv: serve: port in use\n") || strings.Count(said, "unknown variable") != 1 {
		t.Errorf("as text:\n%s", said)
	}
}

func TestPermissionErrorNamesTheUser(t *testing.T) {
	user := fmt.Sprintf("user id %d: ", os.Geteuid())
	file := fmt.Errorf("write node identity: %w", &fs.PathError{Op: "open", Path: "/data/node.json.tmp", Err: syscall.EACCES})
	if code, said := serveWith(failsWith(file), nil); code != cli.ExitError || !strings.Contains(said, user) || !strings.Contains(said, "/data/") {
		t.Errorf("exit code %d: %s", code, said)
	}
	if _, said := serveWith(failsWith(&net.OpError{Op: "listen", Err: syscall.EACCES}), nil); strings.Contains(said, "chown") {
		t.Errorf("for a port: %s", said)
	}
}
