package systemtest

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// settingsClient is a program in testdata/redissettings. It adds 7001 to a key in a pipeline, and prints "failed" if that gets the error
// that the manual names. Then it prints the key's value. The test replaces the words PORT, KEY and SETTINGS in its source.
type settingsClient struct {
	row       string   // names the client in the manual's table.
	file      string   // is the program.
	command   []string // runs the file.
	probe     []string // succeeds if the client is installed.
	resending string   // are the settings of the control. They add to the defaults only a missing timeout or retry.
}

// The programs for redis-py set retry_on_timeout, so that versions before 6 resend after a timeout as later ones do by default. In
// version 4.3 that option reaches a pipeline only through a pool, which is also where the manual's settings then belong.
var settingsClients = []settingsClient{
	{"go-redis", "go_redis.go", []string{"go", "run", tier.TrimPathFlag()}, []string{"go", "version"}, ""},
	{"redis-py", "redis_py.py", []string{"/usr/bin/python3"}, []string{"/usr/bin/python3", "-c", "import redis"}, "socket_timeout=5"},
	{"redis-py", "redis_asyncio.py", []string{"/usr/bin/python3"}, []string{"/usr/bin/python3", "-c", "import redis"}, "socket_timeout=5"},
	{"ioredis", "io_redis.js", []string{"node"}, []string{"node", "-e", "require('ioredis')"}, "socketTimeout: 5000"},
	{"redis-rb", "redis_rb.rb", []string{"ruby"}, []string{"ruby", "-e", "require 'redis'"}, ""},
	{"redis-client", "redis_client.rb", []string{"ruby"}, []string{"ruby", "-e", "require 'redis-client'"}, "reconnect_attempts: 1"},
}

// TestRedisSettingsSendOnce runs real clients with the settings that docs/redis.md prescribes, and loses the replies to a pipeline.
func TestRedisSettingsSendOnce(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f := fleet.New(t, 1)
	if f.Nodes[0].Secured {
		t.Skip("the relay must read the replies")
	}
	f.OpenRedisPorts()
	f.StartAll()
	page := readFile(t, "docs/redis.md")
	for _, c := range settingsClients {
		t.Run(c.file, func(t *testing.T) {
			row := regexp.MustCompile("(?m)^\\| " + c.row + " \\| `(.+?)` \\|").FindStringSubmatch(page)
			if row == nil {
				t.Fatalf("the manual has no settings for %s", c.row)
			}
			if err := exec.CommandContext(t.Context(), c.probe[0], c.probe[1:]...).Run(); err != nil {
				t.Skipf("%s is not installed: %v", c.row, err)
			}
			var running sync.WaitGroup
			for _, tc := range []struct {
				name, settings string
				breaks         bool
				want           string
			}{
				{"timeout", row[1], false, "failed\n7001\n"},
				{"broken", row[1], true, "failed\n7001\n"},
				{"control", c.resending, false, "14002\n"},
			} {
				port := loseFirstReply(t, f.Nodes[0].Redis, tc.breaks)
				cmd := c.prepare(t, strings.NewReplacer("PORT", port, "KEY", c.file+tc.name, "SETTINGS", tc.settings))
				running.Go(func() {
					var stderr strings.Builder
					cmd.Stderr = &stderr
					if out, err := cmd.Output(); err != nil || string(out) != tc.want {
						t.Errorf("%s, with %q: printed %q, want %q: %v\n%s", tc.name, tc.settings, out, tc.want, err, &stderr)
					}
				})
			}
			running.Wait()
		})
	}
}

// prepare completes the program, and returns the command that runs it.
func (c settingsClient) prepare(t *testing.T, words *strings.Replacer) *exec.Cmd {
	source := words.Replace(readFile(t, "internal/test/systemtest/testdata/redissettings/"+c.file))
	file := filepath.Join(t.TempDir(), c.file)
	if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Patience)
	t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, c.command[0], c.command[1:]...)
	cmd.Args = append(cmd.Args, file)
	return cmd
}

// loseFirstReply starts a relay to a node, and returns its port. The reply 7001 shows that the node has executed a pipeline for the first
// time. The relay drops it and all later replies on that connection. If breaks is set, it also closes the connection.
func loseFirstReply(t *testing.T, node string, breaks bool) string {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	var relays sync.WaitGroup
	t.Cleanup(func() {
		_ = ln.Close()
		relays.Wait()
	})
	relays.Go(func() {
		for {
			app, err := ln.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", node)
			if err != nil {
				t.Error(err)
				_ = app.Close()
				continue
			}
			relays.Go(func() {
				defer server.Close()
				_, _ = io.Copy(server, app)
			})
			relays.Go(func() {
				defer app.Close()
				copyUntil(app, server, ":7001\r\n")
				if !breaks {
					_, _ = io.Copy(io.Discard, server)
				}
			})
		}
	})
	return fmt.Sprint(ln.Addr().(*net.TCPAddr).Port)
}

// copyUntil copies until a read fails, or contains the marker.
func copyUntil(to io.Writer, from io.Reader, marker string) {
	buf := make([]byte, 4096)
	for {
		n, err := from.Read(buf)
		if err != nil || bytes.Contains(buf[:n], []byte(marker)) {
			return
		}
		_, _ = to.Write(buf[:n])
	}
}
