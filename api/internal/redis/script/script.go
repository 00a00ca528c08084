// Package script runs the Lua scripts of EVAL in gopher-lua. A script reaches nothing but the function that its caller passes to Run: no
// file, no network, and no state of another run. Its instructions and allocations are bounded.
//
// gopher-lua bounds no memory and departs from Lua 5.1 in several places. So Compile rewrites the syntax tree into checked steps
// (rewrite.go, steps.go), and this package has library functions of its own.
package script

import (
	"bytes"
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	lua "github.com/yuin/gopher-lua"
	"github.com/yuin/gopher-lua/parse"

	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

// The bounds of a script.
const (
	MaxSource       = 64 << 10 // bytes
	MaxInstructions = 1_000_000
	MaxAllocated    = 16 << 20 // bytes of strings, tables and functions, whether they are still in use or not

	// MaxMemory is the most that Compile or Run uses. Beside MaxAllocated a run has stacks, and up to 8 bytes for each instruction.
	MaxMemory = 2 * MaxAllocated
)

// ErrRefused is returned when a script exceeds a bound, or uses a part of Lua that is left out.
var ErrRefused = errors.New("the script was refused")

// chunkName is what error messages call a script, as in Redis.
const chunkName = "user_script"

// Script is a compiled script. Any number of goroutines may run it at the same time.
type Script struct {
	proto *lua.FunctionProto
	sha   string
	size  int
}

// Compile compiles a script. The text of an error suits a reply, behind the code ERR.
func Compile(source []byte) (s *Script, err error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("%w: it has %d bytes, and the limit is %d", ErrRefused, len(source), MaxSource)
	}
	defer func() {
		if cause := recover(); cause != nil { // the compiler panics on some trees that its parser accepts
			err = fmt.Errorf("%v", cause)
		}
		if err != nil {
			s, err = nil, fmt.Errorf("Error compiling script (new function): %w", err) //nolint:staticcheck // the words of Redis
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(source), chunkName)
	if err != nil {
		return nil, errors.New(strings.TrimSpace(err.Error()))
	}
	var w rewriter
	if chunk = w.block(chunk); w.err != nil {
		return nil, w.err
	}
	proto, err := lua.Compile(chunk, chunkName)
	if err != nil {
		return nil, err
	}
	return &Script{proto: proto, sha: Digest(source), size: len(source) + trim(proto)}, nil
}

// DigestLen is the length of a result of Digest.
const DigestLen = 2 * sha1.Size

// Digest returns the name of a script: its SHA-1 digest in hexadecimal, in lower case.
func Digest(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// trim frees the spare capacity that the compiler leaves in each function, and returns about how many bytes remain. It also turns off
// the table "arg" of Lua 5.0, which each call would allocate without a check.
func trim(p *lua.FunctionProto) int {
	p.IsVarArg &^= lua.VarArgNeedsArg
	p.Code, p.DbgSourcePositions = slices.Clone(p.Code), slices.Clone(p.DbgSourcePositions)
	size := 8<<10 + 16*len(p.Code) + 96*(len(p.Constants)+len(p.DbgLocals)+len(p.DbgCalls))
	for _, inner := range p.FunctionPrototypes {
		size += trim(inner)
	}
	return size
}

// Size returns about how many bytes of memory s takes. That can be a hundred times the size of its source.
func (s *Script) Size() int { return s.size }

// Call executes a command for a script. A reply that is an error can be caught by the script. A Go error ends the script.
type Call = func(args [][]byte) (resp.Value, error)

// Run runs the script and returns its reply. If the script fails, as it would in Redis, the reply is an error. Run returns a Go error,
// which no script can catch, if call returns one, if ctx ends, or with ErrRefused. The caller must then discard the script's writes.
func (s *Script) Run(ctx context.Context, keys, args [][]byte, call Call) (resp.Value, error) {
	r := newRun(ctx, call)
	defer r.close()
	var reply resp.Value
	_, failure := r.protect(goFunction(func(r *run, l *lua.LState) int {
		r.keys, r.args = r.stringTable(keys), r.stringTable(args)
		l.Push(&lua.LFunction{Env: r.lib.env, Proto: s.proto})
		l.Call(0, 1)
		reply = r.toReply(l.Get(-1), 0)
		return 0
	}))
	switch {
	case r.refusal != nil:
		return resp.Value{}, r.refusal
	case failure != nil:
		return s.failureReply(failure), nil
	}
	return reply, nil
}

var lineOfTrace = regexp.MustCompile(chunkName + `:\d+`)

// failureReply returns the reply for an error that the script has not caught.
func (s *Script) failureReply(failure *lua.ApiError) resp.Value {
	text, ok := stringField(failure.Object, "err")
	if !ok {
		text = "ERR " + describe(failure.Object)
	}
	return resp.Errorf("%s script: %s, on @%s.", text, s.sha, lineOfTrace.FindString(failure.StackTrace))
}
