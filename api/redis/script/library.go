package script

import (
	"math"
	"sync"

	lua "github.com/yuin/gopher-lua"
)

const (
	readOnly   = "Attempt to modify a readonly table"
	maxResults = 8000 // of unpack and string.byte, as in Lua 5.1
)

// library is the global variables of scripts. As in Redis, no script can change them. So all runs share one library.
type library struct {
	env        *lua.LTable // _G; its __index is globals
	globals    *lua.LTable
	stringMeta *lua.LTable
	tables     map[*lua.LTable]bool // all that a script can reach from those
	state      *lua.LState          // runs nothing; only a state can create a table of a given capacity
}

var sharedLibrary = sync.OnceValue(newLibrary) //nolint:gochecknoglobals // built once, and never written

// leftOut has the global variables of Redis's scripts that are missing here.
var leftOut = map[string]bool{
	"bit": true, "cjson": true, "cmsgpack": true, "struct": true, "coroutine": true, "os": true, "gcinfo": true,
	"load": true, "loadstring": true, "getfenv": true, "setfenv": true, "newproxy": true, "__redis__err__handler": true,
}

func newLibrary() *library {
	l := lua.NewState(lua.Options{SkipOpenLibs: true})
	lib := &library{state: l, tables: make(map[*lua.LTable]bool)}
	table := func(functions map[string]function, missing ...string) *lua.LTable {
		t := l.NewTable()
		for name, fn := range functions {
			t.RawSetString(name, goFunction(fn))
		}
		for _, name := range missing {
			t.RawSetString(name, goFunction(func(r *run, _ *frame) int { return r.refuseMissing(name) }))
		}
		lib.tables[t] = true
		return t
	}

	globals := table(baseFunctions())
	globals.Metatable = table(map[string]function{"__index": (*run).otherGlobal})
	globals.RawSetString("_VERSION", lua.LString("Lua 5.1"))
	envMeta := table(nil)
	envMeta.RawSetString("__index", globals)
	lib.globals = globals
	lib.env = table(nil)
	lib.env.Metatable = envMeta

	numbers := table(mathFunctions())
	numbers.RawSetString("pi", lua.LNumber(math.Pi))
	numbers.RawSetString("huge", lua.LNumber(math.Inf(1)))
	strs := table(stringFunctions(), "dump", "gfind", "gmatch", "gsub", "match")
	lib.stringMeta = table(nil)
	lib.stringMeta.RawSetString("__index", strs)
	redis := table(redisFunctions(), "acl_check_cmd", "breakpoint", "debug", "set_repl", "setresp")
	for name, v := range redisConstants {
		redis.RawSetString(name, v)
	}
	for name, t := range map[string]*lua.LTable{
		"_G": lib.env, "math": numbers, "string": strs, "table": table(tableFunctions(), "foreach", "foreachi", "setn"),
		"redis": redis,
	} {
		globals.RawSetString(name, t)
	}
	return lib
}

// refuseMissing ends a script that Redis would go on with. If it only failed, its first writes would stay without the others.
func (r *run) refuseMissing(name string) int {
	r.refuse("ringkv has no %q in Lua; do that work in the client", name)
	return 0
}

// otherGlobal returns a global variable that is not in the library.
func (r *run) otherGlobal(l *frame) int {
	switch name := checkString(l, 2); {
	case name == "KEYS":
		return r.push(r.keys)
	case name == "ARGV":
		return r.push(r.args)
	case leftOut[name]:
		return r.refuseMissing(name)
	default:
		l.fail("Script attempted to access nonexistent global variable '%.100s'", name)
		return 0
	}
}

// typeNames saves an allocation in each call of type.
var typeNames = [...]lua.LValue{
	lua.LTNil: lua.LString("nil"), lua.LTBool: lua.LString("boolean"), lua.LTNumber: lua.LString("number"),
	lua.LTString: lua.LString("string"), lua.LTFunction: lua.LString("function"), lua.LTTable: lua.LString("table"),
}

func baseFunctions() map[string]function {
	next, nextElement := goFunction((*run).next), goFunction(func(r *run, l *frame) int {
		i := checkInt(l, 2) + 1
		if v := element(checkTable(l, 1), i); v != lua.LNil {
			return r.push(lua.LNumber(i), v)
		}
		return 0
	})
	return map[string]function{
		"assert":         (*run).assert,
		"collectgarbage": func(r *run, l *frame) int { return r.push(lua.LNumber(r.allocated >> 10)) },
		"error":          (*run).raiseValue,
		"getmetatable":   (*run).getMetatable,
		"ipairs":         func(r *run, l *frame) int { return r.push(nextElement, checkTable(l, 1), lua.LNumber(0)) },
		"next":           (*run).next,
		"pairs":          func(r *run, l *frame) int { return r.push(next, checkTable(l, 1), lua.LNil) },
		"pcall":          (*run).pcall,
		"rawequal":       func(r *run, l *frame) int { return r.push(lua.LBool(checkAny(l, 1) == checkAny(l, 2))) },
		"rawget":         (*run).rawField,
		"rawset": func(r *run, l *frame) int {
			r.rawSet(checkTable(l, 1), checkAny(l, 2), checkAny(l, 3))
			return r.push(l.arg(1))
		},
		"select":       (*run).selectArgs,
		"setmetatable": (*run).setMetatable,
		"tonumber":     (*run).toNumber,
		"tostring":     (*run).toString,
		"type":         func(r *run, l *frame) int { return r.push(typeNames[checkAny(l, 1).Type()]) },
		"unpack":       (*run).unpack,
		"xpcall":       (*run).xpcall,
	}
}

// rawField is rawget. Scripts use it on _G to ask whether a part of the library exists.
func (r *run) rawField(l *frame) int {
	switch t, key := checkTable(l, 1), checkAny(l, 2); {
	case t != r.lib.env:
		return r.push(rawGet(t, key))
	case key == lua.LString("KEYS"), key == lua.LString("ARGV"):
		return r.otherGlobal(l)
	default:
		return r.push(rawGet(r.lib.globals, key))
	}
}

func (r *run) selectArgs(l *frame) int {
	if s, ok := l.arg(1).(lua.LString); ok && s != "" && s[0] == '#' {
		return r.push(lua.LNumber(l.args - 1))
	}
	i := checkInt(l, 1)
	if i < 0 {
		i += l.args
	}
	if i < 1 {
		l.failArg(1, "index out of range")
	}
	return max(l.args-i, 0)
}

func (r *run) getMetatable(l *frame) int {
	if shown := r.metamethod("__metatable", checkAny(l, 1)); shown != lua.LNil {
		return r.push(shown)
	}
	return r.push(r.metatable(l.arg(1)))
}

func (r *run) setMetatable(l *frame) int {
	t := checkTable(l, 1)
	if l.args < 2 || l.arg(2) != lua.LNil && l.arg(2).Type() != lua.LTTable {
		l.failArg(2, "nil or table expected")
	}
	r.checkWritable(t)
	if r.metamethod("__metatable", t) != lua.LNil {
		l.fail("cannot change a protected metatable")
	}
	t.Metatable = l.arg(2)
	return r.push(t)
}

func (r *run) toString(l *frame) int {
	v := checkAny(l, 1)
	if handler := r.metamethod("__tostring", v); handler != lua.LNil {
		return r.push(r.apply(handler, v))
	}
	if v.Type() != lua.LTString {
		v = r.newString(describe(v))
	}
	return r.push(v)
}
