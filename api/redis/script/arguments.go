package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
)

// arg returns an argument of a function of the library, counted from 1. A missing one is nil.
func (f *frame) arg(i int) lua.LValue {
	if i > f.args {
		return lua.LNil
	}
	return f.run.stack[f.base+i-1]
}

func (f *frame) failArg(i int, reason string) {
	name := "?"
	if at := f.caller.at; at != nil && at.callee != nil {
		name = at.callee.name
		if at.callee.kind == kindMethod {
			i--
		}
	}
	if i == 0 {
		f.fail("calling '%s' on bad self (%s)", name, reason)
	}
	f.fail("bad argument #%d to '%s' (%s)", i, name, reason)
}

func (f *frame) failType(i int, want lua.LValueType) {
	got := f.arg(i).Type().String()
	if i > f.args {
		got = "no value"
	}
	f.failArg(i, want.String()+" expected, got "+got)
}

func checkAny(l *frame, arg int) lua.LValue {
	if arg > l.args {
		l.failArg(arg, "value expected")
	}
	return l.arg(arg)
}

func checkTable(l *frame, arg int) *lua.LTable {
	t, ok := l.arg(arg).(*lua.LTable)
	if !ok {
		l.failType(arg, lua.LTTable)
	}
	return t
}

func optString(l *frame, arg int, absent string) string {
	if l.arg(arg) == lua.LNil {
		return absent
	}
	return checkString(l, arg)
}

func checkString(l *frame, arg int) string {
	if !lua.LVCanConvToString(l.arg(arg)) {
		l.failType(arg, lua.LTString)
	}
	return describe(l.arg(arg))
}

func checkNumber(l *frame, arg int) float64 {
	l.run.checkTime() // a call may have thousands of long strings to parse
	n, ok := toNumber(l.arg(arg))
	if !ok {
		l.failType(arg, lua.LTNumber)
	}
	return n
}

// checkInt returns an argument that is a position or a count. It is cut to a size at which the sum of two cannot overflow.
func checkInt(l *frame, arg int) int {
	const limit = min(math.MaxInt32, math.MaxInt/2)
	return int(max(-limit, min(toInt64(math.Min(checkNumber(l, arg), limit)), limit)))
}

func optInt(l *frame, arg, absent int) int {
	if l.arg(arg) == lua.LNil {
		return absent
	}
	return checkInt(l, arg)
}
