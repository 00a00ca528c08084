package script

import (
	"math"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// expression computes one value.
type expression func(*frame) lua.LValue

// operand is a compiled expression, with what the expression around it must know.
type operand struct {
	eval     expression
	pushAll  func(*frame) // pushes all values of a call or "..."; nil for the others
	constant lua.LValue   // nil unless the compiler knows the value
	from     *variable    // nil unless error messages name it
	// late is set for a local. Lua reads that only when the operator runs: if f changes n, "n + f()" adds the new n.
	late bool
}

func constant(v lua.LValue) operand {
	return operand{constant: v, eval: func(*frame) lua.LValue { return v }}
}

func (c *compiler) expr(e ast.Expr) operand { return c.intern(c.fold(e)) }

// intern gives all constant zeros of a function the sign of the first, because Lua 5.1 stores equal constants once.
func (c *compiler) intern(o operand) operand {
	if o.constant != lua.LNumber(0) {
		return o
	}
	if c.zero == nil {
		c.zero = o.constant
	}
	return constant(c.zero)
}

// fold is expr for a place in which Lua may use up a constant without storing it.
func (c *compiler) fold(expr ast.Expr) operand {
	c.enter(expr)
	defer c.leave()
	switch e := expr.(type) {
	case *ast.NilExpr:
		return constant(lua.LNil)
	case *ast.TrueExpr:
		return constant(lua.LTrue)
	case *ast.FalseExpr:
		return constant(lua.LFalse)
	case *ast.StringExpr:
		return constant(lua.LString(e.Value))
	case *ast.NumberExpr:
		n, ok := parseNumber(e.Value)
		if !ok {
			c.fail("malformed number")
		}
		return constant(lua.LNumber(n))
	case *ast.Comma3Expr:
		return c.dots(e)
	case *ast.IdentExpr:
		return c.load(c.resolve(c.scope, e.Value))
	case *ast.AttrGetExpr:
		return c.field(e)
	case *ast.FuncCallExpr:
		return c.call(e)
	case *ast.FunctionExpr:
		p := c.function(e.ParList, e.Stmts)
		c.line = e.LastLine()
		return operand{eval: func(f *frame) lua.LValue { return f.newClosure(p) }}
	case *ast.TableExpr:
		return c.table(e)
	case *ast.LogicalOpExpr:
		return c.logical(e)
	case *ast.RelationalOpExpr:
		return c.binary(c.expr(e.Lhs), c.expr(e.Rhs), comparisons[e.Operator])
	case *ast.ArithmeticOpExpr:
		return c.arithmetic(e)
	case *ast.StringConcatOpExpr:
		return c.concat(e)
	case *ast.UnaryMinusOpExpr:
		return c.minus(c.fold(e.Expr))
	case *ast.UnaryNotOpExpr:
		return not(c.fold(e.Expr))
	case *ast.UnaryLenOpExpr:
		return c.unary(c.expr(e.Expr), (*run).length)
	}
	c.fail("unknown expression %T", expr)
	return operand{}
}

// list returns a function that pushes one value of each expression, and all of the last.
func (c *compiler) list(exprs []ast.Expr) func(*frame) {
	var singles []expression
	var pushRest func(*frame)
	for i, e := range exprs {
		if o := c.expr(e); i == len(exprs)-1 && o.pushAll != nil {
			pushRest = o.pushAll
		} else {
			singles = append(singles, o.eval)
		}
	}
	return func(f *frame) {
		for _, eval := range singles {
			f.run.push(eval(f))
		}
		if pushRest != nil {
			pushRest(f)
		}
	}
}

// multiple returns an expression with any number of values. In parentheses it has one.
func multiple(parenthesized bool, pushAll func(*frame)) operand {
	o := operand{eval: func(f *frame) lua.LValue {
		top := f.run.top()
		pushAll(f)
		f.run.setTop(top + 1)
		return f.run.pop()
	}}
	if !parenthesized {
		o.pushAll = pushAll
	}
	return o
}

func (c *compiler) dots(e *ast.Comma3Expr) operand {
	if !c.proto.variadic && c.outer != nil { // the script itself has an empty "..."
		c.fail("cannot use '...' outside a vararg function")
	}
	c.usesDots = true
	return multiple(e.AdjustRet, func(f *frame) {
		f.run.work(1)
		f.run.push(f.varargs()...)
	})
}

func (c *compiler) load(v variable) operand {
	index := v.index
	switch v.kind {
	case kindLocal:
		return operand{from: &v, late: true, eval: func(f *frame) lua.LValue { return f.local(index) }}
	case kindUpvalue:
		return operand{from: &v, eval: func(f *frame) lua.LValue { return f.upvalues[index].LValue }}
	}
	at, name := c.here(), lua.LValue(lua.LString(v.name))
	return operand{from: &v, eval: func(f *frame) lua.LValue { return f.step(at).get(f.run.lib.env, name, nil) }}
}

func (c *compiler) field(e *ast.AttrGetExpr) operand {
	object, key := c.expr(e.Object), c.expr(e.Key)
	from := object.from
	o := c.binary(object, key, func(r *run, object, key lua.LValue) lua.LValue { return r.get(object, key, from) })
	o.from = &variable{kind: kindField, name: "?"}
	if name, ok := key.constant.(lua.LString); ok {
		o.from.name = string(name)
	}
	return o
}

func (c *compiler) call(e *ast.FuncCallExpr) operand {
	prepare := c.prepareCall(e)
	return multiple(e.AdjustRet, func(f *frame) {
		first := f.run.top()
		prepare(f)
		f.run.invoke(first, f.at.callee)
	})
}

// prepareCall returns a function that pushes the callee and its arguments, and moves the frame to the site of the call.
func (c *compiler) prepareCall(e *ast.FuncCallExpr) func(*frame) {
	var head operand
	var method lua.LValue
	if e.Func != nil {
		head = c.expr(e.Func)
	} else {
		head, method = c.expr(e.Receiver), lua.LString(e.Method)
	}
	eval, from, at := head.eval, head.from, c.here()
	at.callee = from
	if method != nil {
		at.callee = &variable{kind: kindMethod, name: e.Method}
	}
	c.nodes++
	pushArgs := c.list(e.Args)
	return func(f *frame) {
		v := eval(f)
		if method != nil {
			f.run.push(f.step(at).get(v, method, from))
		}
		f.run.push(v)
		pushArgs(f)
		f.step(at)
	}
}

// elementsPerBatch is how many elements of a constructor Lua collects before it stores them. So {"a", [1] = "b"} has "a".
const elementsPerBatch = 50

func (c *compiler) table(e *ast.TableExpr) operand {
	fields := make([]func(*frame, *lua.LTable), len(e.Fields))
	elements := 0
	for i, field := range e.Fields {
		if field.Key != nil {
			fields[i] = c.keyedField(field, elements)
		} else {
			elements++
			fields[i] = listField(c.expr(field.Value), elements, i == len(fields)-1)
		}
	}
	return operand{eval: func(f *frame) lua.LValue {
		t := f.run.newTable()
		for _, add := range fields {
			add(f, t)
		}
		return t
	}}
}

// keyedField compiles a field that follows so many elements.
func (c *compiler) keyedField(field *ast.Field, elements int) func(*frame, *lua.LTable) {
	operands := pairOf(c.expr(field.Key), c.expr(field.Value))
	at := c.here()
	return func(f *frame, t *lua.LTable) {
		key, value := operands(f)
		n, _ := key.(lua.LNumber)
		if i := arrayIndex(n); i > elements || i <= elements-elements%elementsPerBatch {
			f.at = at
			f.run.checkTime()
			f.run.rawSet(t, key, value)
		}
	}
}

func listField(o operand, index int, last bool) func(*frame, *lua.LTable) {
	eval, pushAll := o.eval, o.pushAll
	if !last || pushAll == nil {
		return func(f *frame, t *lua.LTable) { f.run.setElement(t, index, eval(f)) }
	}
	return func(f *frame, t *lua.LTable) {
		first := f.run.top()
		pushAll(f)
		for i, v := range f.run.stack[first:] {
			f.run.setElement(t, index+i, v)
		}
		f.run.setTop(first)
	}
}

func (c *compiler) logical(e *ast.LogicalOpExpr) operand {
	decides := e.Operator == "or" // the truth of the left side with which that is the result
	a := c.fold(e.Lhs)
	if a.constant != nil && lua.LVAsBool(a.constant) != decides {
		b := c.fold(e.Rhs)
		b.pushAll = nil
		return b
	}
	left, right := c.intern(a).eval, c.expr(e.Rhs).eval
	return operand{eval: func(f *frame) lua.LValue {
		if v := left(f); lua.LVAsBool(v) == decides {
			return v
		}
		return right(f)
	}}
}

func not(o operand) operand {
	if o.constant != nil {
		return constant(lua.LBool(lua.LVIsFalse(o.constant)))
	}
	eval := o.eval
	return operand{eval: func(f *frame) lua.LValue { return lua.LBool(lua.LVIsFalse(eval(f))) }}
}

func (c *compiler) minus(o operand) operand {
	if n, ok := o.constant.(lua.LNumber); ok {
		return constant(-n)
	}
	return c.unary(o, (*run).negate)
}

func (c *compiler) unary(o operand, apply func(*run, lua.LValue, *variable) lua.LValue) operand {
	eval, from, at := o.eval, o.from, c.here()
	return operand{eval: func(f *frame) lua.LValue {
		v := eval(f)
		return apply(f.step(at), v, from)
	}}
}

// pairOf returns a function that evaluates two operands in Lua's order.
func pairOf(a, b operand) func(*frame) (lua.LValue, lua.LValue) {
	left, right := a.eval, b.eval
	if a.late {
		return func(f *frame) (lua.LValue, lua.LValue) {
			second := right(f)
			return left(f), second
		}
	}
	return func(f *frame) (lua.LValue, lua.LValue) { return left(f), right(f) }
}

func (c *compiler) binary(a, b operand, apply binaryOperator) operand {
	operands, at := pairOf(a, b), c.here()
	return operand{eval: func(f *frame) lua.LValue {
		x, y := operands(f)
		return apply(f.step(at), x, y)
	}}
}

func (c *compiler) arithmetic(e *ast.ArithmeticOpExpr) operand {
	op := arithmeticOperators[e.Operator]
	a, b := c.fold(e.Lhs), c.fold(e.Rhs)
	x, isX := a.constant.(lua.LNumber)
	y, isY := b.constant.(lua.LNumber)
	if isX && isY && (y != 0 || e.Operator != "/") {
		if n := op.compute(float64(x), float64(y)); !math.IsNaN(n) {
			return constant(lua.LNumber(n))
		}
	}
	b = c.intern(b)
	fromA, fromB := a.from, b.from
	return c.binary(c.intern(a), b, func(r *run, x, y lua.LValue) lua.LValue { return r.arithmetic(op, x, y, fromA, fromB) })
}

// concat compiles a chain of ".." as one instruction.
func (c *compiler) concat(e *ast.StringConcatOpExpr) operand {
	var evals []expression
	var from []*variable
	for rest := ast.Expr(e); rest != nil; {
		next := rest
		rest = nil
		if chain, ok := next.(*ast.StringConcatOpExpr); ok {
			next, rest = chain.Lhs, chain.Rhs
		}
		o := c.expr(next)
		evals = append(evals, o.eval)
		from = append(from, o.from)
	}
	at := c.here()
	return operand{eval: func(f *frame) lua.LValue {
		for _, eval := range evals {
			f.run.push(eval(f))
		}
		return f.step(at).concat(from)
	}}
}
