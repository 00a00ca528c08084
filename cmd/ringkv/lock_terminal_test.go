//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/creack/pty"

	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const (
	ctrlC = "\x03"
	ctrlZ = "\x1a"
)

// terminalScripts are the scripts of the sessions. What they print differs from what is typed, which the terminal echoes.
var terminalScripts = map[string]string{
	"ask":    `echo asking; while read line; do echo "got $line"; test "$line" = end && exit 9; done`,
	"idle":   `sleep 120 & echo idling; trap "exit 3" INT; wait`,
	"hidden": `stty -echo; echo hiding; read line`,
	"caller": `ringkv lock m -- sh ask; read line; echo "caller got $line"`,
	"source": `read line; echo "$line"; read turn <fifo; read line; echo "$line"`,
	"pager":  `read line; echo "first $line"; read key </dev/tty; echo "key $key"; echo >fifo; read line; echo "second $line"`,
	"victim": `read line; trap 'echo ended; exit' TERM; kill -9 "$(cat pid)"; while :; do sleep 1; done 2>&-`,
	"orphan": `sh -c 'echo $$ >pid; exec ringkv lock m -- sh victim' | cat; read line; echo "caller got $line"`,
}

// TestLockOnTerminal types into a pseudo-terminal. A session alternates what is typed and what must appear after it.
func TestLockOnTerminal(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	const (
		status = "echo status=$?\n"
		ask    = "ringkv lock m -- sh ask"
	)
	for name, session := range map[string][]string{
		"reads":                   {ask + "\n", "asking", "a\n", "got a", "end\n", "prompt>", status, "status=9"},
		"Ctrl-C":                  {ask + "\n", "asking", "a\n", "got a", ctrlC, "prompt>", status, "status=130", "ringkv lock m\n", "nobody holds"},
		"Ctrl-C in a pipeline":    {"ringkv lock m -- sh idle | cat\n", "idling", ctrlC, "prompt>", "ringkv lock m\n", "nobody holds"},
		"Ctrl-Z and fg":           {ask + "\n", "asking", "a\n", "got a", ctrlZ, "Stopped", "fg\n", "sh ask", "b\n", "got b", "end\n", "prompt>", status, "status=9"},
		"Ctrl-Z in a pipeline":    {"ringkv lock m -- sh idle | cat\n", "idling", ctrlZ, "Stopped", "kill %1\n", "Terminated", "ringkv lock m -- echo fr''ee\n", "free"},
		"Ctrl-Z for too long":     {"ringkv lock m --ttl 2s -- sh -c 'trap \"echo end\"\"ed; exit\" TERM; . ./ask'\n", "asking", "a\n", "got a", ctrlZ, "ended", "fg\n", "was lost", status, "status=7"},
		"background":              {"ringkv lock m -- echo do''ne & wait $!; " + status, "done", "", "status=0"},
		"reads in the background": {ask + " &\n", "Stopped", "fg\n", "sh ask", "end\n", "got end", "", "prompt>", status, "status=9"},
		"given back to a script":  {"sh caller\n", "asking", "end\n", "got end", "b\n", "caller got b"},
		"given back after a kill": {"sh orphan\n", "", "a\n", "ended", "b\n", "caller got b"},
		"shared with a pager":     {"mkfifo fifo; ringkv lock m -- sh source | sh pager\n", "", "a\n", "first a", "k\n", "key k", "b\n", "second b"},
		"two locks":               {"ringkv lock n -- " + ask + " | cat\n", "asking", "a\n", "got a", ctrlZ, "Stopped", "fg\n", "sh ask", "end\n", "got end"},
		"without a shell":         {"exec " + ask + "\n", "asking", "a\n", "got a", ctrlZ, "^Z", "b\n", "got b", "end\n", "got end"},
		"modes after Ctrl-C":      {"ringkv lock m -- sh hidden\n", "hiding", ctrlC, "prompt>", ": visible\n", ": visible"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startShell(t)
			s.expect("prompt>")
			for i := 0; i < len(session); i += 2 {
				if _, err := s.tty.WriteString(session[i]); err != nil {
					t.Fatal(err)
				}
				s.expect(session[i+1])
			}
		})
	}
}

// shell is an interactive shell on a pseudo-terminal.
type shell struct {
	t   *testing.T
	tty *os.File

	mu     sync.Mutex // guards screen
	screen []byte
	seen   int // how much of screen expect has passed
}

func startShell(t *testing.T) *shell {
	t.Helper()
	cmd := exec.Command("bash", "--norc", "--noprofile", "--noediting", "-ib")
	if cmd.Err != nil {
		t.Skip(cmd.Err)
	}
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "PS1=prompt>", "HISTFILE=", "LC_ALL=C", "RINGKV_NODES="+cluster.Addrs()[0])
	for name, text := range terminalScripts {
		if err := os.WriteFile(filepath.Join(cmd.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	tty, err := pty.Start(cmd)
	if err != nil {
		t.Fatal(err)
	}
	s, read := &shell{t: t, tty: tty}, make(chan struct{})
	go func() { defer close(read); _, _ = tty.WriteTo(s) }()
	t.Cleanup(func() {
		_, _ = cmd.Process.Kill(), cmd.Wait() // the system hangs up on its jobs
		defer tty.Close()
		if !t.Failed() { // otherwise a process may keep the terminal open for ever
			<-read
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		t.Logf("the screen:\n%s", s.screen)
	})
	return s
}

func (s *shell) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.screen = append(s.screen, p...)
	return len(p), nil
}

// expect waits until text appears after what was expected before.
func (s *shell) expect(text string) {
	s.t.Helper()
	poll(s.t, text, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		i := strings.Index(string(s.screen[s.seen:]), text)
		if i >= 0 {
			s.seen += i + len(text)
		}
		return i >= 0
	})
}
