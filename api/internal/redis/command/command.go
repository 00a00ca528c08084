// Package command has the commands of the Redis port that scripts may call too: those on strings, keys, hashes and sets. Each is a
// function of its arguments and a keyspace.View, with the replies and errors of Redis 7.0. Some also have a form that reads nothing.
package command

import (
	"slices"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

// Args are the name and the arguments of a command.
type Args = [][]byte

// Access is what a command does with its keys.
type Access uint8

// The parts of an Access.
const (
	Reads    Access = 1 << iota // it returns what is stored, or computes from that: it needs the right to read
	Writes                      // it needs the right to write
	Inspects                    // it looks at the key, if only to learn whether it exists

	read   = Reads | Inspects
	update = Reads | Writes | Inspects
	change = Writes | Inspects
)

// keyArgs says which arguments are keys.
type keyArgs uint8

const (
	firstArg keyArgs = iota
	noArg
	allArgs
	everyOtherArg
)

// Spec describes a command.
type Spec struct {
	Name string // in lower case
	// Arity is the number of Args, or its negated minimum. The functions below rely on it.
	Arity int
	// Run executes the command.
	Run func(*keyspace.View, Args) resp.Value
	// Blind returns the command as a blind write, and false if these arguments need Run. It may be nil.
	Blind func(Args) (keyspace.Blind, bool)

	keys     keyArgs
	access   Access
	accessOf func(Args) Access // if that depends on the arguments
}

// All returns all commands.
func All() []Spec {
	return slices.Concat(stringCommands(), keyCommands(), hashCommands(), setCommands(), keylessCommands())
}

// Keys returns the keys among args. The caller must not change the slice.
func (s *Spec) Keys(args Args) (keys [][]byte) {
	switch s.keys {
	case firstArg:
		keys = args[1:2:2]
	case allArgs:
		keys = slices.Clip(args[1:])
	case everyOtherArg:
		for i := 1; i < len(args); i += 2 {
			keys = append(keys, args[i])
		}
	case noArg:
	}
	return keys
}

// Access returns what the command does with each of its keys; 0 if it has none.
func (s *Spec) Access(args Args) Access {
	if s.accessOf != nil {
		return s.accessOf(args)
	}
	return s.access
}

// Replies that many commands have.
//
//nolint:gochecknoglobals // constants
var (
	OK         = resp.Simple("OK")
	ErrSyntax  = resp.Error("ERR syntax error")
	ErrInteger = resp.Error("ERR value is not an integer or out of range")

	errWrongType = resp.Error("WRONGTYPE Operation against a key holding the wrong kind of value")
	errOverflow  = resp.Error("ERR increment or decrement would overflow")
	null, zero   = resp.Null(), resp.Integer(0)
)

// ErrArity returns the reply to a command with too few or too many arguments.
func ErrArity(name string) resp.Value {
	return resp.Errorf("ERR wrong number of arguments for '%s' command", name)
}

func nameOf(args Args) string { return string(resp.AppendLower(nil, args[0])) }

// sum returns a + b, and false if that overflows.
func sum(a, b int64) (int64, bool) { return a + b, b == 0 || (a+b > a) == (b > 0) }
