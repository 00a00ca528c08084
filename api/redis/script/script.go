// Package script runs the Lua scripts of EVAL. A script reaches nothing but the function that its caller passes to Run: no file, no
// network, and no state of another run. Its instructions and allocations are bounded.
//
// The parser, the values and the tables are those of gopher-lua. This package interprets the syntax tree, and has a library of its own.
// DESIGN.md in the parent directory says why.
package script

import (
	"bytes"
	"context"
	"crypto/sha1"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"github.com/yuin/gopher-lua/ast"
	"github.com/yuin/gopher-lua/parse"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// The bounds of a script.
const (
	MaxSource       = 64 << 10 // bytes
	MaxInstructions = 1_000_000
	MaxAllocated    = 16 << 20 // bytes of strings, tables and functions, whether they are still in use or not

	// MaxMemory is the most that Compile or Run uses. Beside MaxAllocated a run has stacks: see maxValues and maxLevels.
	MaxMemory = 2 * MaxAllocated
)

// ErrRefused is returned when a script exceeds a bound, or uses a part of Lua that is left out.
var ErrRefused = errors.New("the script was refused")

// chunkName is what error messages call a script, as in Redis.
const chunkName = "user_script"

// Script is a compiled script. Any number of goroutines may run it at the same time.
type Script struct {
	// Hint is for the caller: what it has learned from the last run.
	Hint atomic.Uint64

	proto    *prototype
	noWrites bool
	sha      string
	size     int
}

// Compile compiles a script. The text of an error suits a reply, behind the code ERR.
func Compile(source []byte) (s *Script, err error) {
	if len(source) > MaxSource {
		return nil, fmt.Errorf("%w: it is %d bytes long, and the limit is %d", ErrRefused, len(source), MaxSource)
	}
	code, noWrites, err := cutShebang(source)
	if err != nil {
		return nil, err
	}
	defer func() {
		if cause := recover(); cause != nil { // see compiler.fail
			err = fmt.Errorf("%v", cause)
		}
		if err != nil {
			s, err = nil, fmt.Errorf("Error compiling script (new function): %w", err) //nolint:staticcheck // the words of Redis
		}
	}()
	chunk, err := parse.Parse(bytes.NewReader(code), chunkName)
	if err != nil {
		return nil, errors.New(strings.TrimSpace(err.Error()))
	}
	if err := checkEscapes(code); err != nil {
		return nil, err
	}
	var c compiler
	proto := c.function(&ast.ParList{}, chunk)
	return &Script{proto: proto, noWrites: noWrites, sha: Digest(source), size: len(source) + nodeSize*c.nodes}, nil
}

// cutShebang removes a first line such as "#!lua flags=no-writes". Its line break stays, so that errors name the right lines.
//
//nolint:staticcheck // the words of Redis
func cutShebang(source []byte) (code []byte, noWrites bool, err error) {
	if !bytes.HasPrefix(source, []byte("#!")) {
		return source, false, nil
	}
	end := bytes.IndexByte(source, '\n')
	if end < 0 {
		return nil, false, errors.New("Invalid script shebang")
	}
	words := strings.Fields(string(source[:end]))
	if words[0] != "#!lua" {
		return nil, false, fmt.Errorf("Unexpected engine in script shebang: %s", words[0])
	}
	for _, option := range words[1:] {
		flags, ok := strings.CutPrefix(option, "flags=")
		if !ok {
			return nil, false, fmt.Errorf("Unknown lua shebang option: %s", option)
		}
		for flag := range strings.SplitSeq(flags, ",") {
			switch flag {
			case "no-writes":
				noWrites = true
			case "", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys": // for states that the port never has
			default:
				return nil, false, fmt.Errorf("Unexpected flag in script shebang: %s", flag)
			}
		}
	}
	return source[end:], noWrites, nil
}

// NoWrites reports whether the script has the flag no-writes. The Call of its runs must then answer each write with an error.
func (s *Script) NoWrites() bool { return s.noWrites }

// DigestLen is the length of a result of Digest.
const DigestLen = 2 * sha1.Size

// Digest returns the name of a script: its SHA-1 digest in hexadecimal, in lower case.
func Digest(source []byte) string {
	sum := sha1.Sum(source)
	return hex.EncodeToString(sum[:])
}

// Size returns about how many bytes of memory s takes. That can be a hundred times the size of its source.
func (s *Script) Size() int { return s.size }

// Call executes a command for a script. A reply that is an error can be caught by the script. A Go error ends the script.
type Call = func(args [][]byte) (resp.Value, error)

// Run runs the script and returns its reply. If the script fails, as it would in Redis, the reply is an error. Run returns a Go error,
// which no script can catch, if call returns one, if ctx ends, or with ErrRefused. The caller must then discard the script's writes.
//
// Run takes memory from the claim of ctx as the script needs it, and returns the errors of budget.Claim.Take. After those the claim
// still counts the memory, so that budget.Claim.Run knows how much to wait for.
func (s *Script) Run(ctx context.Context, keys, args [][]byte, call Call) (reply resp.Value, err error) {
	r := newRun(ctx, call)
	defer func() {
		traffic.Of(ctx).Computed(r.instructions)
		if r.refusal != nil {
			_ = recover() // of run.end
			err = r.refusal
		}
		if claim := budget.Of(ctx); !errors.Is(err, budget.ErrExhausted) {
			claim.Reuse(claim.Bytes() - int64(r.taken))
		}
	}()
	r.checkTime()
	r.keys, r.args = r.stringTable(keys), r.stringTable(args)
	r.push(&closure{proto: s.proto})
	if e := r.protect(0); e != nil {
		return s.failureReply(e), nil
	}
	r.setTop(1)
	return r.toReply(r.pop(), 0), nil
}

// failureReply returns the reply for an error that the script has not caught.
func (s *Script) failureReply(e *failure) resp.Value {
	text, ok := stringField(e.value, "err")
	if !ok {
		text = "ERR " + describe(e.value)
	}
	return resp.Errorf("%s script: %s, on @%s:%d.", cString(text), s.sha, chunkName, e.line)
}
