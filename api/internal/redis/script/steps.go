package script

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// The steps that the rewriter calls. They are global functions whose names no variable of a script can have.
const (
	stepSet      = "(set)"
	stepGet      = "(get)"
	stepTable    = "(table)"
	stepConcat   = "(concat)"
	stepFunction = "(function)"
	stepNumber   = "(number)"
)

// maxMetaChain is how many tables __index and __newindex may lead through, as in Lua 5.1.
const maxMetaChain = 100

func steps() map[string]function {
	return map[string]function{
		stepSet:    (*run).set,
		stepGet:    (*run).get,
		stepTable:  func(r *run, l *lua.LState) int { return r.fill(l, r.newTable(), 1) },
		stepConcat: (*run).concat,
		stepFunction: func(r *run, l *lua.LState) int {
			r.allocate(functionCost + upvalueCost*len(l.CheckFunction(1).Upvalues))
			return push(l, l.Get(1))
		},
		stepNumber: func(_ *run, l *lua.LState) int {
			if n, ok := toNumber(l.Get(1)); ok {
				return push(l, lua.LNumber(n))
			}
			return push(l, l.Get(1)) // the loop refuses it
		},
	}
}

// set does object[key] = value.
func (r *run) set(l *lua.LState) int {
	object, key, value := l.Get(1), l.Get(2), l.Get(3)
	for range maxMetaChain {
		handler := l.GetMetaField(object, "__newindex")
		if t, ok := object.(*lua.LTable); ok && (handler == lua.LNil || rawGet(t, key) != lua.LNil) {
			r.rawSet(t, key, value)
			return 0
		}
		if r.isFunctionHandler(object, handler) {
			r.apply(handler, object, key, value)
			return 0
		}
		object = handler
	}
	r.raise("loop in settable")
	return 0
}

// get returns object[key].
func (r *run) get(l *lua.LState) int {
	object, key := l.Get(1), l.Get(2)
	for range maxMetaChain {
		handler := l.GetMetaField(object, "__index")
		if t, ok := object.(*lua.LTable); ok {
			if v := rawGet(t, key); v != lua.LNil || handler == lua.LNil {
				return push(l, v)
			}
		}
		if r.isFunctionHandler(object, handler) {
			return push(l, r.apply(handler, object, key))
		}
		object = handler
	}
	r.raise("loop in gettable")
	return 0
}

// isFunctionHandler reports whether the __index or __newindex of an object is a function. It raises an error if there is none.
func (r *run) isFunctionHandler(object, handler lua.LValue) bool {
	if handler == lua.LNil {
		r.raise("attempt to index a %s value", object.Type())
	}
	return handler.Type() == lua.LTFunction
}

// The letters of a shape, which says what the further arguments of stepTable are.
const (
	shapeValue = 'v' // the next element of the array
	shapeKey   = 'k' // a key and its value
	shapeRest  = '*' // all further arguments are elements of the array
	shapeMore  = '+' // another call follows
)

// fill adds fields to a new table, whose array goes on at next. It returns the table, or after shapeMore a function that adds more.
func (r *run) fill(l *lua.LState, t *lua.LTable, next int) int {
	arg := 2
	add := func() {
		r.setElement(t, next, l.Get(arg))
		next, arg = next+1, arg+1
	}
	for _, letter := range l.CheckString(1) {
		switch letter {
		case shapeValue:
			add()
		case shapeKey:
			r.rawSet(t, l.Get(arg), l.Get(arg+1))
			arg += 2
		case shapeRest:
			for arg <= l.GetTop() {
				add()
			}
		case shapeMore:
			r.allocate(functionCost)
			return push(l, goFunction(func(r *run, l *lua.LState) int { return r.fill(l, t, next) }))
		}
	}
	return push(l, t)
}

// concat returns the concatenation of its arguments. Like Lua, it goes from right to left, and joins neighbouring strings at once.
func (r *run) concat(l *lua.LState) int {
	for n := l.GetTop(); n > 1; n = l.GetTop() {
		var parts []string
		for i := n; i > 0 && lua.LVCanConvToString(l.Get(i)); i-- {
			parts = append(parts, describe(l.Get(i)))
		}
		var result lua.LValue
		if len(parts) > 1 {
			slices.Reverse(parts)
			result = r.join(parts, "")
		} else {
			result = r.applyMeta("__concat", "concatenate", l.Get(n-1), l.Get(n))
		}
		l.Pop(max(len(parts), 2))
		l.Push(result)
	}
	return l.GetTop()
}

// applyMeta applies the metamethod of a table among the operands. verb names the operation, for the error if there is none.
func (r *run) applyMeta(event, verb string, a, b lua.LValue) lua.LValue {
	for _, v := range []lua.LValue{a, b} {
		if handler := r.thread().GetMetaField(v, event); v.Type() == lua.LTTable && handler != lua.LNil {
			return r.apply(handler, a, b)
		}
	}
	if !lua.LVCanConvToString(b) && lua.LVCanConvToString(a) {
		a = b
	}
	r.raise("attempt to %s a %s value", verb, a.Type())
	return nil
}
