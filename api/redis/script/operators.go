package script

import (
	"math"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// maxMetaChain is how many tables __index and __newindex may lead through, as in Lua 5.1.
const maxMetaChain = 100

func (r *run) metatable(v lua.LValue) lua.LValue {
	switch v := v.(type) {
	case *lua.LTable:
		return v.Metatable
	case lua.LString:
		return r.lib.stringMeta
	}
	return lua.LNil
}

// metamethod returns the handler of the first operand that has one for an event, or LNil.
func (r *run) metamethod(event string, operands ...lua.LValue) lua.LValue {
	for _, v := range operands {
		if meta, ok := r.metatable(v).(*lua.LTable); ok {
			if handler := meta.RawGetString(event); handler != lua.LNil {
				return handler
			}
		}
	}
	return lua.LNil
}

// raiseOperand raises the error for an operand of a wrong type. from may be nil.
func (r *run) raiseOperand(verb string, v lua.LValue, from *variable) {
	if from != nil {
		r.raise("attempt to %s %s '%s' (a %s value)", verb, from.kind, cString(from.name), v.Type())
	}
	r.raise("attempt to %s a %s value", verb, v.Type())
}

// get returns object[key].
func (r *run) get(object, key lua.LValue, from *variable) lua.LValue {
	for range maxMetaChain {
		handler := r.metamethod("__index", object)
		if t, ok := object.(*lua.LTable); ok {
			if v := rawGet(t, key); v != lua.LNil || handler == lua.LNil {
				return v
			}
		}
		if handler == lua.LNil {
			r.raiseOperand("index", object, from)
		}
		if handler.Type() == lua.LTFunction {
			return r.apply(handler, object, key)
		}
		object, from = handler, nil
	}
	r.raise("loop in gettable")
	return nil
}

// set does object[key] = value.
func (r *run) set(object, key, value lua.LValue, from *variable) {
	for range maxMetaChain {
		handler := r.metamethod("__newindex", object)
		if t, ok := object.(*lua.LTable); ok {
			if handler == lua.LNil || rawGet(t, key) != lua.LNil {
				r.rawSet(t, key, value)
				return
			}
			r.checkKey(key)
		}
		if handler == lua.LNil {
			r.raiseOperand("index", object, from)
		}
		if handler.Type() == lua.LTFunction {
			r.apply(handler, object, key, value)
			return
		}
		object, from = handler, nil
	}
	r.raise("loop in settable")
}

// length ignores the __len of a table, as Lua 5.1 does.
func (r *run) length(v lua.LValue, from *variable) lua.LValue {
	switch v := v.(type) {
	case lua.LString:
		return lua.LNumber(len(v))
	case *lua.LTable:
		return lua.LNumber(v.Len())
	}
	r.raiseOperand("get length of", v, from)
	return nil
}

type arithmeticOperator struct {
	event   string
	compute func(a, b float64) float64
}

var arithmeticOperators = map[string]*arithmeticOperator{
	"+": {"__add", func(a, b float64) float64 { return a + b }},
	"-": {"__sub", func(a, b float64) float64 { return a - b }},
	"*": {"__mul", func(a, b float64) float64 { return a * b }},
	"/": {"__div", func(a, b float64) float64 { return a / b }},
	"%": {"__mod", func(a, b float64) float64 { return a - float64(math.Floor(a/b)*b) }}, // the conversion forbids a fused operation
	"^": {"__pow", power},
}

func (r *run) arithmetic(op *arithmeticOperator, a, b lua.LValue, fromA, fromB *variable) lua.LValue {
	x, isX := toNumber(a)
	y, isY := toNumber(b)
	if isX && isY {
		return lua.LNumber(op.compute(x, y))
	}
	if handler := r.metamethod(op.event, a, b); handler != lua.LNil {
		return r.apply(handler, a, b)
	}
	if isX {
		a, fromA = b, fromB
	}
	r.raiseOperand("perform arithmetic on", a, fromA)
	return nil
}

func (r *run) negate(v lua.LValue, from *variable) lua.LValue {
	return r.arithmetic(&arithmeticOperator{"__unm", func(a, _ float64) float64 { return -a }}, v, v, from, from)
}

// concat pops as many values as from has, and concatenates them. Like Lua, it goes from right to left, and joins neighbouring strings
// at once.
func (r *run) concat(from []*variable) lua.LValue {
	first := r.top() - len(from)
	for r.top() > first+1 {
		if lua.LVCanConvToString(r.stack[r.top()-2]) && lua.LVCanConvToString(r.stack[r.top()-1]) {
			r.push(r.popStrings(first))
			continue
		}
		b, a := r.pop(), r.pop()
		handler := r.metamethod("__concat", a, b)
		switch {
		case handler != lua.LNil:
			r.push(r.apply(handler, a, b))
		case lua.LVCanConvToString(a):
			r.raiseOperand("concatenate", b, from[r.top()-first+1])
		default:
			r.raiseOperand("concatenate", a, from[r.top()-first])
		}
	}
	return r.pop()
}

// popStrings joins the strings and numbers at the top of the stack, down to the position first.
func (r *run) popStrings(first int) lua.LString {
	var parts []string
	for r.top() > first && lua.LVCanConvToString(r.stack[r.top()-1]) {
		parts = append(parts, describe(r.pop()))
	}
	slices.Reverse(parts)
	return r.join(parts, "")
}

type binaryOperator func(r *run, a, b lua.LValue) lua.LValue

var comparisons = map[string]binaryOperator{
	"==": func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(r.equal(a, b)) },
	"~=": func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(!r.equal(a, b)) },
	"<":  func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(r.less(a, b, false)) },
	">":  func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(r.less(b, a, false)) },
	"<=": func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(r.less(a, b, true)) },
	">=": func(r *run, a, b lua.LValue) lua.LValue { return lua.LBool(r.less(b, a, true)) },
}

func (r *run) equal(a, b lua.LValue) bool {
	if a == b {
		return true
	}
	handler := r.sharedMetamethod("__eq", a, b)
	return handler != lua.LNil && lua.LVAsBool(r.apply(handler, a, b))
}

func (r *run) less(a, b lua.LValue, orEqual bool) bool {
	if a.Type() != b.Type() {
		r.raise("attempt to compare %s with %s", a.Type(), b.Type())
	}
	switch x := a.(type) {
	case lua.LNumber:
		return x < b.(lua.LNumber) || orEqual && a == b
	case lua.LString:
		return x < b.(lua.LString) || orEqual && a == b
	}
	if handler := r.sharedMetamethod("__le", a, b); orEqual && handler != lua.LNil {
		return lua.LVAsBool(r.apply(handler, a, b))
	}
	handler := r.sharedMetamethod("__lt", a, b)
	if handler == lua.LNil {
		r.raise("attempt to compare two %s values", a.Type())
	}
	if orEqual {
		return lua.LVIsFalse(r.apply(handler, b, a))
	}
	return lua.LVAsBool(r.apply(handler, a, b))
}

// sharedMetamethod returns the handler of a comparison if both operands have the same one, or LNil.
func (r *run) sharedMetamethod(event string, a, b lua.LValue) lua.LValue {
	if handler := r.metamethod(event, a); handler == r.metamethod(event, b) {
		return handler
	}
	return lua.LNil
}
