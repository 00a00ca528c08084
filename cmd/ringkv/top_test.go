//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/creack/pty"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// hotNode returns the address of a node that has these hot spots.
func hotNode(t *testing.T, hot api.Hot) string {
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != api.PathHot {
			return false
		}
		w.Header().Set("Content-Type", "application/json")
		return json.NewEncoder(w).Encode(hot) == nil
	})
	return cluster.Addrs()[0]
}

func TestTopPrintsOnceWithoutATerminal(t *testing.T) {
	t.Parallel()
	busy := hotNode(t, api.Hot{
		Clients: []api.ClientLoad{
			{Name: "crawler", Share: 0.9, RequestsPerSecond: 40, KeysPerSecond: 40_000, BytesPerSecond: 900},
			{Name: "10.0.0.7", Share: 0.1, RequestsPerSecond: 0.5, KeysPerSecond: 0.5, BytesPerSecond: 12},
		},
		Keys: []api.ContendedKey{
			{Key: "stock", RequestsPerSecond: 30, ConflictsPerMinute: 212, WaitP99Ms: 48}, {KeyB64: "/wk=", RequestsPerSecond: 500},
		},
		SilentNodes: []string{"n3"},
	})
	for _, c := range []struct{ node, flags, want string }{
		{busy, "", `SHARE  REQUESTS/S  KEYS/S  DATA/S     CLIENT
90%    40          40000   900 bytes  crawler
10%    0.5         0.5     12 bytes   10.0.0.7

REQUESTS/S  BUSY KEY
500         "\xff\t"
30          stock

WAITS/MIN  WAIT P99  CONTENDED KEY
212        48 ms     stock

Not included, because they do not answer: n3
`},
		{busy, "--json --limit 1", `{"clients":[{"name":"crawler","share":0.9,"requests_per_second":40,"keys_per_second":40000,` +
			`"bytes_per_second":900}],"keys":[{"key_b64":"/wk=","requests_per_second":500,"conflicts_per_minute":0,"wait_p99_ms":0}],` +
			`"contended_keys":[{"key":"stock","requests_per_second":30,"conflicts_per_minute":212,"wait_p99_ms":48}],"silent_nodes":["n3"]}` + "\n"},
		{hotNode(t, api.Hot{Clients: []api.ClientLoad{{Name: "reports", Share: 1, WorkPerSecond: 1480, MaxWork: 1500, WaitMs: 812.4}}}), "",
			`SHARE  REQUESTS/S  KEYS/S  DATA/S   WORK/S  LIMIT  WAIT    CLIENT
100%   0.0         0.0     0 bytes  1480    1500   812 ms  reports

No key that you may read is busy.

No key that you may read is contended.
`},
		{hotNode(t, api.Hot{}), "", `No client has sent requests in the last 10 s.

No key that you may read is busy.

No key that you may read is contended.
`},
	} {
		got, err := exec.CommandContext(t.Context(), "ringkv", strings.Fields("top --node "+c.node+" "+c.flags)...).CombinedOutput()
		if err != nil || string(got) != c.want {
			t.Errorf("top %s: %v:\n%s\nwant:\n%s", c.flags, err, got, c.want)
		}
	}
}

// Each screen fits the terminal, and has no control characters from names.
func TestTopRefreshesATerminal(t *testing.T) {
	t.Parallel()
	const (
		name        = "a\x1b]0;title\x07\n\u009b2J\u202e"
		clearScreen = "\x1b[H\x1b[2J"
	)
	hot := api.Hot{SilentNodes: []string{name}}
	for i := range 20 {
		hot.Clients = append(hot.Clients, api.ClientLoad{Name: fmt.Sprint(name, i)})
		hot.Keys = append(hot.Keys, api.ContendedKey{Key: name + strings.Repeat("k", 50*i), RequestsPerSecond: 1, ConflictsPerMinute: 1})
	}
	cmd := exec.CommandContext(t.Context(), "ringkv", "top", "--node", hotNode(t, hot))
	tty, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: 80})
	if err != nil {
		t.Fatal(err)
	}
	defer tty.Close()
	var shown []byte
	for part := make([]byte, 4096); bytes.Count(shown, []byte(clearScreen)) < 2; {
		n, err := tty.Read(part)
		if err != nil {
			t.Fatalf("after %q: %v", shown, err)
		}
		shown = append(shown, part[:n]...)
	}
	if _, err := tty.WriteString(ctrlC); err != nil {
		t.Fatal(err)
	}
	go func() { _, _ = io.Copy(io.Discard, tty) }()
	if err := cmd.Wait(); err != nil {
		t.Errorf("after Ctrl-C: %v", err)
	}
	screen := strings.Split(string(shown), clearScreen)[1]
	lines := strings.Split(screen, "\r\n")
	if len(lines) > 24 || !strings.HasSuffix(lines[1], `"a\x1b]0;title\a\n\u009b2J\u202e0"`) {
		t.Errorf("the screen has %d lines:\n%s", len(lines), screen)
	}
	for _, line := range lines {
		if utf8.RuneCountInString(line) > 80 || strings.ContainsFunc(line, func(r rune) bool { return !unicode.IsPrint(r) }) {
			t.Errorf("line %q", line)
		}
	}
}
