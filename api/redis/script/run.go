package script

import (
	"context"
	"fmt"
	"strings"

	lua "github.com/yuin/gopher-lua"

	"github.com/ringkv/ringkv/internal/load/budget"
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

// What a run takes from the pool beside that.
const (
	valueCost = 16                               // a place on its stack
	levelCost = 2 * stackBytes / (maxLevels / 2) // Go's stack, which may just have doubled
	minStep   = 4 << 10
)

// run is one execution of a script.
type run struct {
	ctx        context.Context
	call       Call
	lib        *library
	keys, args *lua.LTable

	stack  []lua.LValue
	frame  *frame // the innermost call
	deep   bool   // see maxLevels
	levels int    // the most that it has had
	taken  int    // bytes of the pool

	instructions, allocated int
	refusal                 error // why the run must end, whatever the script catches

	cleared map[hashedField]bool // see next
	random  *uint64              // nil until the script uses it
}

func newRun(ctx context.Context, call Call) *run {
	return &run{
		ctx: ctx, call: call, lib: sharedLibrary(),
		stack: make([]lua.LValue, 0, 32), frame: new(frame), cleared: make(map[hashedField]bool),
	}
}

// work counts n instructions: operators, calls, rounds of a loop, or steps of a library function.
func (r *run) work(n int) {
	r.instructions += n
	if r.instructions > MaxInstructions {
		r.refuse("it ran more than %d instructions", MaxInstructions)
	}
	r.checkTime()
}

// checkTime ends a run that is out of time. The work between two calls must be linear in the size of the values.
func (r *run) checkTime() {
	if r.ctx.Err() != nil {
		r.end(context.Cause(r.ctx))
	}
}

// allocate charges the run for memory that it is about to take.
func (r *run) allocate(bytes int) {
	if bytes > MaxAllocated-r.allocated {
		r.refuse("it allocated more than %d MiB", MaxAllocated>>20)
	}
	r.allocated += bytes
	r.take()
}

// take takes the memory of the values and of both stacks from the pool, in steps.
func (r *run) take() {
	need := min(r.allocated+cap(r.stack)*valueCost+r.levels*levelCost, MaxMemory)
	if need <= r.taken {
		return
	}
	more := min(need+need/2+minStep, MaxMemory) - r.taken
	r.taken += more
	if err := budget.Of(r.ctx).Take(int64(more)); err != nil {
		r.end(err)
	}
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
	panic(err)
}

func (r *run) refuse(format string, args ...any) {
	r.end(fmt.Errorf("%w: %s", ErrRefused, fmt.Sprintf(format, args...)))
}
