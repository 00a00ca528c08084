package session

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/api/internal/redis/keyspace"
	"github.com/ringkv/ringkv/api/internal/redis/resp"
)

const (
	// longBatch is the number of blind writes that are worth a commit of their own, although other commands follow.
	longBatch = 64
	// longPipeline is the number of commands that are worth locking a hot key together with calm ones.
	longPipeline = 32
)

// merge executes the first commands of a pipeline with one commit, and returns how many. With 0, nothing has happened.
func (s *Session) merge(ctx context.Context, arrived []resp.Command, began time.Time) int {
	if len(arrived) < 2 || s.multi != nil || s.halted != nil {
		return 0
	}
	calls := s.mergeable(ctx, arrived[:min(len(arrived), s.window)])
	if len(arrived) < longPipeline {
		calls = s.equallyHot(calls)
	}
	if len(calls) < 2 {
		return 0
	}
	results := s.runMerged(ctx, calls)
	s.adaptWindow(len(calls), results)
	for i, r := range results {
		s.finish(&calls[i], r.Reply, r.Err, true, began)
	}
	return len(results)
}

// adaptWindow limits the next merge by the results of one that has tried so many commands.
func (s *Session) adaptWindow(tried int, results []keyspace.Result) {
	next := min(keyspace.Growth*max(len(results), 1), keyspace.MaxShared)
	if len(results) > 0 && results[0].Large {
		next = max(len(results), 2)
	}
	if len(results) < tried || next > s.window {
		s.window = next
	}
}

// mergeable returns the first commands that are permitted, and that are scripts or use keys. It admits the client once for all:
// scripts check their rights later, which is not valid after Admit has failed.
func (s *Session) mergeable(ctx context.Context, arrived []resp.Command) (calls []call) {
	for i := range arrived {
		c, err := s.find(&arrived[i], s.database, false)
		if err != nil || !c.usesKeys || c.data == nil && !s.hasScript(&c) {
			break
		}
		if i == 0 && s.permit(ctx, &c) != nil || i > 0 && s.permitKeys(&c) != nil {
			break
		}
		calls = append(calls, c)
	}
	return calls
}

// equallyHot returns the first calls that all have a hot key, or all have none.
func (s *Session) equallyHot(calls []call) []call {
	isHot := func(c *call) bool { return s.db.NoteHot(new(keyspace.HotPartition), c.keys) }
	first := len(calls) > 0 && isHot(&calls[0])
	for i := 1; i < len(calls); i++ {
		if isHot(&calls[i]) != first {
			return calls[:i]
		}
	}
	return calls
}

// runMerged runs the first calls as blind writes or as jobs. Without results, the first must run alone.
func (s *Session) runMerged(ctx context.Context, calls []call) []keyspace.Result {
	batch := s.batchOf(calls)
	if batch.Len() < min(len(calls), longBatch) && !batch.Full() {
		if jobs := s.jobsOf(ctx, calls); len(jobs) > max(batch.Len(), 1) {
			return s.runJobs(ctx, jobs)
		}
	}
	if batch.Len() < 2 {
		return nil
	}
	replies, err := s.db.Write(ctx, batch)
	switch {
	case err == nil && replies == nil: // an operation has failed
		if jobs := s.jobsOf(ctx, calls); len(jobs) > 1 {
			return s.runJobs(ctx, jobs)
		}
		s.singly = batch.Len() - 1
		return nil
	case err != nil && !keyspace.IsUnknown(err) && (keyspace.HasTime(ctx) || !keyspace.IsFailure(err)):
		s.singly = batch.Len() - 1 // one of them may have caused that, and the others must not suffer
		return nil
	}
	results := make([]keyspace.Result, batch.Len())
	for i := range results {
		if results[i].Err = err; err == nil {
			results[i].Reply = replies[i]
		}
	}
	return results
}

func (s *Session) runJobs(ctx context.Context, jobs []keyspace.Job) []keyspace.Result {
	results := s.db.Run(ctx, jobs...)
	if results[0].Separated {
		s.singly = len(jobs) - len(results)
	}
	return results
}

// batchOf returns the first calls that can be one transaction of blind writes.
func (s *Session) batchOf(calls []call) *keyspace.Batch {
	batch := keyspace.NewPipelineBatch()
	var hot keyspace.HotPartition
	for i := range calls {
		if s.db.NoteHot(&hot, calls[i].keys); hot.Several() || !s.addBlind(batch, &calls[i]) {
			break
		}
	}
	return batch
}

// jobsOf returns a job for each of the first calls that lose nothing by sharing a commit. A blind write of a hot key would have to take
// turns, and a read of one would spoil the commit.
func (s *Session) jobsOf(ctx context.Context, calls []call) (jobs []keyspace.Job) {
	var hot keyspace.HotPartition
	writes, readsHot := false, false
	for i := range calls {
		c := &calls[i]
		var job keyspace.Job
		run, err := s.plan(ctx, c, &job)
		if err != nil {
			break
		}
		keys := c.keys
		if c.data == nil {
			keys = job.Reads
		}
		isHot := s.db.NoteHot(&hot, keys)
		writes = writes || c.writes()
		readsHot = readsHot || isHot && !c.writes()
		if hot.Several() || writes && readsHot || isHot && s.addBlind(new(keyspace.Batch), c) {
			break
		}
		job.Body = run.keep
		jobs = append(jobs, job)
	}
	return jobs
}
