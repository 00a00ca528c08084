package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// maxReasonBytes bounds the stored reason of a problem.
const maxReasonBytes = 1024

func (t *turn) problem(kind ProblemKind, cause error) JournalProblem {
	return JournalProblem{Name: t.due.name, Kind: kind, Reason: reasonOf(cause), Err: cause}
}

// problemOfAll returns a problem that concerns no single journal.
func problemOfAll(cause error) JournalProblem {
	return JournalProblem{Kind: ProblemFailing, Reason: reasonOf(cause), Err: cause}
}

// reasonOf returns the first line of an error, for operators.
func reasonOf(err error) string {
	if trimmed, ok := errors.AsType[*TrimmedError](err); ok {
		err = trimmed
	}
	reason, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "?")
}

func (t *turn) listingFailed(ctx context.Context, status JournalStatus, err error) turnResult {
	switch {
	case errors.Is(err, ErrTrimmed):
		return t.fail(ctx, t.problem(ProblemTrimmed, err))
	case errors.Is(err, ErrJournalChanged): // since the status was read, so the next turn finds out what has happened
		return turnMore
	}
	return t.readFailed(ctx, status, err)
}

// readFailed reports an error that may pass only once it has lasted. It stores it only if the journal has a backlog, whose
// commit deletes the problem. status is zero if it is unknown.
func (t *turn) readFailed(ctx context.Context, status JournalStatus, err error) turnResult {
	t.due.unreadable = cmp.Or(t.due.unreadable, time.Now())
	switch {
	case ctx.Err() != nil || mayPass(err) && time.Since(t.due.unreadable) < stallTime:
		return turnFailed
	case status.Backlog() > 0:
		return t.fail(ctx, t.problem(ProblemFailing, err))
	}
	t.reportFailing(t.problem(ProblemFailing, err))
	return turnFailed
}

// fail stores and reports why the journal does not advance. Nothing is wrong if the position has moved meanwhile: an entry may be trimmed
// as soon as another worker has handled it.
func (t *turn) fail(ctx context.Context, p JournalProblem) turnResult {
	if ctx.Err() != nil {
		return turnFailed
	}
	err := t.store(ctx, p)
	switch {
	case errors.Is(err, ErrConditionFailed):
		return turnMore
	case ctx.Err() != nil:
		return turnFailed
	case err == nil && p.Stopped():
		t.report(p)
		return turnStopped
	}
	t.reportFailing(p)
	return turnFailed
}

func (t *turn) reportFailing(p JournalProblem) {
	t.queue.setFailing(t.due, true)
	t.report(p)
}

// store writes a problem for the present position. Its first condition keeps it from replacing a problem that the turn has not seen.
func (t *turn) store(ctx context.Context, p JournalProblem) error {
	write := t.ifUnmoved(NewTxn().IfVersion(t.problemKey(), t.status.stored.problem.Version))
	write.PutJSON(t.problemKey(), storedProblem{p.Kind, t.status.positionText(), p.Reason, p.Entry})
	result, err := t.c.Transact(ctx, write)
	if err == nil && !result.Lost {
		t.status.stored.problem = Item{Version: result.Results[0].Version}
	}
	return err
}

// timeCall reports a call of the function while it is slow. Call ended when the function has returned: until then, the turn's fields belong
// to the goroutine that reports.
func (t *turn) timeCall(ctx context.Context, number int64) (ended func()) {
	began, returned, done := time.Now(), make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(stallTime, func() {
		defer close(done)
		t.reportSlowCall(ctx, number, began, returned)
	})
	return func() {
		if !timer.Stop() {
			close(returned)
			<-done
		}
	}
}

// reportSlowCall stores and reports a problem after each stallTime, until the call has returned. If the position has moved, the call
// cannot commit any more, and its journal goes on without it.
func (t *turn) reportSlowCall(ctx context.Context, number int64, began time.Time, returned <-chan struct{}) {
	for abandoned := false; ; {
		resumed, full := t.queue.markSlow(t.due)
		cause := fmt.Errorf("entry %d: the function has run for %v", number, time.Since(began).Round(time.Second))
		if full {
			cause = fmt.Errorf("%w. The worker is at its concurrency with such calls, so all its other journals wait", cause)
		}
		problem := t.problem(ProblemFailing, cause)
		if number > t.reader.at.Number+1 {
			problem.Entry = number
		}
		switch {
		case abandoned && full: // it has ignored its context
			t.report(problem)
		case abandoned || ctx.Err() != nil:
		case hasMoved(t.store(ctx, problem), 1):
			abandoned = true
			t.queue.abandon(t.due)
			t.cancel()
		default:
			t.reportFailing(problem)
		}
		select {
		case <-time.After(stallTime):
		case <-resumed:
		case <-returned:
			return
		}
	}
}
