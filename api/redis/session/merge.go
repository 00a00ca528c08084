package session

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
)

const (
	// longBatch is the number of blind writes that are worth a commit of their own, although other commands follow.
	longBatch = 64
	// longPipeline is the number of commands that are worth locking a hot key together with uncontended ones, and of jobs that are
	// worth reserving hot keys of several partitions.
	longPipeline = 32
	// bulkPipeline is the number of commands that a client would send again if each had a commit of its own. So writes of hot keys end no
	// merge while that many wait, and for keyspace.Timeout afterwards, which covers the rest of the pipeline.
	bulkPipeline = 128
	// fewCalls is the length from which on a merge probably takes all commands that have arrived.
	fewCalls = 8
)

// merge executes the first commands of a pipeline with one commit, and returns how many. With 0, nothing has happened.
func (s *Session) merge(ctx context.Context, arrived []resp.Command, began time.Time) int {
	if len(arrived) < 2 || s.multi != nil || s.halted != nil {
		return 0
	}
	if len(arrived) >= bulkPipeline {
		s.bulkUntil = began.Add(keyspace.Timeout)
	}
	units := s.mergeable(ctx, arrived)
	if len(arrived) < longPipeline {
		units = s.equallyHot(units)
	}
	if len(units) < 2 {
		return 0
	}
	ctx, err := s.enter(ctx, arrived[:countCommands(units)], slices.ContainsFunc(units, s.hasUnrepeatable))
	if err != nil {
		return 0
	}
	results := s.runMerged(ctx, units, began.Before(s.bulkUntil))
	s.pipeline.bound = s.pipeline.bound || slices.ContainsFunc(units[:len(results)], s.hasUnrepeatable)
	s.adaptWindow(len(units), results)
	for i, r := range results {
		s.finishUnit(units[i], r, began)
	}
	return countCommands(units[:len(results)])
}

// adaptWindow limits the next merge by the results of one that has tried so many units.
func (s *Session) adaptWindow(tried int, results []keyspace.Result) {
	next := min(keyspace.Growth*max(len(results), 1), keyspace.MaxShared)
	if len(results) > 0 && results[0].Large {
		next = max(len(results), 2)
	}
	if len(results) < tried || next > s.window {
		s.window = next
	}
}

// mergeable returns the first units that have arrived whole, are permitted, and are in time. It admits the client once for all: scripts
// check their rights later, which is not valid after Admit has failed.
func (s *Session) mergeable(ctx context.Context, arrived []resp.Command) (units []unit) {
	var calls []call
	start := 0 // of the next unit
	for i := 0; i < len(arrived) && len(units) < s.window; i++ {
		c, err := s.find(&arrived[i], s.database, false)
		if err != nil || !s.canMerge(&c, i > start) || !s.pipeline.allows(s.step.began, s.isUnrepeatable(&c)) {
			break
		}
		if i == 0 && s.permit(ctx, &c) != nil || i > 0 && s.permitKeys(&c) != nil {
			break
		}
		if len(calls) == fewCalls { // each growth would keep the array of the earlier units alive during the wait for admission
			most := min(len(arrived), s.window)
			calls = slices.Grow(calls, max(most-len(calls), 0))
			units = slices.Grow(units, most-len(units))
		}
		calls = append(calls, c)
		if !calls[start].opens || c.executes {
			units = append(units, calls[start:])
			start = len(calls)
		}
	}
	return units
}

// canMerge reports whether a command can be part of a unit. inMulti says that it follows the unit's MULTI.
func (s *Session) canMerge(c *call, inMulti bool) bool {
	switch {
	case c.opens: // a unit has no watches, and permit notices a failed SELECT only for commands on keys
		return !inMulti && !s.InTransaction() && s.watchErr == nil && !s.selectFailed
	case c.executes:
		return inMulti
	case c.data != nil:
		return c.usesKeys || inMulti
	}
	return s.hasScript(c)
}

// equallyHot returns the first units that all have a hot key, or all have none.
func (s *Session) equallyHot(units []unit) []unit {
	isHot := func(u unit) bool { return s.noteHot(new(keyspace.HotPartition), u) }
	first := len(units) > 0 && isHot(units[0])
	for i := 1; i < len(units); i++ {
		if isHot(units[i]) != first {
			return units[:i]
		}
	}
	return units
}

// runMerged runs the first units as blind writes or as jobs. Without results, the first command must run alone.
func (s *Session) runMerged(ctx context.Context, units []unit, bulk bool) []keyspace.Result {
	batch := s.batchOf(units, bulk)
	if batch.Len() < min(len(units), longBatch) && !batch.Full() {
		if jobs := s.jobsOf(ctx, units, bulk); len(jobs) > max(batch.Len(), 1) {
			return s.runJobs(ctx, units, jobs)
		}
	}
	if batch.Len() < 2 {
		return nil
	}
	replies, err := s.write(ctx, batch)
	switch {
	case err == nil && replies == nil: // an operation has failed
		if jobs := s.jobsOf(ctx, units, bulk); len(jobs) > 1 {
			return s.runJobs(ctx, units, jobs)
		}
		s.singly = countCommands(units[:batch.Len()]) - 1
		return nil
	case err != nil && !keyspace.IsUnknown(err) && (keyspace.HasTime(ctx) || !keyspace.IsFailure(err)):
		s.singly = countCommands(units[:batch.Len()]) - 1 // one of them may have caused it, and the others must not suffer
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

// runJobs runs the jobs of the first units.
func (s *Session) runJobs(ctx context.Context, units []unit, jobs []keyspace.Job) []keyspace.Result {
	results := s.run(ctx, jobs...)
	if results[0].Separated {
		s.singly = countCommands(units[len(results):len(jobs)])
	}
	return results
}

// batchOf returns the first units that can be one transaction of blind writes.
func (s *Session) batchOf(units []unit, bulk bool) *keyspace.Batch {
	batch := keyspace.NewPipelineBatch()
	var hot keyspace.HotPartition
	for _, u := range units {
		if !bulk && s.noteHot(&hot, u) && hot.Several() {
			break
		}
		if !s.addUnit(batch, u) {
			break
		}
	}
	return batch
}

// jobsOf returns a job for each of the first units that lose nothing by sharing a commit. A blind write of a hot key would have to take
// turns, which pays only in bulk. A read of one would spoil the commit, unless the jobs update it, and so reserve it.
func (s *Session) jobsOf(ctx context.Context, units []unit, bulk bool) (jobs []keyspace.Job) {
	var hot keyspace.HotPartition
	var updates [][]byte
	spoils := func(key []byte) bool {
		return s.db.NoteHot(&hot, [][]byte{key}) && !slices.ContainsFunc(updates, func(k []byte) bool { return bytes.Equal(k, key) })
	}
	writes, readsHot := false, false
	for _, u := range units {
		job, err := s.planUnit(ctx, u)
		if err != nil {
			break
		}
		updates = append(updates, job.Updates...)
		hasHot := false
		for i := range u {
			keys := u[i].keys
			if u[i].script != noScript {
				keys = job.Reads
			}
			if s.db.NoteHot(&hot, keys) {
				hasHot = true
				readsHot = readsHot || !u[i].writes() && slices.ContainsFunc(keys, spoils)
			}
		}
		writes = writes || job.MayWrite
		locksSeveral := hot.Several() && len(units) < longPipeline
		if writes && readsHot || !bulk && (locksSeveral || hasHot && s.addUnit(new(keyspace.Batch), u)) {
			break
		}
		jobs = append(jobs, job)
	}
	return jobs
}
