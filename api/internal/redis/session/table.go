package session

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/ringkv/ringkv/api/internal/redis/catalog"
	"github.com/ringkv/ringkv/api/internal/redis/command"
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

// Commands is what all sessions of a node share. It is safe for concurrent use.
type Commands struct {
	db       *keyspace.DB
	catalog  *catalog.Catalog
	flush    bool // FLUSHDB is allowed
	byName   map[string]*handler
	scripts  chan struct{} // has a token for each running script
	sessions atomic.Int64
}

// handler is a row of the table of commands.
type handler struct {
	name  string // in lower case; a subcommand follows its command and a bar
	arity int    // as in command.Spec
	run   func(*Session, context.Context, *call) (resp.Value, error)
	data  *command.Spec // nil for the commands of this package

	inMulti      inMulti
	usesKeys     bool
	mayWrite     bool // without data
	forStrangers bool // it needs no credential
	audited      bool
}

// inMulti is what happens to a command between MULTI and EXEC.
type inMulti uint8

const (
	isQueued inMulti = iota
	runsAtOnce
	notAllowed
)

// The commands that others treat specially.
const (
	nameMulti   = "multi"
	nameExec    = "exec"
	nameWatch   = "watch"
	nameSelect  = "select"
	nameEval    = "eval"
	nameEvalSHA = "evalsha"
	nameUnknown = "unknown"
)

func ownCommands() []handler {
	return []handler{
		{name: "hello", arity: -1, run: (*Session).hello, inMulti: notAllowed, forStrangers: true},
		{name: "auth", arity: -2, run: (*Session).auth, inMulti: notAllowed, forStrangers: true},
		{name: "quit", arity: -1, run: (*Session).leave, inMulti: runsAtOnce, forStrangers: true},
		{name: nameSelect, arity: 2, run: (*Session).selectDB},
		{name: "info", arity: -1, run: (*Session).info},
		{name: "client", arity: -2},
		{name: "client|setname", arity: 3, run: (*Session).setName},

		{name: nameMulti, arity: 1, run: (*Session).begin, inMulti: runsAtOnce},
		{name: nameExec, arity: 1, run: (*Session).exec, inMulti: runsAtOnce, usesKeys: true, mayWrite: true},
		{name: "discard", arity: 1, run: (*Session).discard, inMulti: runsAtOnce},
		{name: nameWatch, arity: -2, run: (*Session).watch, inMulti: runsAtOnce, usesKeys: true},
		{name: "unwatch", arity: 1, run: (*Session).unwatch},

		{name: nameEval, arity: -3, run: (*Session).runAlone, usesKeys: true, mayWrite: true},
		{name: nameEvalSHA, arity: -3, run: (*Session).runAlone, usesKeys: true, mayWrite: true},
		{name: "script", arity: -2},
		{name: "script|load", arity: 3, run: (*Session).loadScript},
		{name: "script|exists", arity: -3, run: (*Session).scriptsExist},

		{name: "scan", arity: -2, run: (*Session).scan, inMulti: notAllowed, usesKeys: true},
		{name: "keys", arity: 2, run: (*Session).listKeys, inMulti: notAllowed, usesKeys: true},
		{name: "flushdb", arity: -1, run: (*Session).flushDB, inMulti: notAllowed, usesKeys: true, mayWrite: true, audited: true},
	}
}

// NewCommands returns the commands of a node. flush allows FLUSHDB.
func NewCommands(db *keyspace.DB, catalog *catalog.Catalog, flush bool) *Commands {
	c := &Commands{
		db: db, catalog: catalog, flush: flush, byName: make(map[string]*handler),
		scripts: make(chan struct{}, scriptsPerCore*runtime.GOMAXPROCS(0)),
	}
	for _, h := range ownCommands() {
		c.byName[h.name] = &h
	}
	for _, spec := range command.All() {
		usesKeys := spec.Access(make(command.Args, max(spec.Arity, -spec.Arity))) != 0
		c.byName[spec.Name] = &handler{name: spec.Name, arity: spec.Arity, run: (*Session).runAlone, data: &spec, usesKeys: usesKeys}
	}
	return c
}

// call is a command with its handler.
type call struct {
	*handler
	*resp.Command

	keys   [][]byte       // of a command of package command, and of WATCH
	access command.Access // to these
}

func (c *call) writes() bool { return c.mayWrite || c.access&command.Writes != 0 }

// inspected returns the keys that the command looks at.
func (c *call) inspected() [][]byte {
	if c.access&command.Inspects == 0 {
		return nil
	}
	return c.keys
}

// arityError is returned for a command with too few or too many arguments.
type arityError struct{ error }

func (e arityError) Unwrap() error { return e.error }

// find returns the call of a command. Beside an error it has a handler too, but no keys.
func (c *Commands) find(cmd *resp.Command) (call, error) {
	found := call{handler: c.lookup(cmd.Args), Command: cmd}
	if found.handler == nil {
		found.handler = &handler{name: nameUnknown}
	}
	switch n := len(cmd.Args); {
	case cmd.Skipped != nil:
		return found, cmd.Skipped
	case n < -found.arity, found.arity > 0 && n != found.arity:
		return found, arityError{keyspace.Refusal("wrong number of arguments for '%s' command", found.name)}
	case found.run == nil:
		return found, c.unknownCommand(cmd.Args)
	case found.data != nil:
		found.keys, found.access = found.data.Keys(cmd.Args), found.data.Access(cmd.Args)
	case found.name == nameWatch:
		found.keys, found.access = cmd.Args[1:], command.Reads
	}
	return found, nil
}

func (c *Commands) lookup(args command.Args) *handler {
	const longestWord = 16
	var space [2*longestWord + 1]byte
	if len(args) == 0 || len(args[0]) > longestWord || bytes.IndexByte(args[0], '|') >= 0 {
		return nil
	}
	name := resp.AppendLower(space[:0], args[0])
	h := c.byName[string(name)]
	if h == nil || h.run != nil || len(args) == 1 {
		return h
	}
	if len(args[1]) > longestWord {
		return nil
	}
	return c.byName[string(resp.AppendLower(append(name, '|'), args[1]))]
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
	return keyspace.Refusal("unknown command '%s', with args beginning with: %s", args[0][:min(len(args[0]), shown)], &quoted)
}

// permitKeys checks the number and the lengths of a command's keys, and the rights to them.
func (s *Session) permitKeys(c *call) error {
	if len(c.keys) > keyspace.MaxKeys {
		return keyspace.ErrTooManyKeys
	}
	for _, key := range c.keys {
		err := s.db.CheckKey(key)
		if err == nil && c.access&command.Reads != 0 {
			err = s.client.MayRead(key)
		}
		if err == nil && c.access&command.Writes != 0 {
			err = s.client.MayWrite(key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
