package session

import (
	"context"
	"errors"

	"github.com/ringkv/ringkv/api/internal/redis/command"
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	"github.com/ringkv/ringkv/api/internal/redis/script"
	"github.com/ringkv/ringkv/internal/budget"
)

const (
	// scriptsPerCore limits the running scripts. It is above 1, because a script waits for the keys that it has not declared.
	scriptsPerCore = 8
	maxDigests     = 1000 // of SCRIPT EXISTS
)

var errNoScript = resp.Error("NOSCRIPT No matching script. Please use EVAL.") //nolint:gochecknoglobals // constant

// planScript is plan for EVAL and EVALSHA. The declared keys are only a hint: a script may use others, and need not use these.
func (s *Session) planScript(ctx context.Context, c *call, job *keyspace.Job) (step, error) {
	n, ok := resp.ParseInt(c.Args[2])
	switch rest := int64(len(c.Args) - 3); {
	case c.name == nameEvalSHA && len(c.Args[1]) != script.DigestLen:
		return constant(errNoScript), nil
	case !ok:
		return constant(command.ErrInteger), nil
	case n > rest:
		return constant(resp.Error("ERR Number of keys can't be greater than number of args")), nil
	case n < 0:
		return constant(resp.Error("ERR Number of keys can't be negative")), nil
	case n > keyspace.MaxKeys:
		return nil, keyspace.ErrTooManyKeys
	}
	compiled, reply, err := s.scriptOf(ctx, c)
	if compiled == nil {
		return constant(reply), err
	}
	keys, args := c.Args[3:3+n], c.Args[3+n:]
	for _, key := range keys {
		valid := s.db.CheckKey(key) == nil
		if valid && s.client.MayRead(key) == nil {
			job.Reads = append(job.Reads, key)
		}
		if valid && s.client.MayWrite(key) == nil {
			job.Writes = append(job.Writes, key)
		}
	}
	return func(v *keyspace.View) (reply resp.Value) {
		v.Fail(s.asScript(ctx, func() (err error) {
			reply, err = compiled.Run(ctx, keys, args, func(args [][]byte) (resp.Value, error) { return s.callFromScript(v, args) })
			return err
		}))
		return reply
	}, nil
}

// scriptOf returns the script of EVAL or EVALSHA. If that is nil, there is an error or an error reply.
func (s *Session) scriptOf(ctx context.Context, c *call) (*script.Script, resp.Value, error) {
	if c.name == nameEval {
		return s.compile(ctx, script.Digest(c.Args[1]), c.Args[1])
	}
	digest := string(resp.AppendLower(nil, c.Args[1]))
	if compiled := s.catalog.Compiled(digest); compiled != nil {
		return compiled, resp.Value{}, nil
	}
	source, ok := s.catalog.Source(ctx, digest)
	if !ok {
		return nil, errNoScript, nil
	}
	return s.compile(ctx, digest, source)
}

// compile compiles a script and adds it to the catalog, unless that has it. The results are those of scriptOf.
func (s *Session) compile(ctx context.Context, digest string, source []byte) (compiled *script.Script, reply resp.Value, err error) {
	if compiled = s.catalog.Compiled(digest); compiled != nil {
		return compiled, reply, nil
	}
	err = s.asScript(ctx, func() (err error) {
		if compiled, err = script.Compile(source); err != nil && !errors.Is(err, script.ErrRefused) {
			reply, err = resp.Errorf("ERR %v", err), nil
		}
		return err
	})
	if compiled == nil {
		return nil, reply, err
	}
	s.catalog.Add(digest, source, compiled)
	// The command keeps the script, even if the catalog drops it.
	if err := keyspace.AwaitMemory(ctx, int64(compiled.Size()), 0); err != nil {
		return nil, reply, err
	}
	return compiled, reply, nil
}

// asScript calls run once the node has the memory and a place for a script.
func (s *Session) asScript(ctx context.Context, run func() error) error {
	if err := keyspace.AwaitMemory(ctx, script.MaxMemory, 0); err != nil {
		return err
	}
	claim := budget.Of(ctx)
	defer func() { claim.Set(claim.Bytes() - script.MaxMemory) }()
	select {
	case s.scripts <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-s.scripts }()
	err := run()
	if errors.Is(err, script.ErrRefused) {
		return keyspace.Refusal("%v", err)
	}
	return err
}

// callFromScript is redis.call.
func (s *Session) callFromScript(v *keyspace.View, args command.Args) (resp.Value, error) {
	c, err := s.find(&resp.Command{Args: args})
	if _, ok := errors.AsType[arityError](err); ok {
		return resp.Error("ERR Wrong number of args calling Redis command from script"), nil
	}
	switch {
	case err != nil:
		return resp.Value{}, err
	case c.name == nameSelect:
		return command.OK, selectInside(args)
	case c.data == nil:
		return resp.Value{}, keyspace.Refusal("'%s' is not allowed from scripts", c.name)
	}
	if err := s.permitKeys(&c); err != nil {
		return resp.Value{}, err
	}
	v.Prefetch(c.inspected())
	reply := c.data.Run(v, args)
	v.Drop()
	return reply, v.Err()
}

func (s *Session) loadScript(ctx context.Context, c *call) (resp.Value, error) {
	digest := script.Digest(c.Args[2])
	if compiled, reply, err := s.compile(ctx, digest, c.Args[2]); compiled == nil {
		return reply, err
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
