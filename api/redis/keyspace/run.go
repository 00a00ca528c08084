package keyspace

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

// Job is a command, a transaction or a script that computes from what it reads.
type Job struct {
	// Reads are the keys that Body probably reads. They are read at once, before it runs.
	Reads [][]byte
	// Updates are the keys that Body probably reads and changes. Jobs of this node with one of the same take turns.
	Updates [][]byte
	// MayWrite is false if Body only reads.
	MayWrite bool
	// Watches, if not nil, must hold. Otherwise the reply is a null array.
	Watches *Watches
	// Body computes the reply, and calls View.Keep for it. It may run several times, also on the goroutine of another connection.
	// Its only effects must be on the View, and its time and memory are those of View.Context.
	Body func(*View) resp.Value
}

// Result is the reply of a job, or its *Error.
type Result struct {
	Reply resp.Value
	Err   error
	Wrote bool // the job has writes that are committed, or may be

	// Only the first result of a call has these.
	Separated bool // an error has ended the sharing, and any of the remaining jobs may cause it again
	Large     bool // the values are so large that more jobs would be read in vain
}

// task is one call of Run.
type task struct {
	place

	ctx       context.Context //nolint:containedctx // of the call
	jobs      []Job
	explored  bool
	separated bool // see Result
	mayWrite  bool
	hasLost   bool
	turns     [][]byte // the keys of its queues
	lost      [][]byte // keys that have changed under its first job
	limit     int      // of the jobs in a round that it leads
	results   []Result
}

func (t *task) fail(err error) { t.results = []Result{{Err: err}} }

// Run runs the first of some jobs, and in their order as many others as can share its commit. It returns their results. The remaining jobs
// have had no effect. If a version that the first job has read does not hold, it runs again, until its time ends.
func (db *DB) Run(ctx context.Context, jobs ...Job) []Result {
	t := &task{ctx: ctx, limit: MaxShared}
	var updates [][]byte
	for i, reads := 0, 0; i < len(jobs) && reads < MaxKeys; i++ { // no round has room for more
		job := &jobs[i]
		if job.Watches != nil {
			job.Reads = slices.Concat(job.Reads, job.Watches.keys)
		}
		if job.Reads = distinct(job.Reads); len(job.Reads) > MaxKeys {
			break
		}
		reads += len(job.Reads)
		t.jobs = jobs[:i+1]
		t.mayWrite = t.mayWrite || job.MayWrite
		updates = append(updates, job.Updates...)
	}
	if len(t.jobs) == 0 {
		return []Result{{Err: ErrTooManyKeys}}
	}
	defer db.leave(t)
	claim := budget.Of(ctx)
	before := claim.Bytes()
	for {
		if !db.join(t, updates) {
			db.bottlenecks.mark(db.hot.noteWait(t.turns)...)
			began := time.Now()
			traffic.Of(ctx).Release()
			db.queues.await(t, before)
			traffic.Of(ctx).Queued([]byte(t.queuedAt), time.Since(began))
		}
		if t.results != nil {
			return t.results
		}
		updates = db.lead(t)
		if t.results != nil {
			return t.results
		}
		claim.Set(before)
	}
}

// join adds a task that is in no queue to the queues of keys. It reports whether the task may run at once.
func (db *DB) join(t *task, keys [][]byte) bool {
	if len(keys) == 0 {
		return true
	}
	t.turns = distinct(keys)
	db.hot.count(t.turns, 1)
	return db.queues.join(t)
}

func (db *DB) leave(t *task) {
	if len(t.turns) > 0 {
		db.queues.leave(t)
		db.hot.count(t.turns, -1)
	}
}

// run runs the body, unless a watched key has changed.
func (j *Job) run(v *View) Result {
	reply := resp.NullArray()
	if j.Watches.hold(v) && v.err == nil {
		reply = j.Body(v)
	}
	if v.err != nil {
		return Result{Err: v.err}
	}
	return Result{Reply: reply, Wrote: v.writes()}
}

// distinct returns keys in order, each once. It does not change its argument.
func distinct(keys [][]byte) [][]byte {
	if len(keys) < 2 {
		return keys
	}
	return slices.CompactFunc(slices.SortedFunc(slices.Values(keys), bytes.Compare), bytes.Equal)
}

func contains(keys [][]byte, key []byte) bool {
	return slices.ContainsFunc(keys, func(k []byte) bool { return bytes.Equal(k, key) })
}
