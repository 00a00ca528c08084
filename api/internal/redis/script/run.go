package script

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	lua "github.com/yuin/gopher-lua"
)

// The stacks of a run take at most maxProtected * (16 * maxRegisters + 100 * maxCalls) bytes, which is 5 MB.
const (
	maxProtected = 16       // calls of pcall within each other
	maxCalls     = 512      // other calls within each other
	maxRegisters = 16 << 10 // of those calls
	maxResults   = 8000     // of unpack and string.byte, as in Lua 5.1
)

// What a run is charged for its values, in bytes, beside the bytes of strings.
const (
	stringCost   = 32
	tableCost    = 640
	slotCost     = 48  // an element of a table's array, with the arrays that it has outgrown
	entryCost    = 192 // any other element
	functionCost = 128
	upvalueCost  = 64
	replyCost    = 64
)

// run is one execution of a script. It is also the interpreter's context: the interpreter calls Done before each instruction, and the
// library's functions find the run there.
type run struct {
	context.Context
	call       Call
	lib        *library
	keys, args *lua.LTable

	threads []*lua.LState // one for each depth of protect
	depth   int

	instructions, allocated int
	refusal                 error // why the run must end, whatever the script catches

	lastKeys map[*lua.LTable]lua.LValue // see next
	random   *rand.Rand                 // nil until the script uses it
}

func newRun(ctx context.Context, call Call) *run {
	return &run{Context: ctx, call: call, lib: sharedLibrary(), lastKeys: make(map[*lua.LTable]lua.LValue)}
}

func (r *run) close() {
	for _, l := range r.threads {
		l.Close()
	}
}

// Done counts an instruction. It returns a closed channel once the run must end.
func (r *run) Done() <-chan struct{} {
	switch r.instructions++; {
	case r.refusal != nil:
	case r.instructions > MaxInstructions:
		r.refusal = fmt.Errorf("%w: it ran more than %d instructions", ErrRefused, MaxInstructions)
	case r.Context.Err() != nil:
		r.refusal = context.Cause(r.Context)
	default:
		return nil
	}
	closed := make(chan struct{})
	close(closed)
	return closed
}

func (r *run) Err() error { return r.refusal }

// work counts n steps of a library function as instructions.
func (r *run) work(n int) {
	if r.instructions += n - 1; r.Done() != nil {
		r.end(r.refusal)
	}
}

// allocate charges the run for memory that it is about to take.
func (r *run) allocate(bytes int) {
	if bytes > MaxAllocated-r.allocated {
		r.refuse("it allocated more than %d MiB", MaxAllocated>>20)
	}
	r.allocated += bytes
}

// newString charges the run for a string that is small, or no larger than one that it has already.
func (r *run) newString(s string) lua.LString {
	r.allocate(stringCost + len(s))
	return lua.LString(s)
}

// join returns the concatenation of parts.
func (r *run) join(parts []string, separator string) lua.LString {
	r.allocate(stringCost)
	for _, p := range parts {
		r.allocate(len(p) + len(separator))
	}
	return lua.LString(strings.Join(parts, separator))
}

// end ends the run with an error that the script cannot catch. It does not return.
func (r *run) end(err error) {
	r.refusal = err
	r.raise("refused")
}

func (r *run) refuse(format string, args ...any) {
	r.end(fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...)))
}

// raise raises a Lua error. It does not return.
func (r *run) raise(format string, args ...any) { r.thread().RaiseError(format, args...) }

func (r *run) thread() *lua.LState { return r.threads[r.depth-1] }

// apply calls a function of the script, and returns its first result.
func (r *run) apply(fn lua.LValue, args ...lua.LValue) lua.LValue {
	l := r.thread()
	push(l, fn)
	l.Call(push(l, args...), 1)
	defer l.Pop(1)
	return l.Get(-1)
}

// protect calls a function and catches its error. It uses another thread, because at an error gopher-lua detaches the local variables of
// the whole thread from their closures, also in the functions that go on.
func (r *run) protect(fn lua.LValue, args ...lua.LValue) (results []lua.LValue, failure *lua.ApiError) {
	if r.depth == maxProtected {
		r.refuse("it has more than %d calls of pcall within each other", maxProtected-1)
	}
	if r.depth == len(r.threads) {
		r.threads = append(r.threads, r.newThread())
	}
	r.depth++
	defer func() { r.depth-- }()
	l := r.thread()
	l.SetTop(0)
	push(l, fn)
	if !errors.As(l.PCall(push(l, args...), lua.MultRet, nil), &failure) {
		return arguments(l, 1), nil
	}
	text, _ := failure.Object.(lua.LString)
	if r.refusal == nil && (failure.Type == lua.ApiErrorPanic || strings.HasSuffix(string(text), "registry overflow")) {
		r.refusal = fmt.Errorf("%w: it went beyond the limits of the interpreter: %s", ErrRefused, strings.TrimSpace(string(text)))
	}
	return nil, failure
}

func (r *run) newThread() *lua.LState {
	l := lua.NewState(lua.Options{
		SkipOpenLibs: true, CallStackSize: maxCalls, MinimizeStackMemory: true,
		RegistrySize: 128, RegistryGrowStep: 1024, RegistryMaxSize: maxRegisters,
	})
	l.SetMetatable(lua.LString(""), r.lib.stringMeta)
	l.SetContext(r)
	return l
}

// function is a function of the library. It takes its arguments from l, pushes its results, and returns their number.
type function = func(r *run, l *lua.LState) int

func goFunction(fn function) *lua.LFunction {
	return &lua.LFunction{IsG: true, GFunction: func(l *lua.LState) int { return fn(l.Context().(*run), l) }}
}

// push pushes values and returns their number.
func push(l *lua.LState, values ...lua.LValue) int {
	for _, v := range values {
		l.Push(v)
	}
	return len(values)
}

// arguments returns the arguments from the given position on, which counts from 1.
func arguments(l *lua.LState, first int) (values []lua.LValue) {
	for i := first; i <= l.GetTop(); i++ {
		values = append(values, l.Get(i))
	}
	return values
}
