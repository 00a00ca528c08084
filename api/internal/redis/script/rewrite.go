package script

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/yuin/gopher-lua/ast"
)

const (
	// maxDepth bounds the depth of the syntax tree. The compiler recurses, and folds constants in quadratic time.
	maxDepth = 1000
	// maxFunctions bounds the memory of the compiler, which takes 20 KiB for each function.
	maxFunctions = 500
	// fieldsPerStep is how many fields of a table constructor one step takes. A function has only 200 registers for arguments.
	fieldsPerStep = 8
)

// rewriter replaces what gopher-lua would do without a check, or wrongly, by calls of the steps in steps.go:
//
//	t[k] = v      (set)(t, k, v)
//	a, b = b, a   do local x, y = b, a; b = y; a = x end
//	t[k]          (get)(t, k), unless k is a constant string
//	{v, [k] = w}  (table)("vk", v, k, w)
//	a .. b .. c   (concat)(a, b, c)
//	function      (function)(function)
//	for i = a, b  for i = (number)(a), (number)(b)
type rewriter struct {
	depth, functions int
	err              error
}

// enter reports whether the rewriter may descend into n. The caller must call leave in either case.
func (w *rewriter) enter(n ast.PositionHolder) bool {
	if w.depth++; w.depth > maxDepth {
		w.fail(n, "chunk has too many syntax levels")
	}
	return w.err == nil
}

func (w *rewriter) leave() { w.depth-- }

func (w *rewriter) fail(n ast.PositionHolder, reason string) {
	w.err = cmp.Or(w.err, fmt.Errorf("%s:%d: %s", chunkName, n.Line(), reason))
}

func (w *rewriter) block(stmts []ast.Stmt) (out []ast.Stmt) {
	for _, s := range stmts {
		if local, ok := s.(*ast.LocalAssignStmt); ok && isLocalFunction(local) { // its name is in scope in its body
			out = append(out, at(s, &ast.LocalAssignStmt{Names: local.Names}))
			s = at(s, &ast.AssignStmt{Lhs: []ast.Expr{name(s, local.Names[0])}, Rhs: local.Exprs})
		}
		out = append(out, w.stmt(s))
	}
	return out
}

func isLocalFunction(s *ast.LocalAssignStmt) bool {
	if len(s.Names) != 1 || len(s.Exprs) != 1 {
		return false
	}
	_, ok := s.Exprs[0].(*ast.FunctionExpr)
	return ok
}

func (w *rewriter) stmt(stmt ast.Stmt) ast.Stmt {
	defer w.leave()
	if !w.enter(stmt) {
		return stmt
	}
	switch s := stmt.(type) {
	case *ast.AssignStmt:
		return w.assignment(s)
	case *ast.FuncDefStmt:
		return w.assignment(definition(s))
	case *ast.LocalAssignStmt:
		s.Exprs = w.exprs(s.Exprs...)
	case *ast.FuncCallStmt:
		s.Expr = w.expr(s.Expr)
	case *ast.DoBlockStmt:
		s.Stmts = w.block(s.Stmts)
	case *ast.WhileStmt:
		s.Condition, s.Stmts = w.expr(s.Condition), w.block(s.Stmts)
	case *ast.RepeatStmt:
		s.Condition, s.Stmts = w.expr(s.Condition), w.block(s.Stmts)
	case *ast.IfStmt:
		s.Condition, s.Then, s.Else = w.expr(s.Condition), w.block(s.Then), w.block(s.Else)
	case *ast.NumberForStmt:
		s.Init, s.Limit, s.Step, s.Stmts = w.number(s.Init), w.number(s.Limit), w.number(s.Step), w.block(s.Stmts)
	case *ast.GenericForStmt:
		s.Exprs, s.Stmts = w.exprs(s.Exprs...), w.block(s.Stmts)
	case *ast.ReturnStmt:
		s.Exprs = w.exprs(s.Exprs...)
	case *ast.BreakStmt:
	default:
		w.fail(s, "Lua 5.1 has no goto and no labels")
	}
	return stmt
}

// definition returns the assignment that "function name() end" stands for.
func definition(s *ast.FuncDefStmt) *ast.AssignStmt {
	target := s.Name.Func
	if target == nil {
		target = at(s, &ast.AttrGetExpr{Object: s.Name.Receiver, Key: text(s, s.Name.Method)})
		s.Func.ParList.Names = append([]string{"self"}, s.Func.ParList.Names...)
	}
	return at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{s.Func}})
}

// assignment evaluates all tables, keys and values before it assigns any, and then assigns from right to left, as Lua 5.1 does.
func (w *rewriter) assignment(s *ast.AssignStmt) ast.Stmt {
	if len(s.Lhs) == 1 && len(s.Rhs) == 1 {
		return w.store(s, s.Lhs[0], w.expr(s.Rhs[0]))
	}
	held := at(s, &ast.LocalAssignStmt{})
	hold := func() ast.Expr {
		held.Names = append(held.Names, "("+strconv.Itoa(len(held.Names))+")")
		return name(s, held.Names[len(held.Names)-1])
	}
	for _, target := range s.Lhs {
		if field, ok := target.(*ast.AttrGetExpr); ok {
			held.Exprs = append(held.Exprs, w.exprs(field.Object, field.Key)...)
			field.Object, field.Key = hold(), hold()
		}
	}
	held.Exprs = append(held.Exprs, w.exprs(s.Rhs...)...)
	stmts := make([]ast.Stmt, 1+len(s.Lhs))
	stmts[0] = held
	for i, target := range s.Lhs {
		stmts[len(s.Lhs)-i] = w.store(s, target, hold())
	}
	return at(s, &ast.DoBlockStmt{Stmts: stmts})
}

func (w *rewriter) store(s ast.Stmt, target, value ast.Expr) ast.Stmt {
	if field, ok := target.(*ast.AttrGetExpr); ok {
		return at(s, &ast.FuncCallStmt{Expr: step(s, stepSet, w.expr(field.Object), w.expr(field.Key), value)})
	}
	return at(s, &ast.AssignStmt{Lhs: []ast.Expr{target}, Rhs: []ast.Expr{value}})
}

func (w *rewriter) exprs(exprs ...ast.Expr) []ast.Expr {
	for i, e := range exprs {
		exprs[i] = w.expr(e)
	}
	return exprs
}

func (w *rewriter) expr(expr ast.Expr) ast.Expr {
	if expr == nil {
		return nil
	}
	defer w.leave()
	if !w.enter(expr) {
		return expr
	}
	switch e := expr.(type) {
	case *ast.NumberExpr: // gopher-lua takes 010 for octal
		n, ok := parseNumber(e.Value)
		if e.Value = strconv.FormatFloat(n, 'e', -1, 64); !ok {
			w.fail(e, "malformed number")
		}
	case *ast.AttrGetExpr:
		if _, constant := e.Key.(*ast.StringExpr); !constant {
			return step(e, stepGet, w.exprs(e.Object, e.Key)...)
		}
		e.Object = w.expr(e.Object)
	case *ast.TableExpr:
		return w.table(e)
	case *ast.StringConcatOpExpr:
		return w.concat(e)
	case *ast.FunctionExpr:
		if w.functions++; w.functions > maxFunctions {
			w.fail(e, fmt.Sprintf("a script may have %d functions", maxFunctions))
		}
		e.Stmts = w.block(e.Stmts)
		return step(e, stepFunction, e)
	case *ast.FuncCallExpr:
		e.Func, e.Receiver, e.Args = w.expr(e.Func), w.expr(e.Receiver), w.exprs(e.Args...)
	case *ast.LogicalOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.RelationalOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.ArithmeticOpExpr:
		e.Lhs, e.Rhs = w.expr(e.Lhs), w.expr(e.Rhs)
	case *ast.UnaryMinusOpExpr:
		e.Expr = w.expr(e.Expr)
	case *ast.UnaryNotOpExpr:
		e.Expr = w.expr(e.Expr)
	case *ast.UnaryLenOpExpr:
		e.Expr = w.expr(e.Expr)
	}
	return expr
}

// number rewrites a bound of a loop, which may be a string.
func (w *rewriter) number(e ast.Expr) ast.Expr {
	if e == nil {
		return nil
	}
	return step(e, stepNumber, w.expr(e))
}

func (w *rewriter) concat(e *ast.StringConcatOpExpr) ast.Expr {
	var operands []ast.Expr
	last := ast.Expr(e)
	for next, ok := e, true; ok; next, ok = last.(*ast.StringConcatOpExpr) {
		operands, last = append(operands, next.Lhs), next.Rhs
	}
	return step(e, stepConcat, w.exprs(append(operands, last)...)...)
}

// table returns a chain of calls, (table)(shape, fields…)(shape, fields…), with the shapes that run.fill describes.
func (w *rewriter) table(e *ast.TableExpr) ast.Expr {
	chain := ast.Expr(name(e, stepTable))
	for fields := e.Fields; ; {
		var shape []byte
		args := []ast.Expr{nil}
		for ; len(fields) > 0 && len(shape) < fieldsPerStep; fields = fields[1:] {
			switch f := fields[0]; {
			case f.Key != nil:
				shape, args = append(shape, shapeKey), append(args, w.exprs(f.Key, f.Value)...)
			case len(fields) == 1:
				shape, args = append(shape, shapeRest), append(args, w.expr(f.Value))
			default:
				shape, args = append(shape, shapeValue), append(args, w.expr(f.Value))
			}
		}
		if len(fields) > 0 {
			shape = append(shape, shapeMore)
		}
		args[0] = text(e, string(shape))
		if chain = at(e, &ast.FuncCallExpr{Func: chain, Args: args, AdjustRet: true}); len(fields) == 0 {
			return chain
		}
	}
}

// step returns a call of a step with one result. Each argument has one value, also the last.
func step(n ast.PositionHolder, which string, args ...ast.Expr) ast.Expr {
	switch last := args[len(args)-1].(type) {
	case *ast.FuncCallExpr:
		last.AdjustRet = true
	case *ast.Comma3Expr:
		last.AdjustRet = true
	}
	return at(n, &ast.FuncCallExpr{Func: name(n, which), Args: args, AdjustRet: true})
}

func name(n ast.PositionHolder, s string) *ast.IdentExpr  { return at(n, &ast.IdentExpr{Value: s}) }
func text(n ast.PositionHolder, s string) *ast.StringExpr { return at(n, &ast.StringExpr{Value: s}) }

// at gives a new node the lines of the one that it replaces.
func at[N ast.PositionHolder](old ast.PositionHolder, n N) N {
	n.SetLine(old.Line())
	n.SetLastLine(old.LastLine())
	return n
}
