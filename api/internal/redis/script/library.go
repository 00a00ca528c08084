package script

import (
	"maps"
	"math"
	"sync"

	lua "github.com/yuin/gopher-lua"
)

const readOnly = "Attempt to modify a readonly table"

// library is the global variables of scripts. As in Redis, no script can change them. So all runs share one library.
type library struct {
	env        *lua.LTable // empty, so that every assignment to a global variable meets its __newindex
	stringMeta *lua.LTable
	tables     map[*lua.LTable]bool // all that a script can reach from those two
}

var sharedLibrary = sync.OnceValue(newLibrary) //nolint:gochecknoglobals // built once, and never written

// leftOut has the global variables of Redis's scripts that are missing here.
var leftOut = map[string]bool{
	"bit": true, "cjson": true, "cmsgpack": true, "struct": true, "coroutine": true, "os": true, "gcinfo": true,
	"load": true, "loadstring": true, "getfenv": true, "setfenv": true, "newproxy": true,
}

func newLibrary() *library {
	l := lua.NewState(lua.Options{SkipOpenLibs: true})
	defer l.Close()
	lua.OpenBase(l)
	lua.OpenMath(l)
	lib := &library{tables: make(map[*lua.LTable]bool)}
	table := func(functions map[string]function, missing ...string) *lua.LTable {
		t := l.NewTable()
		for name, fn := range functions {
			t.RawSetString(name, goFunction(fn))
		}
		for _, name := range missing {
			t.RawSetString(name, goFunction(func(r *run, _ *lua.LState) int { return r.refuseMissing(name) }))
		}
		lib.tables[t] = true
		return t
	}

	globals := table(baseFunctions())
	globals.Metatable = table(map[string]function{"__index": (*run).otherGlobal})
	for _, name := range []string{"getmetatable", "rawequal", "select", "type", "_VERSION"} {
		globals.RawSetString(name, l.GetGlobal(name))
	}
	envMeta := table(map[string]function{"__newindex": func(r *run, _ *lua.LState) int { r.raise(readOnly); return 0 }})
	envMeta.RawSetString("__index", globals)
	lib.env = table(nil)
	lib.env.Metatable = envMeta

	numbers := table(mathFunctions(l.GetGlobal("math").(*lua.LTable)))
	numbers.RawSetString("pi", lua.LNumber(math.Pi))
	numbers.RawSetString("huge", lua.LNumber(math.Inf(1)))
	strs := table(stringFunctions(), "dump", "gfind", "gmatch", "gsub", "match")
	lib.stringMeta = table(stringArithmetic())
	lib.stringMeta.RawSetString("__index", strs)
	for name, t := range map[string]*lua.LTable{
		"_G": lib.env, "math": numbers, "string": strs, "table": table(tableFunctions(), "foreach", "foreachi", "setn"),
		"redis": table(redisFunctions(), "acl_check_cmd", "breakpoint", "debug", "log", "set_repl", "setresp"),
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
func (r *run) otherGlobal(l *lua.LState) int {
	switch name := checkString(l, 2); {
	case name == "KEYS":
		return push(l, r.keys)
	case name == "ARGV":
		return push(l, r.args)
	case leftOut[name]:
		return r.refuseMissing(name)
	default:
		r.raise("Script attempted to access nonexistent global variable '%.100s'", name)
		return 0
	}
}

func baseFunctions() map[string]function {
	next, nextElement := goFunction((*run).next), goFunction(func(_ *run, l *lua.LState) int {
		i := checkInt(l, 2) + 1
		if v := element(l.CheckTable(1), i); v != lua.LNil {
			return push(l, lua.LNumber(i), v)
		}
		return 0
	})
	functions := map[string]function{
		"assert":         (*run).assert,
		"collectgarbage": func(r *run, l *lua.LState) int { return push(l, lua.LNumber(r.allocated>>10)) },
		"error":          (*run).raiseValue,
		"ipairs":         func(_ *run, l *lua.LState) int { return push(l, nextElement, l.CheckTable(1), lua.LNumber(0)) },
		"next":           (*run).next,
		"pairs":          func(_ *run, l *lua.LState) int { return push(l, next, l.CheckTable(1), lua.LNil) },
		"pcall":          (*run).pcall,
		"rawget":         func(_ *run, l *lua.LState) int { return push(l, rawGet(l.CheckTable(1), l.CheckAny(2))) },
		"rawset": func(r *run, l *lua.LState) int {
			r.rawSet(l.CheckTable(1), l.CheckAny(2), l.CheckAny(3))
			return push(l, l.Get(1))
		},
		"setmetatable": (*run).setMetatable,
		"tonumber":     (*run).toNumber,
		"tostring":     (*run).toString,
		"unpack":       (*run).unpack,
		"xpcall":       (*run).xpcall,
	}
	maps.Copy(functions, steps())
	return functions
}

func (r *run) assert(l *lua.LState) int {
	if lua.LVIsFalse(l.CheckAny(1)) {
		r.raise("%s", l.OptString(2, "assertion failed!"))
	}
	return l.GetTop()
}

func (r *run) raiseValue(l *lua.LState) int {
	v := l.Get(1)
	if lua.LVCanConvToString(v) && optInt(l, 2, 1) > 0 {
		r.raise("%s", describe(v))
	}
	l.Error(v, 0)
	return 0
}

func (r *run) setMetatable(l *lua.LState) int {
	t := l.CheckTable(1)
	l.CheckTypes(2, lua.LTNil, lua.LTTable)
	r.checkWritable(t)
	if l.GetMetaField(t, "__metatable") != lua.LNil {
		r.raise("cannot change a protected metatable")
	}
	t.Metatable = l.Get(2)
	return push(l, t)
}

func (r *run) toString(l *lua.LState) int {
	v := l.CheckAny(1)
	if handler := l.GetMetaField(v, "__tostring"); handler != lua.LNil {
		return push(l, r.apply(handler, v))
	}
	if v.Type() != lua.LTString {
		v = r.newString(describe(v))
	}
	return push(l, v)
}

// pcall returns the text of an error of redis.call, not its table, as in Redis 7.0.
func (r *run) pcall(l *lua.LState) int {
	results, failure := r.protect(l.CheckAny(1), arguments(l, 2)...)
	if failure == nil {
		return push(l, lua.LTrue) + push(l, results...)
	}
	if text, ok := stringField(r.caught(failure), "err"); ok {
		return push(l, lua.LFalse, lua.LString(text))
	}
	return push(l, lua.LFalse, failure.Object)
}

func (r *run) xpcall(l *lua.LState) int {
	handler := l.CheckAny(2)
	results, failure := r.protect(l.Get(1))
	if failure == nil {
		return push(l, lua.LTrue) + push(l, results...)
	}
	if results, failure = r.protect(handler, r.caught(failure)); failure != nil {
		return push(l, lua.LFalse, r.caught(failure))
	}
	return push(l, lua.LFalse, append(results, lua.LNil)[0])
}

// caught returns the value of an error that the script has caught, and charges the run for it. After a refusal it does not return.
func (r *run) caught(failure *lua.ApiError) lua.LValue {
	if r.refusal != nil {
		r.end(r.refusal)
	}
	r.newString(describe(failure.Object))
	return failure.Object
}
