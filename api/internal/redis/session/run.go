package session

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/api/internal/redis/command"
	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
	"github.com/ringkv/ringkv/internal/budget"
)

// step is one command of a job. It may run several times.
type step func(*keyspace.View) resp.Value

func constant(reply resp.Value) step { return func(*keyspace.View) resp.Value { return reply } }

// runAlone runs a command of package command, or a script.
func (s *Session) runAlone(ctx context.Context, c *call) (resp.Value, error) {
	if c.data != nil && !c.usesKeys {
		return c.data.Run(nil, c.Args), nil
	}
	replies, err := s.runTogether(ctx, []call{*c}, nil)
	if err != nil {
		return resp.Value{}, err
	}
	return replies.Elems[0], nil
}

// runTogether runs commands at one moment. It returns the array of their replies, or a null array if a watched key has changed.
func (s *Session) runTogether(ctx context.Context, calls []call, watches *keyspace.Watches) (resp.Value, error) {
	var batch keyspace.Batch
	for i := 0; watches == nil && i < len(calls) && s.addBlind(&batch, &calls[i]); i++ {
	}
	if batch.Len() == len(calls) && len(calls) > 0 {
		if replies, err := s.db.Write(ctx, &batch); replies != nil || err != nil {
			return resp.Array(replies...), err
		}
	}
	return s.runJob(ctx, calls, watches)
}

// addBlind adds a command to a batch if it is a blind write that fits.
func (s *Session) addBlind(b *keyspace.Batch, c *call) bool {
	if c.data == nil || c.data.Blind == nil {
		return false
	}
	w, ok := c.data.Blind(c.Args)
	return ok && s.db.Add(b, w, len(c.keys))
}

// runJob is runTogether for commands that read.
func (s *Session) runJob(ctx context.Context, calls []call, watches *keyspace.Watches) (resp.Value, error) {
	job, steps := keyspace.Job{Watches: watches}, make([]step, len(calls))
	for i := range calls {
		var err error
		if steps[i], err = s.plan(ctx, &calls[i], &job); err != nil {
			return resp.Value{}, err
		}
	}
	job.Body = func(v *keyspace.View) resp.Value {
		replies := make([]resp.Value, len(steps))
		for i := 0; i < len(steps) && v.Err() == nil; i++ {
			replies[i] = steps[i](v)
			v.Keep(replies[i])
			v.Fail(ctx.Err())
		}
		return resp.Array(replies...)
	}
	return s.db.Run(ctx, job)
}

// plan returns the step of a command, and adds its keys to a job. A command without keys runs at once.
func (s *Session) plan(ctx context.Context, c *call, job *keyspace.Job) (step, error) {
	switch {
	case c.data != nil:
		if job.Reads = append(job.Reads, c.inspected()...); c.writes() {
			job.Writes = append(job.Writes, c.keys...)
		}
		return func(v *keyspace.View) resp.Value { return c.data.Run(v, c.Args) }, nil
	case c.name == nameEval, c.name == nameEvalSHA:
		return s.planScript(ctx, c, job)
	case c.name == nameSelect:
		return constant(command.OK), selectInside(c.Args)
	}
	reply, err := c.run(s, ctx, c)
	return constant(reply), err
}

// merge executes the first commands of a pipeline together, if they are all blind writes without conditions or all reads. They then share
// an fsync, or a confirmation of the leaders. It returns how many it has executed. With 0, nothing has happened.
func (s *Session) merge(ctx context.Context, arrived []resp.Command, began time.Time) int {
	if len(arrived) < 2 || s.multi != nil || s.halted != nil {
		return 0
	}
	calls, batch := s.mergeable(ctx, arrived)
	if len(calls) < 2 {
		return 0
	}
	var all resp.Value
	var err error
	if batch.Len() > 0 {
		all.Elems, err = s.db.Write(ctx, batch)
	} else {
		all = s.readMerged(ctx, calls)
	}
	if !keyspace.IsFailure(err) && (err != nil || all.Elems == nil) { // one of them has caused that, and the others must not suffer
		s.singly = len(calls) - 1
		return 0
	}
	for i := range calls {
		var reply resp.Value
		if err == nil {
			reply = all.Elems[i]
		}
		s.finish(&calls[i], reply, err, true, began)
	}
	return len(calls)
}

// Reads gain from merging only if they are small and quick. Beyond these bounds they run one by one, and so does a read that fails.
const (
	mergedReadMemory  = 256 << 10
	mergedReadTimeout = keyspace.Timeout / 3
)

// readMerged returns the array of the replies to some reads, or null.
func (s *Session) readMerged(ctx context.Context, calls []call) resp.Value {
	ctx, cancel := context.WithTimeout(ctx, mergedReadTimeout)
	defer cancel()
	claim := budget.Of(ctx)
	before := claim.Bytes()
	if claim.Wait(ctx, mergedReadMemory) != nil {
		return resp.Null()
	}
	replies, err := s.runJob(budget.NewContext(ctx, budget.NewPool(mergedReadMemory)), calls, nil)
	if err != nil {
		claim.Set(before)
		return resp.Null()
	}
	return replies
}

// mergeable returns the commands for merge. If they are writes, the batch has them.
func (s *Session) mergeable(ctx context.Context, arrived []resp.Command) (calls []call, batch *keyspace.Batch) {
	batch, keys := new(keyspace.Batch), 0
	for i := range arrived {
		c, err := s.find(&arrived[i])
		if keys += len(c.keys); err != nil || c.data == nil || !c.usesKeys || keys > keyspace.MaxKeys || s.permit(ctx, &c) != nil {
			break
		}
		if i > 0 && c.writes() != calls[0].writes() || c.writes() && !s.addBlind(batch, &c) {
			break
		}
		calls = append(calls, c)
	}
	return calls, batch
}
