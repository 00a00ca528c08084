package script

import (
	"fmt"

	lua "github.com/yuin/gopher-lua"
)

// failure is an error that Redis would raise too. It unwinds the interpreter as a panic, and a script may catch it. A limit of ringkv is
// never a failure, because the writes before a failure are committed: it calls run.refuse.
type failure struct {
	value lua.LValue
	line  int
}

// throw raises a value as an error. Like the functions that call it, it does not return.
func (r *run) throw(value lua.LValue) {
	e := &failure{value: value}
	for f := r.frame; f != nil && e.line == 0; f = f.caller {
		if f.at != nil {
			e.line = f.at.line
		}
	}
	panic(e)
}

// raise raises the error of an operator.
func (r *run) raise(format string, args ...any) {
	r.throw(lua.LString(r.frame.where(0) + fmt.Sprintf(format, args...)))
}

// fail raises the error of a function of the library, with the line of its caller.
func (f *frame) fail(format string, args ...any) {
	f.run.throw(lua.LString(f.where(1) + fmt.Sprintf(format, args...)))
}

// where returns the position of the call so many levels above f, as the prefix of a message. It is empty for a function of the library,
// and for a call that a tail call has replaced.
func (f *frame) where(level int) string {
	for ; level > 0 && f != nil; f = f.caller {
		level -= 1 + f.tailCalls
	}
	if level != 0 || f == nil || f.at == nil {
		return ""
	}
	return fmt.Sprintf("%s:%d: ", chunkName, f.at.line)
}

// protect is invoke, but returns a failure. The stack then ends before first.
func (r *run) protect(first int) (caught *failure) {
	f := r.frame
	defer func() {
		if r.refusal != nil { // Script.Run recovers
			return
		}
		switch cause := recover().(type) {
		case nil:
		case *failure:
			caught = cause
			r.frame = f
			r.setTop(first)
		default:
			r.refuse("the interpreter has failed: %v", cause)
		}
	}()
	r.invoke(first, nil)
	return nil
}

func (r *run) assert(l *frame) int {
	if lua.LVIsFalse(checkAny(l, 1)) {
		l.fail("%s", cString(optString(l, 2, "assertion failed!")))
	}
	return l.args
}

func (r *run) raiseValue(l *frame) int {
	v, level := l.arg(1), optInt(l, 2, 1)
	if lua.LVCanConvToString(v) && level > 0 {
		v = lua.LString(l.where(level) + describe(v))
	}
	r.throw(v)
	return 0
}

// pcall returns the text of an error of redis.call, not its table, as in Redis 7.0. Any other table is followed by its field err.
func (r *run) pcall(l *frame) int {
	checkAny(l, 1)
	e := r.protect(l.base)
	if e == nil {
		return r.succeeded(l)
	}
	if r.caught(e).Type() != lua.LTTable {
		return r.push(lua.LFalse, e.value)
	}
	text := r.get(e.value, lua.LString("err"), nil)
	if lua.LVCanConvToString(text) {
		return r.push(lua.LFalse, text)
	}
	return r.push(lua.LFalse, e.value, text)
}

// maxHandlerErrors is about how often Lua passes the error of a handler of xpcall to that handler.
const maxHandlerErrors = 220

func (r *run) xpcall(l *frame) int {
	handler := checkAny(l, 2)
	r.setTop(l.base + 1)
	e := r.protect(l.base)
	if e == nil {
		return r.succeeded(l)
	}
	for i := 0; i < maxHandlerErrors && handler.Type() == lua.LTFunction; i++ {
		r.push(handler, r.caught(e))
		if e = r.protect(l.base); e == nil {
			r.setTop(l.base + 1)
			return r.push(lua.LFalse, r.pop())
		}
	}
	return r.push(lua.LFalse, lua.LString("error in error handling"))
}

// succeeded puts true before the results of a protected call, into the place of pcall or xpcall itself.
func (r *run) succeeded(l *frame) int {
	r.stack[l.base-1] = lua.LTrue
	return r.top() - l.base + 1
}

// caught returns the value of an error that the script has caught, and charges the run for it.
func (r *run) caught(e *failure) lua.LValue {
	r.newString(describe(e.value))
	return e.value
}
