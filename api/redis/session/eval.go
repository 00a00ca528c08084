package session

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/script"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/budget"
)

const (
	// scriptsPerCore limits the scripts that compute. It is above 1, so that short ones need not wait for long ones.
	scriptsPerCore = 8
	maxDigests     = 1000 // of SCRIPT EXISTS
)

var errNoScript = &keyspace.Error{Code: keyspace.NoScript, Reason: "No matching script. Please use EVAL."}

// planScript is plan for EVAL and EVALSHA. The declared keys are only a hint: a script may use others, and need not use these.
func (s *Session) planScript(ctx context.Context, c *call, job *keyspace.Job) (step, error) {
	n, ok := resp.ParseInt(c.Args[2])
	switch rest := int64(len(c.Args) - 3); {
	case c.script == scriptDigest && len(c.Args[1]) != script.DigestLen:
		return nil, errNoScript
	case !ok:
		return constant(command.ErrInteger), nil
	case n > rest:
		return constant(resp.Error("ERR Number of keys can't be greater than number of args")), nil
	case n < 0:
		return constant(resp.Error("ERR Number of keys can't be negative")), nil
	case n > keyspace.MaxKeys:
		return nil, keyspace.ErrTooManyKeys
	}
	compiled, err := s.scriptOf(ctx, c)
	if err != nil {
		return nil, err
	}
	keys, args := c.Args[3:3+n], c.Args[3+n:]
	usage := keyspace.Usage(compiled.Hint.Load())
	for i, key := range storedKeys(c.database, keys) {
		if usage.Overwrites(i) || s.db.CheckKey(key) != nil || s.client.MayRead(key) != nil {
			continue
		}
		job.Reads = append(job.Reads, key)
		if usage.Updates(i) && s.client.MayWrite(key) == nil {
			job.Updates = append(job.Updates, key)
		}
	}
	return s.scriptStep(compiled, c.database, keys, args), nil
}

func (s *Session) scriptStep(compiled *script.Script, database keyformat.RedisDatabase, keys, args [][]byte) step {
	return func(v *keyspace.View) (reply resp.Value) {
		ctx := v.Context()
		selected := database // a SELECT holds until the script ends
		v.Fail(s.asScript(ctx, func() (err error) {
			reply, err = compiled.Run(ctx, keys, args, func(args [][]byte) (resp.Value, error) { return s.callFromScript(v, compiled, &selected, args) })
			return err
		}))
		if v.Err() == nil {
			compiled.Hint.Store(uint64(v.Usage(storedKeys(database, keys))))
		}
		return reply
	}
}

// hasScript reports whether c runs a script that this node need not ask others for.
func (s *Session) hasScript(c *call) bool {
	return c.script == scriptSource ||
		c.script == scriptDigest && len(c.Args[1]) == script.DigestLen && s.catalog.Compiled(string(resp.AppendLower(nil, c.Args[1]))) != nil
}

// scriptOf returns the script of EVAL or EVALSHA. One that is missing or does not compile is a refusal, which discards a transaction:
// Redis might have kept it, or compiled it.
func (s *Session) scriptOf(ctx context.Context, c *call) (*script.Script, error) {
	if c.script == scriptSource {
		return s.compile(ctx, script.Digest(c.Args[1]), c.Args[1])
	}
	digest := string(resp.AppendLower(nil, c.Args[1]))
	if compiled := s.catalog.Compiled(digest); compiled != nil {
		return compiled, nil
	}
	source, ok := s.catalog.Source(ctx, digest)
	if !ok {
		return nil, errNoScript
	}
	return s.compile(ctx, digest, source)
}

// compile compiles a script and adds it to the catalog, unless that has it.
func (s *Session) compile(ctx context.Context, digest string, source []byte) (compiled *script.Script, err error) {
	if compiled = s.catalog.Compiled(digest); compiled != nil {
		return compiled, nil
	}
	if err := keyspace.AwaitMemory(ctx, script.MaxMemory, 0); err != nil {
		return nil, err
	}
	err = s.asScript(ctx, func() (err error) {
		if compiled, err = script.Compile(source); err != nil {
			return keyspace.Refusal("%v", err)
		}
		return nil
	})
	claim := budget.Of(ctx)
	claim.Set(claim.Bytes() - script.MaxMemory)
	if err != nil {
		return nil, err
	}
	s.catalog.Add(digest, source, compiled)
	// The command keeps the script, even if the catalog drops it.
	if err := keyspace.AwaitMemory(ctx, int64(compiled.Size()), 0); err != nil {
		return nil, err
	}
	return compiled, nil
}

// asScript calls run once the node has a place for a script.
func (s *Session) asScript(ctx context.Context, run func() error) error {
	if !s.takeScriptPlace(ctx.Done()) {
		return ctx.Err()
	}
	defer func() { <-s.scripts }()
	err := run()
	if errors.Is(err, script.ErrRefused) {
		return keyspace.Refusal("%v", err)
	}
	return err
}

// takeScriptPlace waits for a place for a script. It reports false if canceled is closed first.
func (c *Commands) takeScriptPlace(canceled <-chan struct{}) bool {
	select {
	case c.scripts <- struct{}{}:
		return true
	case <-canceled:
		return false
	}
}

// callFromScript is redis.call.
func (s *Session) callFromScript(v *keyspace.View, from *script.Script, selected *keyformat.RedisDatabase, args command.Args) (resp.Value, error) {
	c, err := s.find(&resp.Command{Args: args}, *selected, false)
	if _, ok := errors.AsType[arityError](err); ok {
		return resp.Error("ERR Wrong number of args calling Redis command from script"), nil
	}
	switch {
	case err != nil:
		return resp.Value{}, err
	case c.selects:
		*selected, err = databaseOf(args)
		return command.OK, err
	case c.data == nil:
		return resp.Value{}, keyspace.Refusal("'%s' is not allowed from scripts", c.name)
	}
	if err := s.permitKeys(&c); err != nil {
		return resp.Value{}, err
	}
	if from.NoWrites() && c.writes() {
		return resp.Error("ERR Write commands are not allowed from read-only scripts."), nil
	}
	if !v.Has(c.inspected()) { // a script that waits for a read leaves its place to another
		<-s.scripts
		defer s.takeScriptPlace(nil)
	}
	v.Prefetch(c.inspected())
	reply := c.data.Run(v, c.Args)
	v.Drop()
	return reply, v.Err()
}

func (s *Session) loadScript(ctx context.Context, c *call) (resp.Value, error) {
	digest := script.Digest(c.Args[2])
	if _, err := s.compile(ctx, digest, c.Args[2]); err != nil {
		return resp.Value{}, err
	}
	return resp.BulkString(digest), nil
}

func (s *Session) scriptsExist(ctx context.Context, c *call) (resp.Value, error) {
	if len(c.Args[2:]) > maxDigests {
		return resp.Value{}, keyspace.Refusal("SCRIPT EXISTS takes at most %d scripts", maxDigests)
	}
	var digests []string
	for _, arg := range c.Args[2:] {
		digests = append(digests, string(resp.AppendLower(nil, arg[:min(len(arg), script.DigestLen+1)])))
	}
	var replies []resp.Value
	for _, exists := range s.catalog.Exist(ctx, digests) {
		replies = append(replies, resp.Bool(exists))
	}
	return resp.Array(replies...), nil
}
