package session

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/internal/feature"
)

// UnsupportedError is the cause of a refusal of something that Redis has. It names no keys and no values.
type UnsupportedError struct{ Command, Reason string }

func (e *UnsupportedError) Error() string { return e.Command + ": " + e.Reason }
func (*UnsupportedError) Unwrap() error   { return api.ErrInvalid }

// unsupported returns a refusal. The reason is for the operator, and the reply for the client.
func unsupported(name, reason, reply string) error {
	return &keyspace.Error{Code: keyspace.Refused, Reason: reply, Cause: &UnsupportedError{name, reason}}
}

var errNoLevel = keyspace.Abort("this node does not know the feature level of its cluster yet")

// requireLevel returns an error if the cluster is below the feature level that something needs.
func (c *Commands) requireLevel(needed feature.Level, what string) error {
	switch level := c.db.Level(); {
	case level >= needed:
		return nil
	case level == 0: // the node has not joined
		return errNoLevel
	}
	const reason = `the upgrade of the cluster is not finished: when all members run the new build, wait an hour or run "ringkv upgrade finish"`
	return unsupported(what, reason, what+" is refused, because "+reason)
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
