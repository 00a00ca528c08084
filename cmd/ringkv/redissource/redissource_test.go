package redissource

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
)

func TestBadKeysNeedSkipBad(t *testing.T) {
	r := startRedis(t, "--databases", "17")
	f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
	expect(f, "import "+r.url, 2, "it has no keys")
	mib, longest := strings.Repeat("v", 1<<20), strings.Repeat("k", 1024)
	r.do("MSET", "good", 1, longest, mib, "", 1, "large", mib+"v", "ringkv-redis-db/1/good", 2)
	r.do("SET", "eternal", 1, "PX", int64(1)<<60)
	r.do("HSET", "wide", "field", mib)
	r.do("XADD", "events", "*", "a", 1)
	for i := range 30 {
		r.do("RPUSH", fmt.Sprint("queue", i), 1)
	}
	r.do("SELECT", 1)
	r.do("MSET", "good", "one", longest, 1)
	r.do("SELECT", 16)
	r.do("SET", "high", 1)
	expect(f, "import "+r.url, 2, "nothing was written: 38 of 41 keys", `database 0, key "events": ringkv has no type "stream"`,
		`30 in all: ringkv has no type "list"`, "2 in all: the value is larger", "1 in all: the key is empty", "1 in all: the key is longer",
		"1 in all: the key begins", "1 in all: the TTL", `database 16, key "high"`)
	expect(f, "import --skip-bad --dry-run "+r.url, 0, "would import 3 keys, 38 bad keys skipped")
	expect(f, "import --key-column k "+r.url, 2, "only to files")
	expectEmpty(f)
	expect(f, "import --skip-bad "+r.url+"/1", 0, "imported 1 keys", "the 38 keys of database 0")
	expect(f, "import --skip-bad --if-absent "+r.url, 0, "imported 2 keys, 1 existed")
	expect(f, "import --skip-bad --prefix old/ --json "+r.url+"/1", 0, `"Redis"`)
	expect(f, "get ringkv-redis-db/1/old/good", 0, "one")
}

func TestCredentialsAndClusters(t *testing.T) {
	r := startRedis(t)
	f := fleet.New(t, 1) // a dry run needs no node
	r.do("HSET", "shop:1", "a", 1)
	r.do("SET", "other", 1)
	r.do("ACL", "SETUSER", "mover", "on", ">sesame", "~shop:*", "+@read", "+info", "+select", "-memory")
	r.do("CONFIG", "SET", "requirepass", "se/same")
	out := expect(f, "import --dry-run "+r.url, 1, "REDISCLI_AUTH") +
		expect(f, "import --dry-run redis://:sesame@"+r.addr, 1, "WRONGPASS") +
		expect(f, "import --dry-run redis://:se/same@"+r.addr, 2, "special characters") +
		expect(f, "import --dry-run redis://mover:sesame@"+r.addr, 2, "1 of 2 keys", `"other": the user of Redis may not`)
	if strings.Contains(out, "same") {
		t.Errorf("a password is printed:\n%s", out)
	}
	_, bus, _ := net.SplitHostPort(freeport.Addrs(t, 1)[0])
	expect(f, "import --dry-run "+startRedis(t, "--cluster-enabled", "yes", "--cluster-port", bus).url, 2, "each primary with --allow-partial")
	t.Setenv("REDISCLI_AUTH", "se/same")
	expect(f, "import --dry-run "+r.url, 0, "would import 2 keys")
}

// TestDumpFiles follows the advice for a dump.rdb. Redis loads slowly, so that the import can meet it with a part of the keys.
func TestDumpFiles(t *testing.T) {
	dir := t.TempDir()
	r, path := startRedis(t, "--dir", dir), filepath.Join(dir, "dump.rdb")
	f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
	for i := range 500 {
		r.do("SET", i, fmt.Sprint("value", i))
	}
	r.do("SAVE")
	dump, err := os.ReadFile(path)
	must(t, err)
	expect(f, "import "+path, 2, "redis-server --bind")
	load := func(file []byte) string {
		must(t, os.WriteFile(path, file, 0o600))
		return startRedis(t, "--dir", dir, "--key-load-delay", "1000", "--loading-process-events-interval-bytes", "1024").url
	}
	for _, bad := range [][]byte{dump[:len(dump)/2], dump[:len(dump)-1], bytes.Replace(dump, []byte("value77"), []byte("value78"), 1)} {
		expect(f, "import --skip-bad "+load(bad), 1, "nothing was written", "the server's log")
	}
	expectEmpty(f)
	expect(f, "import "+load(dump), 0, "imported 500 keys")
}

// afterPipeline is a hook that sees each command of a pipeline with its reply.
type afterPipeline func(*redis.Cmd)

func (afterPipeline) DialHook(next redis.DialHook) redis.DialHook          { return next }
func (afterPipeline) ProcessHook(next redis.ProcessHook) redis.ProcessHook { return next }

func (h afterPipeline) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		err := next(ctx, cmds)
		for _, cmd := range cmds {
			if cmd, ok := cmd.(*redis.Cmd); ok {
				h(cmd)
			}
		}
		return err
	}
}

// read returns the keys with their refusals, and the notes.
func (r *realRedis) read(hook afterPipeline) (string, error) {
	s, err := New(r.url, "")
	must(r.t, err)
	defer s.Close()
	must(r.t, s.Connect(r.t.Context(), func() {}))
	s.conn.AddHook(hook)
	refusals := make(map[string]string)
	err = s.Read(r.t.Context(), "", func(k *Key) error {
		refusals[k.Name] = k.Refusal
		return nil
	})
	return fmt.Sprintf("%.18q %.22q", refusals, s.Notes()), err
}

func (r *realRedis) expectRead(want string, hook afterPipeline) {
	r.t.Helper()
	if got, err := r.read(hook); err != nil || got != want {
		r.t.Errorf("read %s, %v; want %s", got, err, want)
	}
}

func TestChangesWhileReading(t *testing.T) {
	r := startRedis(t)
	r.do("MSET", "early", 1, "late", 1, "stays", 1)
	r.do("SADD", "emptied", 1)
	r.do("SADD", "retyped", 1)
	r.expectRead(`map["retyped":"its type changed w" "stays":""] ["warning: clients wrote"]`, func(cmd *redis.Cmd) {
		switch cmd.Name() {
		case "type":
			r.do("DEL", "early", "emptied")
			r.do("SET", "retyped", 1)
		case "get":
			r.do("DEL", "late")
		}
	})
	for _, after := range []string{"type", "get", "pttl"} {
		if got, err := r.read(func(cmd *redis.Cmd) {
			if cmd.Name() == after {
				r.do("CLIENT", "KILL", "TYPE", "normal")
			}
		}); err == nil {
			t.Errorf("read %s, though the connection ended after %s", got, after)
		}
	}
}

// TestFieldTTLs supplies the replies that Redis has from 7.4 on.
func TestFieldTTLs(t *testing.T) {
	r := startRedis(t)
	ttls := map[any][]any{"plain": {int64(-1), int64(-1)}, "fading": {int64(-1), int64(900)}, "gone": {int64(-2), int64(-2)}}
	for key := range ttls {
		r.do("HSET", key, "a", 1, "b", 2)
	}
	r.expectRead(`map["fading":"fields of the hash" "plain":""] []`, func(cmd *redis.Cmd) {
		if args := cmd.Args(); cmd.Name() == "hpttl" && fmt.Sprint(args[2:]) == "[FIELDS 2 a b]" {
			cmd.SetErr(nil)
			cmd.SetVal(ttls[args[1]])
		}
	})
}

func TestHugeValuesAreNotFetched(t *testing.T) {
	r := startRedis(t)
	r.do("SETRANGE", "string", 2<<20, "v")
	r.do("HSET", "hash", "field", make([]byte, maxMemory))
	r.do("EVAL", "for i = 0, ARGV[1] do redis.call('SADD', 'set', i) end return 1", 0, maxMembers)
	r.expectRead(fmt.Sprintf(`map["hash":%.18[1]q "set":%.18[1]q "string":%.18[1]q] []`, tooLarge), func(cmd *redis.Cmd) {
		if name := cmd.Name(); name == "get" || name == "hgetall" || name == "smembers" {
			t.Errorf("sent %v", cmd.Args())
		}
	})
}
