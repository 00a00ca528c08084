package script_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/script"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var (
	keys         = [][]byte{[]byte("k")}
	args         = [][]byte{[]byte("010"), []byte("1.5"), []byte("a\xff")}
	errForbidden = errors.New("forbidden")
)

// call is a Redis without keys.
func call(args [][]byte) (resp.Value, error) {
	switch string(args[0]) {
	case "ECHO":
		return resp.Bulk(args[len(args)-1]), nil
	case "PING":
		return resp.Simple("PONG"), nil
	case "GET":
		return resp.Null(), nil
	case "FORBIDDEN":
		return resp.Value{}, errForbidden
	}
	return resp.Error("ERR unknown command"), nil
}

func eval(ctx context.Context, source string) (resp.Value, error) {
	s, err := script.Compile([]byte(source))
	if err != nil {
		return resp.Errorf("ERR %v", err), nil
	}
	return s.Run(ctx, keys, args, call)
}

func samples(t testing.TB) []string {
	return strings.Split(strings.TrimSpace(readFile(t, "testdata/scripts.lua")), "\n")[1:]
}

// TestAgainstRedis compares whole replies, but of an error only its code.
func TestAgainstRedis(t *testing.T) {
	tier.Long(t)
	ask := askBoth(t)
	for _, source := range samples(t) {
		got, want := ask(source)
		if sameCode := want[0] == '-' && strings.Fields(got)[0] == strings.Fields(want)[0]; !sameCode && got != want {
			t.Errorf("%s\n got %q\nwant %q", source, got, want)
		}
	}
}

// askBoth returns a function that returns the encoded replies of this package and of a redis-server to a script.
func askBoth(t *testing.T) func(source string) (got, want string) {
	conn := startRedis(t)
	in := bufio.NewReader(conn)
	return func(source string) (string, string) {
		command := []resp.Value{resp.BulkString("EVAL"), resp.BulkString(source), resp.BulkString("1"), resp.Bulk(keys[0])}
		for _, a := range args {
			command = append(command, resp.Bulk(a))
		}
		conn.Write(append(resp.Array(command...).Append(nil, resp.RESP2), "SCRIPT FLUSH\r\nECHO end-of-reply\r\n"...))
		const end = "+OK\r\n$12\r\nend-of-reply\r\n"
		var want []byte
		for !bytes.HasSuffix(want, []byte(end)) {
			line, err := in.ReadBytes('\n')
			if err != nil {
				t.Fatalf("%v after:\n%s", err, source)
			}
			want = append(want, line...)
		}
		want = want[:len(want)-len(end)]
		reply, err := eval(t.Context(), source)
		if err != nil {
			return err.Error(), string(want)
		}
		return string(reply.Append(nil, resp.RESP2)), string(want)
	}
}

func startRedis(t *testing.T) net.Conn {
	if _, err := exec.LookPath("redis-server"); err != nil && os.Getenv("CI") == "" {
		t.Skip("needs redis-server")
	}
	socket := filepath.Join(t.TempDir(), "socket")
	cmd := exec.CommandContext(t.Context(), "redis-server", "--port", "0", "--unixsocket", socket, "--save", "")
	cmd.Env = append(os.Environ(), "LC_ALL=C") // Redis orders strings by its locale
	log, _ := cmd.StdoutPipe()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { cmd.Wait() })
	for lines := bufio.NewScanner(log); lines.Scan() && !strings.Contains(lines.Text(), "eady to accept connections"); {
	}
	go io.Copy(io.Discard, log) // scripts write to it
	conn, err := net.Dial("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestErrorsNameTheLine(t *testing.T) {
	for source, want := range map[string]string{
		"local a = 1\nerror('boom')":     "ERR user_script:2: boom script: ",
		"local t\n\nt[1] = 2":            "ERR user_script:3: attempt to index local 't' (a nil value) script: ",
		"\nredis.call('NOSUCH')\nreturn": ", on @user_script:2.",
		"return +":                       "ERR Error compiling script (new function): user_script line:1",
	} {
		if reply, err := eval(t.Context(), source); err != nil || !reply.IsError() || !strings.Contains(string(reply.Bytes), want) {
			t.Errorf("%q: %v, %v; want an error with %q", source, reply, err, want)
		}
	}
}

// TestBounds runs each script under pcall, which must not catch the refusal.
func TestBounds(t *testing.T) {
	const big = `local s = ("x"):rep(2^20) `
	for name, source := range map[string]string{
		"loop":              `while true do end`,
		"loop that catches": `while true do pcall(function() while true do end end) end`,
		"handler":           `xpcall(error, function() while true do end end)`,
		"order of a sort":   `for i = 1, 9 do table.sort({1, 2}, function() for j = 1, 2e5 do end end) end`,
		"doubling":          `local s = "x" while true do s = s .. s end`,
		"rep":               `return ("x"):rep(1e300)`,
		"upper":             big + `local t = {} for i = 1, 99 do t[i] = s:upper() end`,
		"concat":            big + `local t = {} for i = 1, 99 do t[i] = s end return table.concat(t)`,
		"format":            big + `local t = {} for i = 1, 99 do t[i] = s end return ("%s"):rep(99):format(unpack(t))`,
		"errors":            big + `local t = {} for i = 1, 99 do t[i] = select(2, pcall(error, s)) end`,
		"replies":           big + `local t = {} for i = 1, 99 do t[i] = redis.call("ECHO", s) end`,
		"arguments":         big + `local t = {} for i = 1, 99 do t[i] = s end redis.call("PING", unpack(t))`,
		"tables":            `local t while true do t = {next = t} end`,
		"long tables":       `local t, all = {("x"):rep(7000):byte(1, -1)}, {} for i = 1, 1e6 do all[i] = {unpack(t)} end`,
		"closures":          `local f while true do local g = f f = function() return g end end`,
		"insert far below":  `table.insert({}, -1e9, 1)`,
		"recursion":         `local function f() return 1 + f() end f()`,
		"wide recursion":    `local function f(...) f(1, ...) end f()`,
		"nested pcall":      `local function f() pcall(f) end f()`,
		"pattern":           `return ("a"):find("%a")`,
		"gsub":              `return ("a"):gsub("a", "b")`,
		"cjson":             `return cjson.encode(1)`,
		"loadstring":        `return loadstring("return 1")()`,
		"os":                `return os.getenv("HOME")`,
	} {
		t.Run(name, func(t *testing.T) { wantRefusal(t, "pcall(function() "+source+" end) return 1") })
	}
	t.Run("reply in itself", func(t *testing.T) { wantRefusal(t, `local t = {} t[1] = t return t`) })
	t.Run("reply that doubles", func(t *testing.T) { wantRefusal(t, `local t = {} for i = 1, 60 do t = {t, t} end return t`) })
}

func wantRefusal(t *testing.T, source string) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	reply, err := eval(t.Context(), source)
	runtime.ReadMemStats(&after)
	if !errors.Is(err, script.ErrRefused) {
		t.Errorf("got %.200v, %v; want a refusal", reply, err)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 2*script.MaxMemory { // with the garbage
		t.Errorf("allocated %d MiB", allocated>>20)
	}
}

func TestWithinBounds(t *testing.T) {
	reply, err := eval(t.Context(), `local t = {} for i = 1, 100000 do t[i] = i end return #t + #("x"):rep(8 * 2^20)`)
	if err != nil || reply.Int != 100000+8<<20 {
		t.Errorf("got %v, %v", reply, err)
	}
}

func TestNoWayOut(t *testing.T) {
	for _, name := range strings.Fields("io debug package require dofile loadfile module print channel _printregs") {
		if reply, err := eval(t.Context(), "return type("+name+")"); err != nil || !strings.Contains(string(reply.Bytes), "nonexistent global") {
			t.Errorf("%s: %v, %v", name, reply, err)
		}
	}
}

func TestErrorsOfTheCallerEndTheScript(t *testing.T) {
	if _, err := eval(t.Context(), `pcall(redis.pcall, "FORBIDDEN") return 1`); !errors.Is(err, errForbidden) {
		t.Errorf("a refused command: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := eval(ctx, `return 1`); !errors.Is(err, context.Canceled) {
		t.Errorf("an ended context: %v", err)
	}
}

// TestTimeEndsWhileCallsReturn: assignments are no instructions, and these would take seconds.
func TestTimeEndsWhileCallsReturn(t *testing.T) {
	s, err := script.Compile([]byte("local function f(n) if n > 0 then f(n - 1) else redis.call('PING') end " +
		strings.Repeat("n=n ", 16000) + "end f(10000)"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	_, err = s.Run(ctx, nil, nil, func(args [][]byte) (resp.Value, error) {
		cancel()
		return call(args)
	})
	if !errors.Is(err, context.Canceled) {
		t.Errorf("got error %v", err)
	}
}

func TestLimitsOfTheSource(t *testing.T) {
	for name, source := range map[string]string{
		"bytes":  strings.Repeat(" ", script.MaxSource+1),
		"depth":  "return " + strings.Repeat("- ", 30000) + "1",
		"locals": strings.Repeat("local function f() end do ", 501) + strings.Repeat("end ", 501),
	} {
		if _, err := script.Compile([]byte(source)); err == nil {
			t.Errorf("%s: compiled", name)
		}
	}
}

// TestUpvaluesAreBounded: a local becomes an upvalue of each function between its declaration and its use.
func TestUpvaluesAreBounded(t *testing.T) {
	var names []string
	var source strings.Builder
	for i := range 1200 {
		names = append(names, fmt.Sprint("v", i))
	}
	for params := range slices.Chunk(names, 200) {
		fmt.Fprintf(&source, "return function(%s) ", strings.Join(params, ","))
	}
	source.WriteString(strings.Repeat("return function() ", 480) + "return " + strings.Join(names, ",") + strings.Repeat(" end", 486))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := script.Compile([]byte(source.String()))
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > script.MaxMemory || !strings.Contains(fmt.Sprint(err), "upvalues") {
		t.Errorf("error %v, after allocating %d MiB", err, allocated>>20)
	}
}

// TestRunsShareNothingConcurrently tries to write to every table that a script can reach from its globals.
func TestRunsShareNothingConcurrently(t *testing.T) {
	s, err := script.Compile([]byte(`
		local seen, count = {}, 0
		local function visit(t)
			if type(t) ~= "table" or seen[t] then return end
			seen[t], count = true, count + 1
			assert(not pcall(rawset, t, "x", 1) and not pcall(setmetatable, t, nil) and not pcall(table.insert, t, 1))
			visit(getmetatable(t))
			for _, v in pairs(t) do visit(v) end
		end
		visit(_G) visit(getmetatable(""))
		KEYS[1] = KEYS[1] .. count
		return KEYS[1]`))
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			if reply, err := s.Run(t.Context(), keys, args, call); err != nil || string(reply.Bytes) != "k9" {
				t.Errorf("got %v, %v; want 9 tables", reply, err)
			}
		})
	}
	wg.Wait()
}

// FuzzScript checks that no source makes the compiler, the interpreter or a step panic.
func FuzzScript(f *testing.F) {
	for _, source := range samples(f) {
		f.Add(source)
	}
	f.Fuzz(func(t *testing.T, source string) {
		reply, err := eval(t.Context(), source)
		if err != nil && !errors.Is(err, script.ErrRefused) && !errors.Is(err, errForbidden) {
			t.Fatal(err)
		}
		if text := fmt.Sprint(reply, err); strings.Contains(text, "runtime error") && !strings.Contains(source, "runtime error") {
			t.Fatal(text)
		}
	})
}
