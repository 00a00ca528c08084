// Package command has the commands of the Redis port that scripts may call too: those on strings, keys and collections. Each is a
// function of its arguments and a keyspace.View, with the replies and errors of Redis 7.0. Some also have a form that reads nothing.
package command

import (
	"context"
	"slices"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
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

// Spec describes a command.
type Spec struct {
	Name string // in lower case
	// Arity is the number of Args, or its negated minimum. The functions below rely on it.
	Arity int
	// Run executes the command.
	Run func(*keyspace.View, Args) resp.Value
	// Blind returns the command as a blind write, and false if these arguments need Run. It may be nil.
	Blind func(Args) (keyspace.Blind, bool)
	// Many executes the command with more than keyspace.MaxKeys, outside transactions and scripts. It may be nil.
	Many func(context.Context, *keyspace.DB, Args) (resp.Value, error)
	// Keys says which arguments are keys.
	Keys KeyArgs
	// LaterKeys, if not 0, replaces Access for all keys but the first.
	LaterKeys Access

	access   Access
	accessOf func(Args) Access // if that depends on the arguments
	stores   func(Args) bool   // see Stores; nil means never
}

// All returns all commands.
func All() []Spec {
	return slices.Concat(stringCommands(), keyCommands(), hashCommands(), setCommands(), sortedSetCommands(), keylessCommands())
}

// Access returns what the command does with each of its keys; 0 if it has none.
func (s *Spec) Access(args Args) Access {
	if s.accessOf != nil {
		return s.accessOf(args)
	}
	return s.access
}

// Stores reports whether the command is an unconditional SET, MSET, HSET, SADD or ZADD, in any spelling. Imports consist of these.
func (s *Spec) Stores(args Args) bool { return s.stores != nil && s.stores(args) }

func always(Args) bool { return true }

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

func parseInts(a, b []byte) (x, y int64, ok bool) {
	x, okX := resp.ParseInt(a)
	y, okY := resp.ParseInt(b)
	return x, y, okX && okY
}

// fromStart converts an index that counts from the end of n elements if it is negative. The result may be outside them.
func fromStart(i, n int64) int64 {
	if i < 0 {
		return i + n
	}
	return i
}

// between returns the elements of list whose indexes are from first to last.
func between[T any](list []T, first, last int64) []T {
	first, last = max(first, 0), min(last, int64(len(list))-1)
	if first > last {
		return nil
	}
	return list[first : last+1]
}
