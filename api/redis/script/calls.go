package script

import (
	"fmt"
	"slices"

	lua "github.com/yuin/gopher-lua"
)

// The bounds of the two stacks of a run. TestStacksAreBounded measures that of Go.
const (
	maxValues = 256 << 10 // locals, arguments and results: 4 MiB
	// maxLevels bounds the recursion of the interpreter. A running call takes callLevels, and one for each statement and expression
	// that it stands in. Half as many fit into stackBytes. Beyond that Go doubles the stack, and the run is charged for it.
	maxLevels  = 52 << 10
	callLevels = 2
	stackBytes = 8 << 20
)

// function is a function of the library. It takes its arguments from l, pushes its results, and returns their number.
type function = func(r *run, l *frame) int

// closure is a function as a value of Lua. It has either native or proto.
type closure struct {
	native   function
	proto    *prototype
	upvalues []*cell
}

func (c *closure) String() string     { return fmt.Sprintf("function: %p", c) }
func (*closure) Type() lua.LValueType { return lua.LTFunction }

func goFunction(fn function) *closure { return &closure{native: fn} }

// cell holds a local that a closure has captured, and takes its place on the stack. So the local outlives its scope however that ends.
type cell struct{ lua.LValue }

// frame is a call that is running.
type frame struct {
	run       *run
	caller    *frame
	inner     *frame // reused for each call that this one makes
	upvalues  []*cell
	at        *site // the running instruction; nil in a function of the library
	base      int   // where the locals, or the arguments of a function of the library, begin on the stack
	args      int   // the number of those arguments, or of the values of "...", which lie below base
	results   int   // see flowReturn
	levels    int   // see maxLevels
	tailCalls int   // how many calls this one has replaced
}

// step counts an instruction that is about to run.
func (f *frame) step(at *site) *run {
	f.at = at
	f.run.work(1)
	return f.run
}

func (f *frame) local(i int) lua.LValue {
	v := f.run.stack[f.base+i]
	if c, ok := v.(*cell); ok {
		return c.LValue
	}
	return v
}

func (f *frame) setLocal(i int, v lua.LValue) {
	if c, ok := f.run.stack[f.base+i].(*cell); ok {
		c.LValue = v
	} else {
		f.run.stack[f.base+i] = v
	}
}

func (f *frame) varargs() []lua.LValue { return f.run.stack[f.base-f.args : f.base] }

func (f *frame) newClosure(p *prototype) *closure {
	f.run.allocate(functionCost + upvalueCost*len(p.captures))
	fn := &closure{proto: p, upvalues: make([]*cell, len(p.captures))}
	for i, v := range p.captures {
		if v.kind == kindUpvalue {
			fn.upvalues[i] = f.upvalues[v.index]
			continue
		}
		slot := &f.run.stack[f.base+v.index]
		c, captured := (*slot).(*cell)
		if !captured {
			c = &cell{*slot}
			*slot = c
		}
		fn.upvalues[i] = c
	}
	return fn
}

func (r *run) top() int { return len(r.stack) }

// push pushes values and returns their number.
func (r *run) push(values ...lua.LValue) int {
	if r.top()+len(values) > maxValues {
		r.refuse("its running calls have more than %d locals and arguments", maxValues)
	}
	grows := r.top()+len(values) > cap(r.stack)
	r.stack = append(r.stack, values...)
	if grows {
		r.take()
	}
	return len(values)
}

func (r *run) pop() lua.LValue {
	v := r.stack[r.top()-1]
	r.stack = r.stack[:r.top()-1]
	return v
}

// setTop drops values or pushes nil until the stack has n values.
func (r *run) setTop(n int) {
	for r.top() < n {
		r.push(lua.LNil)
	}
	r.stack = r.stack[:n]
}

// drop removes the values from position first up to end from the stack.
func (r *run) drop(first, end int) { r.stack = append(r.stack[:first], r.stack[end:]...) }

// apply calls a function and returns its first result.
func (r *run) apply(fn lua.LValue, args ...lua.LValue) lua.LValue {
	first := r.top()
	r.push(fn)
	r.push(args...)
	r.invoke(first, nil)
	r.setTop(first + 1)
	return r.pop()
}

// invoke calls the value at a position of the stack with those above it, and replaces them all by the results.
func (r *run) invoke(first int, from *variable) {
	fn := r.callable(first, from)
	f := r.newFrame()
	if fn.native != nil {
		f.base = first + 1
		f.args = r.top() - f.base
		n := fn.native(r, f)
		f.results = r.top() - n
	} else {
		f.execute(fn, first)
	}
	r.drop(first, f.results)
	r.frame = f.caller
	r.checkTime() // thousands of calls can return without an instruction between them
}

// callable returns the function at a position of the stack. If another value is there, it inserts the __call of that.
func (r *run) callable(first int, from *variable) *closure {
	v := r.stack[first]
	if fn, ok := v.(*closure); ok {
		return fn
	}
	fn, ok := r.metamethod("__call", v).(*closure)
	if !ok {
		r.raiseOperand("call", v, from)
	}
	r.stack = slices.Insert(r.stack, first, lua.LValue(fn))
	return fn
}

func (r *run) newFrame() *frame {
	caller := r.frame
	levels := caller.levels + callLevels
	if caller.at != nil {
		levels += caller.at.depth
	}
	if levels > maxLevels {
		r.refuse("it has too many calls within each other")
	}
	if levels > r.levels {
		r.levels = levels
		r.take()
	}
	if levels > maxLevels/2 && !r.deep {
		r.deep = true
		r.allocate(stackBytes)
	}
	if caller.inner == nil {
		caller.inner = new(frame)
	}
	r.frame = caller.inner
	*r.frame = frame{run: r, caller: caller, inner: r.frame.inner, levels: levels}
	return r.frame
}

// execute runs a function of the script, and those that replace it by tail calls.
func (f *frame) execute(fn *closure, first int) {
	r := f.run
	for ; ; f.tailCalls++ {
		f.bind(fn, first+1)
		switch fn.proto.body(f) {
		case flowReturn:
			return
		case flowNext:
			f.results = r.top()
			return
		}
		fn = r.callable(f.results, f.at.callee)
		if fn.native != nil { // its errors name the line of this frame
			r.invoke(f.results, nil)
			return
		}
		r.drop(first, f.results)
	}
}

// bind turns the arguments, which begin at a position of the stack, into the parameters of fn.
func (f *frame) bind(fn *closure, first int) {
	r, p := f.run, fn.proto
	f.upvalues = fn.upvalues
	f.base = first
	f.args = 0
	if p.variadic && r.top() > first+p.params {
		f.base = r.top()
		f.args = f.base - first - p.params
		r.push(r.stack[first : first+p.params]...)
	}
	r.setTop(f.base + p.params)
	switch {
	case p.needsArg:
		arg := r.newTable()
		for i, v := range f.varargs() {
			r.setElement(arg, i+1, v)
		}
		r.rawSet(arg, lua.LString("n"), lua.LNumber(f.args))
		r.push(arg)
	case p.variadic:
		r.push(lua.LNil)
	}
}
