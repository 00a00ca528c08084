//go:build unix

package main

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// eraseRow begins every progress line.
const eraseRow = "\r\x1b[K"

// endOfOutput ends the reader of a terminal. Closing the terminal would not do: on Linux a read that races with the close can fail before
// the last bytes have arrived.
const endOfOutput = "<end of output>"

// terminalRun is a command whose standard streams for output are a pseudo-terminal.
type terminalRun struct {
	args     []string
	stdin    string
	redirect bool     // standard output is not the terminal
	progress []string // patterns of lines that must appear, and be erased again
	endless  bool     // the command is interrupted when its progress has appeared
	remains  string   // pattern of what is on the screen in the end
}

// record runs the command, and returns all that the terminal got.
func (r *terminalRun) record(t *testing.T, nodes string) string {
	t.Helper()
	screen, tty, err := pty.Open()
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	defer tty.Close()
	if err := pty.Setsize(tty, &pty.Winsize{Rows: 24, Cols: output.Width}); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithTimeout(t.Context(), time.Minute)
	defer interrupt()
	recorded := make(chan string)
	go func() {
		var all []byte
		for buf := make([]byte, 4096); ; {
			n, err := screen.Read(buf)
			all = append(all, buf[:n]...)
			if text, ended := strings.CutSuffix(string(all), endOfOutput); ended || err != nil {
				recorded <- text
				return
			}
			if r.endless && regexp.MustCompile(r.progress[0]).Match(all) {
				interrupt()
			}
		}
	}()
	a := &app{App: &cli.App{Stdin: strings.NewReader(r.stdin), Stdout: output.Guard(tty), Stderr: output.Guard(tty), Env: []string{"RINGKV_NODES=" + nodes}}}
	if r.redirect {
		a.Stdout = io.Discard
	}
	root := a.rootCommand()
	root.SetArgs(r.args)
	if err := root.ExecuteContext(ctx); err != nil && !r.endless {
		t.Errorf("%v: %v", r.args, err)
	}
	if _, err := tty.WriteString(endOfOutput); err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(<-recorded, "\r\n", "\n")
}

// check runs the command, and replays its output as a terminal would.
func (r *terminalRun) check(t *testing.T, nodes string) {
	t.Helper()
	recorded := r.record(t, nodes)
	var remains, erased string
	parts := strings.Split(recorded, eraseRow)
	for _, part := range parts[:len(parts)-1] {
		at := strings.LastIndexByte(part, '\n') + 1
		remains, erased = remains+part[:at], erased+part[at:]+"\n"
		if len([]rune(part[at:])) > output.Width {
			t.Errorf("%v: %q wraps, so that only its end is erased", r.args, part[at:])
		}
	}
	remains += parts[len(parts)-1]
	for _, line := range r.progress {
		if !regexp.MustCompile("(?m)^"+line).MatchString(erased) || regexp.MustCompile(line).MatchString(remains) {
			t.Errorf("%v: %q did not appear, or was not erased: %q", r.args, line, recorded)
		}
	}
	if !regexp.MustCompile(r.remains).MatchString(remains) || strings.Contains(recorded, `\u001b`) {
		t.Errorf("%v: the screen has %q, want %q", r.args, remains, r.remains)
	}
}

func TestProgressOnTerminal(t *testing.T) {
	t.Parallel()
	cluster := clienttest.New(1)
	defer cluster.Close()
	const name = "n1"
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool { // a replica that never moves
		switch {
		case r.URL.Path == api.PathMoves:
			return json.NewEncoder(w).Encode(api.Moves{Moves: []api.Move{{From: []string{name}}}}) == nil
		case strings.HasPrefix(r.URL.Path, api.PathNodes+"/"):
			return json.NewEncoder(w).Encode(api.Node{Name: name, State: api.NodeDraining}) == nil
		}
		return false
	})
	const keys, moving = ` \d+ keys, \d+ keys/s`, name + ` is \w+: 1 partition to move`
	for _, r := range []terminalRun{
		{
			args: []string{"import", "-", "--skip-bad"}, stdin: "key,value\na,1\nb\nab,2\n", progress: []string{"checked" + keys, "imported" + keys},
			remains: `^ringkv: line 3: .*\nimported 2 keys, 1 bad rows skipped \(CSV\)\n$`,
		},
		{args: []string{"export"}, redirect: true, progress: []string{"exported" + keys}, remains: `^$`},
		{args: []string{"export"}, remains: `^(\{.*\}\n){3}$`},
		{args: []string{"delete", "--prefix", "a"}, progress: []string{"deleted" + keys}, remains: `^deleted 2 keys\n$`},
		{args: []string{"drain", name}, endless: true, progress: []string{moving}},
		{args: []string{"remove", name}, endless: true, progress: []string{moving}},
		{args: []string{"demo", "bank", "--clients", "1", "--size", "4", "--duration", "1h"}, endless: true, progress: []string{`.* %  \d+ committed`}},
	} {
		r.check(t, cluster.Addrs()[0])
	}
}

// TestProgressOnTerminalWithRealNode has the commands that need a real node, or show their first line late.
func TestProgressOnTerminalWithRealNode(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	dir, file := filepath.Join(t.TempDir(), strings.Repeat("d", output.Width)), filepath.Join(t.TempDir(), "backup")
	var cfg serve.Config
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	cfg.Flags(fs)
	if err := fs.Parse([]string{
		"--name=n1", "--partitions=2", "--data-dir", dir, "--http", at(freePair()), "--peer", at(freePair()), "--gossip", at(freePair()),
	}); err != nil {
		t.Fatal(err)
	}
	cfg.Stderr = io.Discard
	n, err := serve.StartNode(t.Context(), cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	const bytes = ` [\d.]+ \w+, [\d.]+ \w+/s`
	for _, r := range []terminalRun{
		{args: []string{"put", "a", "1"}, remains: `^created`},
		{args: []string{"backup", file}, progress: []string{"written" + bytes}, remains: `^/.*backup: 1 keys, \d+ bytes\n$`},
		{args: []string{"backup", "verify", file}, progress: []string{"verified" + bytes}, remains: `^complete: 1 keys.*\n$`},
		{args: []string{"delete", "a"}},
		{args: []string{"restore", file}, progress: []string{"verified" + bytes, "restored" + bytes}, remains: `^restored 1 keys, \d+ bytes\n$`},
		{args: []string{"restore", file, "--into", "b"}, progress: []string{"restored" + bytes}, remains: `^restored 1 keys.*\n$`},
		{args: []string{"bench", "--clients=1", "--keys=5", "--rate=20", "--duration=1h"}, endless: true, progress: []string{`put +\d+ s  \d+ operations/s`}},
	} {
		r.check(t, cfg.HTTP)
	}
	if err := n.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	copied := regexp.QuoteMeta(dir[:output.Width]) // the rest of the line does not fit
	for _, r := range []terminalRun{
		{args: []string{"check", dir}, progress: []string{copied + "\n"}, remains: `^n1: no damage.*\n$`},
		{args: []string{"salvage", dir}, redirect: true, progress: []string{copied + "\n", "written" + bytes}, remains: `^Salvaged `},
	} {
		r.check(t, "")
	}
}
