package session

import (
	"bytes"
	"context"
	"runtime"
	"sync/atomic"

	"github.com/ringkv/ringkv/api/redis/catalog"
	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/keyformat"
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
	script       scriptArg
	selects      bool // it chooses the database of the commands behind it
	watches      bool // all its arguments are keys that it reads
	opens        bool // it begins a transaction
	executes     bool // it runs the queued commands, which have been checked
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

// scriptArg is what the first argument of a command says about a script.
type scriptArg uint8

const (
	noScript scriptArg = iota
	scriptSource
	scriptDigest
)

func ownCommands() []handler {
	return []handler{
		{name: "hello", arity: -1, run: (*Session).hello, inMulti: notAllowed, forStrangers: true},
		{name: "auth", arity: -2, run: (*Session).auth, inMulti: notAllowed, forStrangers: true},
		{name: "quit", arity: -1, run: (*Session).leave, inMulti: runsAtOnce, forStrangers: true},
		{name: "select", arity: 2, run: (*Session).selectDB, selects: true},
		{name: "info", arity: -1, run: (*Session).info},
		{name: "client", arity: -2},
		{name: "client|setname", arity: 3, run: (*Session).setName},

		{name: "multi", arity: 1, run: (*Session).begin, inMulti: runsAtOnce, opens: true},
		{name: "exec", arity: 1, run: (*Session).exec, inMulti: runsAtOnce, executes: true, usesKeys: true, mayWrite: true},
		{name: "discard", arity: 1, run: (*Session).discard, inMulti: runsAtOnce},
		{name: "watch", arity: -2, run: (*Session).watch, inMulti: runsAtOnce, watches: true, usesKeys: true},
		{name: "unwatch", arity: 1, run: (*Session).unwatch},

		{name: "eval", arity: -3, run: (*Session).runAlone, script: scriptSource, usesKeys: true, mayWrite: true},
		{name: "evalsha", arity: -3, run: (*Session).runAlone, script: scriptDigest, usesKeys: true, mayWrite: true},
		{name: "script", arity: -2},
		{name: "script|load", arity: 3, run: (*Session).loadScript},
		{name: "script|exists", arity: -3, run: (*Session).scriptsExist},

		{name: "scan", arity: -2, run: (*Session).scan, inMulti: notAllowed, usesKeys: true},
		{name: "keys", arity: 2, run: (*Session).listKeys, inMulti: notAllowed, usesKeys: true},
		{name: "dbsize", arity: 1, run: (*Session).countKeys, inMulti: notAllowed, usesKeys: true},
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

	keys     [][]byte       // of a command of package command, and of WATCH
	access   command.Access // to these; see accessTo
	database keyformat.RedisDatabase
	copied   int64 // memory of the copies that useStoredKeys has made
}

func (c *call) writes() bool { return c.mayWrite || c.access&command.Writes != 0 }

// accessTo returns what the command does with the key at index i of keys.
func (c *call) accessTo(i int) command.Access {
	if i > 0 && c.data != nil && c.data.LaterKeys != 0 {
		return c.data.LaterKeys
	}
	return c.access
}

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

// find returns the call of a command in a database. alone is false in a transaction, a script or a merge. Beside an error the call has
// a handler too, but no keys.
func (c *Commands) find(cmd *resp.Command, database keyformat.RedisDatabase, alone bool) (call, error) {
	found := call{handler: c.lookup(cmd.Args), Command: cmd, database: database}
	if found.handler == nil {
		found.handler = &handler{name: "unknown"}
	}
	var err error
	switch n := len(cmd.Args); {
	case cmd.Skipped != nil:
		return found, cmd.Skipped
	case n < -found.arity, found.arity > 0 && n != found.arity:
		return found, arityError{keyspace.Refusal("wrong number of arguments for '%s' command", found.name)}
	case found.run == nil:
		return found, c.unknownCommand(cmd.Args)
	case found.watches:
		err = found.setKeys(command.AllArgs, command.Reads, false)
	case found.data != nil:
		err = found.setKeys(found.data.Keys, found.data.Access(cmd.Args), alone && found.data.Many != nil)
	}
	return found, err
}

// setKeys finds the keys of c, and checks their number.
func (c *call) setKeys(where command.KeyArgs, access command.Access, many bool) error {
	switch keys := where.Of(c.Args); {
	case !many && len(keys) > keyspace.MaxKeys:
		return keyspace.ErrTooManyKeys
	case len(keys) > keyspace.ManyKeys:
		return keyspace.Refusal("'%s' takes at most %d keys", c.name, keyspace.ManyKeys)
	default:
		c.keys, c.access = keys, access
	}
	c.useStoredKeys(where)
	return nil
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

// permitKeys checks the lengths of a command's keys, and the rights to them.
func (s *Session) permitKeys(c *call) error {
	for i, key := range c.keys {
		err := s.db.CheckKey(key)
		if err == nil && c.accessTo(i)&command.Reads != 0 {
			err = s.client.MayRead(key)
		}
		if err == nil && c.accessTo(i)&command.Writes != 0 {
			err = s.client.MayWrite(key)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
