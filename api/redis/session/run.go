package session

import (
	"context"

	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

// step is one command of a job. It may run several times.
type step func(*keyspace.View) resp.Value

// keep runs the step, whose reply is for the client.
func (run step) keep(v *keyspace.View) resp.Value {
	reply := run(v)
	v.Keep(reply)
	v.Fail(v.Context().Err())
	return reply
}

func constant(reply resp.Value) step { return func(*keyspace.View) resp.Value { return reply } }

// runAlone runs a command of package command, or a script.
func (s *Session) runAlone(ctx context.Context, c *call) (resp.Value, error) {
	if c.data != nil && !c.usesKeys {
		return c.data.Run(nil, c.Args), nil
	}
	if len(c.keys) > keyspace.MaxKeys {
		reply, err := c.data.Many(ctx, s.db, c.Args)
		if c.writes() {
			s.countWrites(1, err)
		}
		return reply, err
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
		if replies, err := s.write(ctx, &batch); replies != nil || err != nil {
			return resp.Array(replies...), err
		}
	}
	return s.runJob(ctx, calls, watches)
}

// write is keyspace.DB.Write that counts the writes.
func (s *Session) write(ctx context.Context, b *keyspace.Batch) ([]resp.Value, error) {
	replies, committed, err := s.db.Write(ctx, b)
	if committed || err != nil {
		s.countWrites(b.Len(), err)
	}
	return replies, err
}

// run is keyspace.DB.Run that counts the writes.
func (s *Session) run(ctx context.Context, jobs ...keyspace.Job) []keyspace.Result {
	results := s.db.Run(ctx, jobs...)
	for i := range results {
		if results[i].Wrote {
			s.writes++
		}
	}
	return results
}

// countWrites counts n writes that have ended with err, unless that says they have had no effect.
func (s *Session) countWrites(n int, err error) {
	if err == nil || keyspace.IsUnknown(err) {
		s.writes += n
	}
}

// addBlind adds a command to a batch if it is a blind write that fits.
func (s *Session) addBlind(b *keyspace.Batch, c *call) bool {
	w, ok := c.blind()
	return ok && s.db.Add(b, w, len(c.keys))
}

// blind returns the command as a blind write, and false if it must read.
func (c *call) blind() (keyspace.Blind, bool) {
	if c.data == nil || c.data.Blind == nil {
		return keyspace.Blind{}, false
	}
	return c.data.Blind(c.Args)
}

// runJob is runTogether for commands that read.
func (s *Session) runJob(ctx context.Context, calls []call, watches *keyspace.Watches) (resp.Value, error) {
	job, err := s.planTogether(ctx, calls)
	if err != nil {
		return resp.Value{}, err
	}
	job.Watches = watches
	result := s.run(ctx, job)[0]
	return result.Reply, result.Err
}

// planTogether returns the job that runs commands at one moment. Its reply is the array of their replies.
func (s *Session) planTogether(ctx context.Context, calls []call) (job keyspace.Job, err error) {
	steps := make([]step, len(calls))
	for i := range calls {
		if steps[i], err = s.plan(ctx, &calls[i], &job); err != nil {
			return keyspace.Job{}, err
		}
	}
	job.Body = func(v *keyspace.View) resp.Value {
		replies := make([]resp.Value, len(steps))
		for i := 0; i < len(steps) && v.Err() == nil; i++ {
			replies[i] = steps[i].keep(v)
		}
		return resp.Array(replies...)
	}
	return job, nil
}

// plan returns the step of a command, and adds its keys to a job. A command without keys runs at once.
func (s *Session) plan(ctx context.Context, c *call, job *keyspace.Job) (step, error) {
	job.MayWrite = job.MayWrite || c.writes()
	switch {
	case c.data != nil:
		job.Reads = append(job.Reads, c.inspected()...)
		for i, key := range c.inspected() {
			if c.accessTo(i)&command.Writes != 0 {
				job.Updates = append(job.Updates, key)
			}
		}
		return func(v *keyspace.View) resp.Value { return c.data.Run(v, c.Args) }, nil
	case c.script != noScript:
		return s.planScript(ctx, c, job)
	case c.selects: // the commands behind it were queued with their database
		return constant(command.OK), nil
	}
	reply, err := c.run(s, ctx, c)
	return constant(reply), err
}
