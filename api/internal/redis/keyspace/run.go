package keyspace

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/api/internal/redis/resp"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
)

// Job is a command, a transaction or a script that computes from what it reads.
type Job struct {
	// Reads are the keys that Body probably reads. They are read at once, before it runs.
	Reads [][]byte
	// Writes are the keys that Body probably changes. Jobs of this node with one of the same take turns, since only one could commit.
	Writes [][]byte
	// Watches, if not nil, must hold. Otherwise the reply is a null array.
	Watches *Watches
	// Body computes the reply. It may run several times, and must change nothing but the View. It calls View.Keep for its reply.
	Body func(*View) resp.Value
}

// Run runs a job, and commits its writes if all versions that it has read still hold. Otherwise it runs it again, until ctx ends.
func (db *DB) Run(ctx context.Context, job Job) (resp.Value, error) {
	if job.Watches != nil {
		job.Reads = slices.Concat(job.Reads, job.Watches.keys)
	}
	if job.Reads, job.Writes = distinct(job.Reads), distinct(job.Writes); max(len(job.Reads), len(job.Writes)) > MaxKeys {
		return resp.Value{}, ErrTooManyKeys
	}
	turn := turn{queues: &db.queues}
	defer turn.leave()
	claim := budget.Of(ctx)
	before := claim.Bytes()
	for {
		if !turn.await(ctx, job.Writes) {
			return resp.Value{}, errContended
		}
		v, reply := db.attempt(ctx, &job)
		switch held, err := db.commit(ctx, v); {
		case err != nil:
			return resp.Value{}, err
		case held:
			return reply, v.err
		case timeLeft(ctx) < 2*outcomeTime:
			return resp.Value{}, errContended
		}
		job.learn(v)
		claim.Set(before)
	}
}

// attempt runs the body on a new View. If memory is short, it waits for that and begins again.
func (db *DB) attempt(ctx context.Context, job *Job) (v *View, reply resp.Value) {
	err := budget.Of(ctx).Run(ctx, func() error {
		v = &View{ctx: ctx, db: db, entries: make(map[string]*entry, len(job.Reads))}
		v.prefetch(job.Reads)
		if reply = resp.NullArray(); job.Watches.hold(v) && v.err == nil {
			reply = job.Body(v)
		}
		if errors.Is(v.err, budget.ErrExhausted) { // nothing may stay alive during the wait
			v, reply = &View{err: v.err}, resp.Value{}
		}
		return v.err
	})
	if errors.Is(err, budget.ErrExhausted) {
		v.err = errNoMemory
	}
	return v, reply
}

// commit reports whether the reads of v were of one moment, and makes its writes at that moment. A refusal is confirmed too: a script
// may have exceeded a limit only because it saw a state that never existed.
func (db *DB) commit(ctx context.Context, v *View) (held bool, err error) {
	if IsFailure(v.err) {
		return false, v.err
	}
	writes := v.err == nil && slices.ContainsFunc(v.used, (*entry).changed)
	if !writes && v.reads <= 1 {
		return true, nil
	}
	r, size := v.request(writes), 0
	if len(r.If)+len(r.Then) == 0 {
		return true, nil
	}
	if writes {
		size = v.written
	}
	out, err := db.transact(ctx, r, size)
	return err == nil && out.Decision == command.DecideThen, err
}

// learn prepares the next attempt for the keys that the last one has used.
func (j *Job) learn(v *View) {
	j.Reads = nil
	for _, e := range v.used {
		if e.read {
			j.Reads = append(j.Reads, e.key)
		}
		if e.changed() && len(j.Writes) < MaxKeys {
			j.Writes = append(slices.Clip(j.Writes), e.key)
		}
	}
	j.Writes = distinct(j.Writes)
}

// distinct returns keys in order, each once. It does not change its argument.
func distinct(keys [][]byte) [][]byte {
	if len(keys) < 2 {
		return keys
	}
	return slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
}
