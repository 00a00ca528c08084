package session

import (
	"context"
	"time"

	"github.com/ringkv/ringkv/api/redis/command"
	"github.com/ringkv/ringkv/api/redis/keyspace"
)

// unit is a part of a pipeline that takes effect at one moment: one command or script, or all commands from MULTI to EXEC.
// A merge makes one blind write or one job of it. The session never queues the commands of a merged transaction.
type unit []call

func (u unit) isTransaction() bool { return u[0].opens }

// body returns the commands without MULTI and EXEC.
func (u unit) body() []call {
	if u.isTransaction() {
		return u[1 : len(u)-1]
	}
	return u
}

func countCommands(units []unit) (n int) {
	for _, u := range units {
		n += len(u)
	}
	return n
}

// noteHot is keyspace.DB.NoteHot for the keys of a unit's commands. It does not know those of scripts.
func (s *Session) noteHot(hot *keyspace.HotPartition, u unit) (found bool) {
	for i := range u {
		found = s.db.NoteHot(hot, u[i].keys) || found
	}
	return found
}

// addUnit is addBlind for a unit.
func (s *Session) addUnit(b *keyspace.Batch, u unit) bool {
	if !u.isTransaction() {
		return s.addBlind(b, &u[0])
	}
	body, keys := u.body(), 0
	writes := make([]keyspace.Blind, len(body))
	for i := range body {
		var ok bool
		if writes[i], ok = body[i].blind(); !ok {
			return false
		}
		keys += len(body[i].keys)
	}
	return keys > 0 && s.db.Add(b, keyspace.Together(writes), keys)
}

// planUnit returns the job of a unit.
func (s *Session) planUnit(ctx context.Context, u unit) (job keyspace.Job, err error) {
	if u.isTransaction() {
		return s.planTogether(ctx, u.body())
	}
	run, err := s.plan(ctx, &u[0], &job)
	job.Body = run.keep
	return job, err
}

// finishUnit sends the replies of a unit. The time of a transaction counts for its EXEC.
func (s *Session) finishUnit(u unit, r keyspace.Result, began time.Time) {
	last := len(u) - 1
	if u.isTransaction() {
		s.finish(&u[0], command.OK, nil, true, time.Now())
		for i := 1; i < last; i++ {
			s.finish(&u[i], replyQueued, nil, false, time.Now())
		}
		if r.Err != nil {
			r.Err = discarded(r.Err)
		}
	}
	s.finish(&u[last], r.Reply, r.Err, true, began)
}
