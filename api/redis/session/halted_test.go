package session_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/redis/keyspace"
)

const behindFailure = "-ABORTED an earlier command failed"

func TestRestIsRefusedInBulk(t *testing.T) {
	c := newConnection(t, new(slowStore))
	c.Halt(keyspace.Abort("the reason"))
	c.execute(slices.Concat(repeated(300, "SET k# 1"), repeated(200, "GET k#"))...)
	if want := append([]string{"-ABORTED the reason"}, slices.Repeat([]string{behindFailure}, 499)...); !slices.Equal(c.replies, want) {
		t.Errorf("the replies are %q", slices.Compact(c.replies))
	}
	if c.steps != 2 || c.client.reports != 3 || !maps.Equal(c.client.finished, map[string]int{"set": 300, "get": 200}) {
		t.Errorf("%d steps have made %d reports, which count %v", c.steps, c.client.reports, c.client.finished)
	}
}

func TestHaltedSessionKeepsItsState(t *testing.T) {
	c := newConnection(t, new(slowStore))
	pipeline := func(lines ...string) {
		t.Helper()
		var commands, want []string
		for _, line := range lines {
			command, reply, _ := strings.Cut(line, " → ")
			commands = append(commands, command)
			want = append(want, reply)
		}
		c.replies = nil
		c.execute(commands...)
		if !slices.Equal(c.replies, want) {
			t.Errorf("%q: got %q", lines, c.replies)
		}
	}
	const reason = "-ABORTED the reason"
	c.Halt(keyspace.Abort("the reason"))
	pipeline("GET a → "+reason, "GET a → "+behindFailure, "PING → +PONG", "GET → -ERR wrong number of arguments for 'get' command",
		"MULTI → +OK", "SET a 1 → "+behindFailure, "EXEC → "+reason, "EXEC → "+reason, "WATCH a → "+behindFailure)
	c.Resume()
	pipeline("MULTI → +OK", "SET a 1 → +QUEUED", "EXEC → "+reason)
	c.Resume()

	pipeline("MULTI → +OK", "SET a 1 → +QUEUED")
	c.Halt(keyspace.Abort("the reason"))
	pipeline("SET b 1 → "+reason, "SET c 1 → "+behindFailure)
	c.Resume()
	pipeline("EXEC → " + reason)
}
