package script

import (
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

// statement executes a statement. Between statements, the stack of a function has its locals that are in scope, and nothing else.
type statement func(*frame) flow

// flow is how a statement has ended.
type flow uint8

const (
	flowNext flow = iota
	flowBreak
	flowReturn   // the results are on the stack, from frame.results on
	flowTailCall // a function and its arguments are there
)

// afterLoop returns the flow of a loop whose body has ended with w.
func (w flow) afterLoop() flow {
	if w == flowBreak {
		return flowNext
	}
	return w
}

// statements compiles statements whose locals stay in scope.
func (c *compiler) statements(stmts []ast.Stmt) statement {
	compiled := make([]statement, len(stmts))
	for i, s := range stmts {
		compiled[i] = c.statement(s)
	}
	if len(compiled) == 1 {
		return compiled[0]
	}
	return func(f *frame) flow {
		for _, s := range compiled {
			if w := s(f); w != flowNext {
				return w
			}
		}
		return flowNext
	}
}

// block compiles statements with a scope of their own. Its first locals have the given names, and the caller pushes their values.
func (c *compiler) block(stmts []ast.Stmt, names ...string) statement {
	outer := len(c.locals)
	c.declare(names...)
	body := c.statements(stmts)
	if len(c.locals) == outer {
		return body
	}
	c.locals = c.locals[:outer]
	return func(f *frame) flow {
		w := body(f)
		if w == flowNext || w == flowBreak {
			f.run.setTop(f.base + outer)
		}
		return w
	}
}

func (c *compiler) statement(stmt ast.Stmt) statement {
	c.enter(stmt)
	defer c.leave()
	switch s := stmt.(type) {
	case *ast.LocalAssignStmt:
		return c.local(s)
	case *ast.AssignStmt:
		return c.assignment(s.Lhs, s.Rhs)
	case *ast.FuncDefStmt:
		return c.definition(s)
	case *ast.FuncCallStmt:
		return c.values([]ast.Expr{s.Expr}, 0)
	case *ast.DoBlockStmt:
		return c.block(s.Stmts)
	case *ast.IfStmt:
		return c.branches(s)
	case *ast.WhileStmt:
		return c.whileLoop(s)
	case *ast.RepeatStmt:
		return c.repeatLoop(s)
	case *ast.NumberForStmt:
		return c.numericFor(s)
	case *ast.GenericForStmt:
		return c.genericFor(s)
	case *ast.ReturnStmt:
		return c.returns(s.Exprs)
	case *ast.BreakStmt:
		if c.loops == 0 {
			c.fail("no loop to break")
		}
		return func(*frame) flow { return flowBreak }
	}
	c.fail("Lua 5.1 has no goto and no labels")
	return nil
}

// values returns a statement that evaluates all expressions, and pushes exactly n values.
func (c *compiler) values(exprs []ast.Expr, n int) statement {
	pushAll := c.list(exprs)
	return func(f *frame) flow {
		top := f.run.top()
		pushAll(f)
		f.run.setTop(top + n)
		return flowNext
	}
}

func (c *compiler) local(s *ast.LocalAssignStmt) statement {
	// "local function f" sees itself, and "local f = function" does not. Their trees differ only in that the first has a last line.
	if s.LastLine() == 0 {
		pushValues := c.values(s.Exprs, len(s.Names))
		c.declare(s.Names...)
		return pushValues
	}
	index := len(c.locals)
	c.declare(s.Names...)
	create := c.expr(s.Exprs[0]).eval
	return func(f *frame) flow {
		f.run.push(lua.LNil)
		f.setLocal(index, create(f))
		return flowNext
	}
}

// definition compiles "function name() end".
func (c *compiler) definition(s *ast.FuncDefStmt) statement {
	name := s.Name.Func
	if name == nil {
		name = &ast.AttrGetExpr{Object: s.Name.Receiver, Key: &ast.StringExpr{Value: s.Name.Method}}
		s.Func.ParList.Names = append([]string{"self"}, s.Func.ParList.Names...)
	}
	return c.assignment([]ast.Expr{name}, []ast.Expr{s.Func})
}

// assignment evaluates all tables, keys and values before it assigns any. Then it assigns from right to left, as Lua 5.1 does.
func (c *compiler) assignment(targets, values []ast.Expr) statement {
	var parts []operand // the tables and keys of the targets; they wait on the stack, before the values
	stores := make([]store, len(targets))
	for i, target := range targets {
		switch t := target.(type) {
		case *ast.IdentExpr:
			stores[i] = storeVariable(c.resolve(c.scope, t.Value))
			for p := range parts {
				parts[p].late = parts[p].late && parts[p].from.name != t.Value
			}
		case *ast.AttrGetExpr:
			object := c.expr(t.Object)
			stores[i] = storeField(len(parts), object.from)
			parts = append(parts, object, c.expr(t.Key))
		}
	}
	c.nodes += len(targets)
	pushValues := c.values(values, len(targets))
	at := c.here()
	return func(f *frame) flow {
		r := f.run
		first := r.top()
		for p := range parts {
			r.push(parts[p].eval(f))
		}
		pushValues(f)
		for p := range parts {
			if parts[p].late {
				r.stack[first+p] = f.local(parts[p].from.index)
			}
		}
		f.at = at
		for _, store := range slices.Backward(stores) {
			store(r, first, r.pop())
		}
		r.setTop(first)
		return flowNext
	}
}

// store assigns a value to one target. first is where the tables and keys of the assignment begin on the stack.
type store func(r *run, first int, value lua.LValue)

func storeVariable(v variable) store {
	switch v.kind {
	case kindLocal:
		return func(r *run, _ int, value lua.LValue) { r.frame.setLocal(v.index, value) }
	case kindUpvalue:
		return func(r *run, _ int, value lua.LValue) { r.frame.upvalues[v.index].LValue = value }
	}
	return func(r *run, _ int, _ lua.LValue) { r.raise(readOnly) }
}

func storeField(part int, from *variable) store {
	return func(r *run, first int, value lua.LValue) {
		r.work(1)
		r.set(r.stack[first+part], r.stack[first+part+1], value, from)
	}
}

// branches compiles an "if" with all its "elseif", which the parser nests.
func (c *compiler) branches(s *ast.IfStmt) statement {
	var conditions []expression
	var blocks []statement
	rest := []ast.Stmt{s}
	for len(rest) == 1 {
		branch, ok := rest[0].(*ast.IfStmt)
		if !ok {
			break
		}
		conditions = append(conditions, c.fold(branch.Condition).eval)
		blocks = append(blocks, c.block(branch.Then))
		rest = branch.Else
	}
	otherwise := c.block(rest)
	return func(f *frame) flow {
		for i, holds := range conditions {
			if lua.LVAsBool(holds(f)) {
				return blocks[i](f)
			}
		}
		return otherwise(f)
	}
}

func (c *compiler) loopBody(stmts []ast.Stmt, names ...string) statement {
	c.loops++
	defer func() { c.loops-- }()
	return c.block(stmts, names...)
}

func (c *compiler) whileLoop(s *ast.WhileStmt) statement {
	holds := c.fold(s.Condition).eval
	body := c.loopBody(s.Stmts)
	return func(f *frame) flow {
		for lua.LVAsBool(holds(f)) {
			if w := body(f); w != flowNext {
				return w.afterLoop()
			}
			f.run.work(1)
		}
		return flowNext
	}
}

// repeatLoop makes the condition a part of the body, since it sees the locals of that.
func (c *compiler) repeatLoop(s *ast.RepeatStmt) statement {
	until := &ast.IfStmt{Condition: s.Condition, Then: []ast.Stmt{&ast.BreakStmt{}}}
	return c.whileLoop(&ast.WhileStmt{Condition: &ast.TrueExpr{}, Stmts: append(s.Stmts, until)})
}

func (c *compiler) numericFor(s *ast.NumberForStmt) statement {
	if s.Step == nil {
		s.Step = &ast.NumberExpr{Value: "1"}
	}
	pushBounds := c.values([]ast.Expr{s.Init, s.Limit, s.Step}, 3)
	at := c.here()
	body := c.loopBody(s.Stmts, s.Name)
	return func(f *frame) flow {
		pushBounds(f)
		r := f.step(at)
		i, limit, step := r.popBounds()
		i -= step // Lua begins so, which can round a fraction
		for i += step; step > 0 && i <= limit || !(step > 0) && i >= limit; i += step {
			r.work(1)
			r.push(lua.LNumber(i))
			if w := body(f); w != flowNext {
				return w.afterLoop()
			}
		}
		return flowNext
	}
}

func (r *run) popBounds() (initial, limit, step float64) {
	var bounds [3]float64
	first := r.top() - len(bounds)
	for i, name := range [...]string{"initial value", "limit", "step"} {
		n, ok := toNumber(r.stack[first+i])
		if !ok {
			r.raise("'for' %s must be a number", name)
		}
		bounds[i] = n
	}
	r.setTop(first)
	return bounds[0], bounds[1], bounds[2]
}

func (c *compiler) genericFor(s *ast.GenericForStmt) statement {
	at := c.here()
	at.callee = &variable{kind: kindLocal, name: "(for generator)"}
	pushIterator := c.values(s.Exprs, 3)
	body := c.loopBody(s.Stmts, s.Names...)
	names := len(s.Names)
	return func(f *frame) flow {
		r := f.run
		first := r.top()
		pushIterator(f)
		control, state, iterator := r.pop(), r.pop(), r.pop()
		for {
			r.push(iterator, state, control)
			f.step(at).invoke(first, nil)
			r.setTop(first + names)
			control = r.stack[first]
			if control == lua.LNil {
				r.setTop(first)
				return flowNext
			}
			if w := body(f); w != flowNext {
				return w.afterLoop()
			}
		}
	}
}

func (c *compiler) returns(exprs []ast.Expr) statement {
	if len(exprs) == 1 {
		if call, ok := exprs[0].(*ast.FuncCallExpr); ok && !call.AdjustRet {
			return returning(c.prepareCall(call), flowTailCall)
		}
	}
	return returning(c.list(exprs), flowReturn)
}

func returning(pushAll func(*frame), w flow) statement {
	return func(f *frame) flow {
		f.results = f.run.top()
		pushAll(f)
		return w
	}
}
