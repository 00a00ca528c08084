package script

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/ast"
)

const (
	maxDepth  = 1000 // of the syntax tree, over which the compiler recurses
	maxLocals = 200  // in scope in one function, as in Lua 5.1
	nodeSize  = 100  // about the bytes that a compiled statement or expression takes

	// maxUpvalues bounds those of all functions together. One use of a local adds an upvalue to each function in between.
	maxUpvalues = 100_000
)

// prototype is a compiled function of a script.
type prototype struct {
	params   int
	variadic bool
	needsArg bool       // it uses the table "arg" of Lua 5.0 in place of "..."
	captures []variable // its upvalues, as the enclosing function knows them
	body     statement
}

// kind is what error messages call a variable.
type kind string

const (
	kindLocal   kind = "local"
	kindUpvalue kind = "upvalue"
	kindGlobal  kind = "global"
	kindField   kind = "field"
	kindMethod  kind = "method"
)

// variable says where a value comes from.
type variable struct {
	kind  kind
	name  string
	index int // among the locals or the upvalues
}

// site is the place of an instruction in the source.
type site struct {
	line   int
	depth  int       // of the syntax tree within its function; a loop counts twice, as it takes more of the stack
	callee *variable // of a call, if it has a name
}

// compiler turns each node of a syntax tree into a Go closure that executes it. It reports an error by a panic, which Compile recovers.
type compiler struct {
	*scope
	line, depth, nodes, upvalues int
}

// scope is the function that is being compiled.
type scope struct {
	outer             *scope
	proto             *prototype
	locals            []string       // in scope, in the order of the stack
	captured          map[string]int // the index of each upvalue
	firstDepth, loops int
	usesArg, usesDots bool
	zero              lua.LValue // see compiler.intern
}

func (c *compiler) fail(format string, args ...any) {
	panic(fmt.Sprintf("%s:%d: %s", chunkName, c.line, fmt.Sprintf(format, args...)))
}

func (c *compiler) enter(n ast.PositionHolder) {
	c.line = max(c.line, n.Line())
	c.nodes++
	c.depth++
	if c.depth > maxDepth {
		c.fail("chunk has too many syntax levels")
	}
}

func (c *compiler) leave() { c.depth-- }

// here returns the site behind what has been compiled last.
func (c *compiler) here() *site { return &site{line: c.line, depth: c.depth - c.firstDepth + c.loops} }

func (c *compiler) declare(names ...string) {
	c.locals = append(c.locals, names...)
	if len(c.locals) > maxLocals {
		c.fail("a function has more than %d local variables", maxLocals)
	}
}

// resolve finds the variable with a name. A local of an enclosing function becomes an upvalue of all functions in between.
func (c *compiler) resolve(s *scope, name string) variable {
	if s == nil {
		return variable{kindGlobal, name, 0}
	}
	for i, local := range slices.Backward(s.locals) {
		if local == name {
			s.usesArg = s.usesArg || s.proto.variadic && i == s.proto.params
			return variable{kindLocal, name, i}
		}
	}
	if i, ok := s.captured[name]; ok {
		return variable{kindUpvalue, name, i}
	}
	outer := c.resolve(s.outer, name)
	if outer.kind == kindGlobal {
		return outer
	}
	c.upvalues++
	if c.upvalues > maxUpvalues {
		c.fail("the functions have more than %d upvalues in all", maxUpvalues)
	}
	s.captured[name] = len(s.proto.captures)
	s.proto.captures = append(s.proto.captures, outer)
	return variable{kindUpvalue, name, s.captured[name]}
}

func (c *compiler) function(params *ast.ParList, body []ast.Stmt) *prototype {
	p := &prototype{params: len(params.Names), variadic: params.HasVargs}
	c.scope = &scope{outer: c.scope, proto: p, captured: make(map[string]int), firstDepth: c.depth}
	c.declare(params.Names...)
	if p.variadic {
		c.declare("arg")
	}
	p.body = c.statements(body)
	p.needsArg = c.usesArg && !c.usesDots
	c.nodes += 1 + len(p.captures)/2
	c.scope = c.outer
	return p
}
