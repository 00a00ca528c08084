package session

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
)

// UnsupportedError is the cause of a refusal of something that Redis has. It names no keys and no values.
type UnsupportedError struct{ Command, Reason string }

func (e *UnsupportedError) Error() string { return e.Command + ": " + e.Reason }
func (*UnsupportedError) Unwrap() error   { return api.ErrInvalid }

// unsupported returns a refusal. The reason is for the operator, and the reply for the client.
func unsupported(name, reason, reply string) error {
	return &keyspace.Error{Code: keyspace.Refused, Reason: reply, Cause: &UnsupportedError{name, reason}}
}

func (c *Commands) unknownCommand(args command.Args) error {
	const shown = 128 // bytes, as in Redis

	if len(args) > 1 && c.lookup(args[:1]) != nil { // only the subcommand is unknown
		args = append(command.Args{bytes.Join(args[:2], []byte(" "))}, args[2:]...)
	}
	var quoted strings.Builder
	for i := 1; i < len(args) && quoted.Len() < shown; i++ {
		fmt.Fprintf(&quoted, "'%s' ", args[i][:min(len(args[i]), shown-quoted.Len())])
	}
	name := string(args[0][:min(len(args[0]), shown)])
	reply := fmt.Sprintf("unknown command '%s', with args beginning with: %s", name, &quoted)
	return unsupported(strings.ToUpper(name), "ringkv does not have it", reply)
}
