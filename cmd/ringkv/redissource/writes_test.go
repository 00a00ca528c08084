package redissource

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
)

func TestWhatTheCountOfChangesShows(t *testing.T) {
	const wrote, unknown = "warning: clients wrote", "warning: cannot tell"
	info := func(text string) map[string]string {
		names := []string{"rdb_changes_since_last_save", "rdb_last_save_time", "rdb_saves", "rdb_bgsave_in_progress"}
		fields := make(map[string]string)
		for i, value := range strings.Fields(text) {
			fields[names[i]] = value
		}
		return fields
	}
	for _, c := range []struct{ name, before, after, want string }{
		{"nothing", "5 100 1 0", "5 100 1 0", ""},
		{"a write", "5 100 1 0", "6 100 1 0", wrote},
		{"a save, perhaps after writes", "0 100 1 0", "0 101 2 0", unknown},
		{"the same within a second", "0 100 1 0", "0 100 2 0", unknown},
		{"a save, and as many writes as before", "5 100 1 0", "5 101 2 0", wrote},
		{"a save that has not ended", "5 100 1 0", "5 100 2 1", unknown},
		{"the end of an earlier save", "5 100 1 1", "2 101 1 0", unknown},
		{"no counts", "", "", unknown},
	} {
		s := &Server{info: info(c.before)}
		s.noteWrites(info(c.after))
		if got := strings.Join(s.Notes(), ""); !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") || s.Written() != (c.want == wrote) {
			t.Errorf("%s: notes %q, written %v; want %q", c.name, got, s.Written(), c.want)
		}
	}
}

// relay returns the URL of a relay to the server for one connection. It sends commands of its own after the first GET has its reply.
func (r *realRedis) relay(commands ...[]any) string {
	ln, err := new(net.ListenConfig).Listen(r.t.Context(), "tcp", "127.0.0.1:0")
	must(r.t, err)
	server, err := new(net.Dialer).DialContext(r.t.Context(), "tcp", r.addr)
	must(r.t, err)
	var relaying sync.WaitGroup
	r.t.Cleanup(func() {
		_ = ln.Close()
		relaying.Wait()
	})
	relaying.Go(func() {
		defer server.Close()
		client, err := ln.Accept()
		if err != nil {
			return
		}
		defer client.Close()
		relaying.Go(func() { _, _ = io.Copy(client, server) })
		for buffer, hasValue := make([]byte, 4096), false; ; {
			n, err := client.Read(buffer)
			if err != nil {
				return
			}
			for ; hasValue && len(commands) > 0; commands = commands[1:] {
				if err := r.conn.Do(r.t.Context(), commands[0]...).Err(); err != nil {
					r.t.Error(err)
				}
			}
			hasValue = bytes.Contains(buffer[:n], []byte("\r\nGET\r\n"))
			_, _ = server.Write(buffer[:n])
		}
	})
	return "redis://" + ln.Addr().String()
}

func TestWritesNeedAllowPartial(t *testing.T) {
	r := startRedis(t)
	f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
	r.do("SET", "k", "old")
	r.do("SAVE")
	write := []any{"SET", "k", "new"}
	expect(f, "import --dry-run "+r.relay(write, []any{"SAVE"}), 0, "cannot tell whether clients wrote")
	expect(f, "import --dry-run "+r.relay(write), 2, "clients are writing to it")
	expect(f, "import "+r.relay(write), 2, "nothing was written", "--allow-partial")
	expectEmpty(f)
	expect(f, "import --allow-partial "+r.relay(write), 0, "warning: clients wrote", "imported 1 keys")
}

// TestValueKeepsItsOwnTTL replaces each key after its value was read.
func TestValueKeepsItsOwnTTL(t *testing.T) {
	r := startRedis(t)
	r.do("SET", "lasting", "old", "EX", 3600)
	r.do("SET", "shorter", "old", "EX", 7200)
	r.do("SET", "longer", "old", "EX", 3600)
	r.do("MSET", "expiring", "old", "restless", "old")
	hours := map[any]int{"lasting": 0, "shorter": 1, "longer": 2, "expiring": 1}
	s, err := New(r.url, "")
	must(t, err)
	defer s.Close()
	must(t, s.Connect(t.Context(), func() {}))
	restless := 0
	s.conn.AddHook(afterPipeline(func(cmd *redis.Cmd) {
		switch key := cmd.Args()[1]; {
		case cmd.Name() != "get":
		case key == "restless":
			restless++
			r.do("EXPIRE", key, 3600*restless)
		case cmd.Val() == "old":
			must(t, r.conn.Set(t.Context(), key.(string), "new", time.Duration(hours[key])*time.Hour).Err())
		}
	}))
	got := make(map[string]string)
	must(t, s.Read(t.Context(), "", func(k *Key) error {
		if got[k.Name] = k.Refusal; k.Refusal == "" {
			got[k.Name] = fmt.Sprintf("%s %v", k.Record.Value, max(time.Until(k.Record.Deadline), 0).Round(time.Hour).Hours())
		}
		return nil
	}))
	if want := "map[expiring:new 1 lasting:new 0 longer:new 2 restless:its TTL kept changing while it was read shorter:new 1]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
