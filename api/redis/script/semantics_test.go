package script_test

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/script"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestScriptsComputeAsInRedis: each want is the reply of redis-server 7.0.15 without keys.
func TestScriptsComputeAsInRedis(t *testing.T) {
	for _, c := range []struct{ name, source, want string }{
		{"and keeps the old value", `local ok = true; ok = redis.call('GET', 'k') and true; return ok and 'pay' or 'refuse'`, "refuse"},
		{"and in a loop", `local sum, n = 0; for _, r in ipairs({{v = '30'}, {}}) do n = r.v and tonumber(r.v); sum = sum + (n or 0) end return tostring(sum)`, "30"},
		{"or overwrites its target early", `local t, v = {a = 1}, 7; v = (t.a or t.b) and v; return tostring(v)`, "7"},
		{"last parameter, concatenation", `local function f(key) key = 'user:' .. key; return key end return f('7')`, "user:7"},
		{"last parameter, index", `local function f(prices, item) item = prices[item]; return item or 0 end return tostring(f({pear = 5}, 'pear'))`, "5"},
		{"last parameter, table", `local function f(v) v = {v}; return v[1] end return f('x')`, "x"},
		{"for with next", `local t, n = {5, 6, 7}, 0; do local a, b, c = 1, 1, 1 end for _, v in next, t do n = n + v end return tostring(n)`, "18"},
		{"body that begins with a jump", `local n = 0; for _, v in ipairs({1, 2}) do if false then n = 100 end n = n + v end return tostring(n)`, "3"},
		{"local that wraps a global", `local tonumber = function(x) return tonumber(x) or 0 end return tostring(tonumber('x'))`, "0"},
		{"closure before break", `local f; for i = 1, 3 do if i == 2 then local x = 'kept'; f = function() return x end break end end local a, b, c, d, e = 1, 2, 3, 4, 5; return f()`, "kept"},
		{"next inside pairs", `local t, n = {[10] = 1, [20] = 1, [30] = 1, [40] = 1}, 0; for k in pairs(t) do n = n + 1; if k == 40 then t[k] = nil; next(t) end end return tostring(n)`, "4"},
		{"modulo of fractions", `return tostring(5.5 % 0.1)`, "0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, err := script.Compile([]byte(c.source))
			if err != nil {
				t.Fatal(err)
			}
			got, err := s.Run(t.Context(), nil, nil, func([][]byte) (resp.Value, error) { return resp.Null(), nil })
			if err != nil || string(got.Bytes) != c.want {
				t.Errorf("got %v, %v; want %q", got, err, c.want)
			}
		})
	}
}

// TestScriptsAtReleasedLimits has scripts that are just within the limits of release 0.4.0.
func TestScriptsAtReleasedLimits(t *testing.T) {
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint("v", i))
	}
	for _, c := range []struct {
		name, source string
		want         int64
	}{
		{"locals", strings.Repeat("local a = 7 ", 200) + "a = a % 4 return a", 3},
		{"locals and a loop", strings.Repeat("local a = 1 ", 192) + "for k, v in ipairs(KEYS) do a = a + k end return a", 2},
		{"upvalues", "local " + strings.Join(names, " = 1 local ") + " = 1 return (function() return " + strings.Join(names, " + ") + " end)()", 60},
		{"functions", strings.Repeat("do local function f() end end ", 500) + "return 1", 1},
		{"operators", "local a = 1 return a" + strings.Repeat(" % 2", 990), 1},
		{"instructions", "local n = 0 for i = 1, 499000 do n = i % (60 * 60) end return n", 2200},
		{"tables", "for i = 1, 26000 do local t = {} end return 1", 1},
		{"closures", "local n = 1 for i = 1, 87000 do local f = function() return n end end return n", 1},
		{"calls", "local function f(n, p) if n > 0 then return 1 + f(n - 1, p) end return p > 0 and select(2, pcall(f, 500, p - 1)) or 0 end return f(500, 15)", 8000},
		{"tail calls", "local function f(n) if n == 0 then return 1 end return f(n - 1) end return f(100000)", 1},
		{"sort", "local t = {} for i = 1, 70000 do t[i] = i end table.sort(t, function(a, b) return a < b end) return t[9]", 9},
		{"find", "local s = ('x'):rep(2^20) for i = 1, 1000 do s:find('y', 1, true) end return 1", 1},
	} {
		if reply, err := eval(t.Context(), c.source); err != nil || reply.Int != c.want {
			t.Errorf("%s: got %v, %v; want %d", c.name, reply, err, c.want)
		}
	}
}

// TestFindWithNearMatches: strings.Index would compare hundreds of gigabytes here.
func TestFindWithNearMatches(t *testing.T) {
	reply, err := eval(t.Context(), `local s = ("ab" .. ("c"):rep(30)):rep(2^18) local t = s:sub(1, 2^21) .. "x"
		return s:find(t, 1, true) or (s:sub(1, 2^22) .. "x"):find(t, 1, true)`)
	if err != nil || reply.Int != 1<<21+1 {
		t.Errorf("got %v, %v", reply, err)
	}
}

// TestStacksAreBounded recurses through each kind of node until the script is refused.
func TestStacksAreBounded(t *testing.T) {
	tier.Long(t)
	nest := func(before, after string) string {
		return strings.Repeat(before, 30) + "f()" + strings.Repeat(after, 30)
	}
	for _, body := range []string{
		"f()", "pcall(f)", "xpcall(f, f)", "table.sort({1, 2}, f)", "m.x = 1", "return m.x", "return m .. m", "return -m", "for _ in f do end",
		"return " + nest("type(", ", 1)"), "return " + nest("{x = ", "}"), "return " + nest("(", " .. 1)"), "return " + nest("m[", "]"),
		nest("for _ in next, KEYS do local a; ", " end"), nest("for _ = 1, 2 do local a; ", " end"), "m.x, m.y = 1, f()",
	} {
		s, err := script.Compile([]byte("local m = {} local function f() " + body + " end " +
			"setmetatable(m, {__index = f, __newindex = f, __concat = f, __unm = f}) f()"))
		if err != nil {
			t.Fatal(err)
		}
		var before, after runtime.MemStats
		var running sync.WaitGroup
		runtime.GC()
		runtime.ReadMemStats(&before)
		running.Go(func() {
			defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection would shrink the stack
			_, err = s.Run(t.Context(), keys, args, call)
			runtime.ReadMemStats(&after)
		})
		running.Wait()
		if grown := int64(after.StackInuse-before.StackInuse) >> 20; !errors.Is(err, script.ErrRefused) || grown > 16 {
			t.Errorf("%.40s: %v, with a stack of %d MiB", body, err, grown)
		}
	}
}

// TestNoNameOfRedisIsNil: a script would fail at a missing name, and its earlier writes would stay. So each exists, or is refused.
func TestNoNameOfRedisIsNil(t *testing.T) {
	tier.Long(t)
	ask := askBoth(t)
	for _, table := range []string{"_G", "math", "redis", "string", "table"} {
		_, listed := ask("local names = '' for name in pairs(" + table + ") do names = names .. ' ' .. name end return names")
		for _, name := range strings.Fields(listed)[1:] {
			got, want := ask("return type(" + table + "." + name + ")")
			if got != want && !strings.HasPrefix(got, script.ErrRefused.Error()) {
				t.Errorf("%s.%s: got %q, want %q", table, name, got, want)
			}
		}
	}
}

func TestFirstLine(t *testing.T) {
	tier.Long(t)
	ask := askBoth(t)
	for _, source := range []string{
		"#!lua\nerror('x')", "#!lua flags=\r\nreturn 1", "#!lua flags=no-writes,allow-oom flags=no-cluster\nreturn 1",
		"#!lua", "#!\n", "#!python\n", "#!lua name=x\n", "#!lua flags=fast\n",
	} {
		if got, want := ask(source); got != want {
			t.Errorf("%q: got %q, want %q", source, got, want)
		}
	}
}

// TestEscapesAbove255: in Lua 5.1 they are errors in quoted strings, and plain text elsewhere.
func TestEscapesAbove255(t *testing.T) {
	const refused = "escape sequence too large"
	for source, want := range map[string]string{
		`return '\256'`:                       refused,
		"\n" + `return "it's \999"`:           "user_script:2: " + refused,
		`return '\\\300'`:                     refused,
		`return '--' .. "[[" .. '\'\256'`:     refused,
		`--[=[ ]] ' ]=] return '\256'`:        refused,
		"-- it's\rreturn 'a\\\n\\256'":        refused,
		`return '\255\0256\25\€'`:             "\xff\x196\x19€",
		`return '\\256'`:                      `\256`,
		`return [==[ ]] '\256' ]==]`:          ` ]] '\256' `,
		`--[[ '\256' ]] return 'a' -- '\256'`: "a",
	} {
		reply, err := eval(t.Context(), source)
		if got := string(reply.Bytes); err != nil || got != want && !(reply.IsError() && strings.Contains(want, refused) && strings.Contains(got, want)) {
			t.Errorf("%q: got %q, %v; want %q", source, got, err, want)
		}
	}
}
