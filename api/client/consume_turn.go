package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"strings"
	"time"
)

const (
	// turnTime is how long a worker stays with one journal while others wait. A turn also ends with its page of entries.
	turnTime = 250 * time.Millisecond

	// A transaction takes no further entry once it has so many entries, or so many reads and writes, or has run for so long.
	sharedEntries = 100
	sharedItems   = 100
	sharedTime    = 100 * time.Millisecond

	// maxReasonBytes bounds the stored reason of a problem.
	maxReasonBytes = 1024
)

var (
	// errMoved is returned when another worker or an operator has changed the position since a turn read it.
	errMoved = errors.New("another worker has moved the position")
	// errNotShared is returned when the writes for one entry have hidden a key from the next one.
	errNotShared = errors.New("the entries cannot share a transaction")
)

// takeTurns handles one due journal after the other, until the queue is closed.
func (w *worker) takeTurns(ctx context.Context) {
	for j := w.queue.take(); j != nil; j = w.queue.take() {
		result := turnDone
		if w.members.owns(j.name) { // otherwise the scan of its new owner finds it
			t := turn{worker: w, name: j.name, reader: journalReader{c: w.c, op: opConsume, key: w.group.Journals + j.name}}
			result = t.run(ctx)
		}
		w.queue.finish(j, result)
	}
}

// turn handles at most one page of a journal. It begins with what the cluster has stored, so a worker remembers no position.
type turn struct {
	*worker
	name   string
	stored groupState
	reader journalReader // at the position
}

func (t *turn) run(ctx context.Context) turnResult {
	background := t.c.unobserved(ctx)
	status, err := t.c.readStatus(background, &t.group, t.name)
	if err != nil {
		return t.readFailed(ctx, err)
	}
	t.stored, t.reader.counter = status.stored, status.Last
	position, problem := status.Position, status.Problem
	switch {
	case problem != nil && problem.Kind != ProblemFailing: // a stop holds even if a journal that has started again reaches the position
		t.reportOnce(*problem)
		return turnDone
	case position != nil:
		t.reader.at = *position
	case !t.group.FromFirstLeft:
		t.reader.at = JournalStart()
	}
	view, err := t.reader.next(background)
	switch {
	case errors.Is(err, ErrTrimmed):
		return t.fail(background, ProblemTrimmed, err)
	case errors.Is(err, ErrJournalChanged):
		return t.fail(background, ProblemChanged, err)
	case err != nil:
		return t.readFailed(ctx, err)
	}
	before := t.reader.at
	result := t.handle(ctx, view)
	if result == turnFailed && t.reader.at != before {
		return turnFailedAnew
	}
	return result
}

// readFailed stores no problem, because a journal without new entries has no commit that would clear it.
func (t *turn) readFailed(ctx context.Context, err error) turnResult {
	if !mayPass(err) && ctx.Err() == nil {
		t.report(JournalProblem{Name: t.name, Kind: ProblemFailing, Reason: reasonOf(err), Err: err})
	}
	return turnFailed
}

// handle commits the entries of a view. After a failure it takes them one by one, so that the position stops just before the cause.
func (t *turn) handle(ctx context.Context, view journalView) turnResult {
	began := time.Now()
	most := sharedEntries
	if t.stored.problem != nil {
		most = 1
	}
	for entries := view.entries; len(entries) > 0; {
		tried, err := t.commit(ctx, entries[:min(most, len(entries))])
		switch {
		case err == nil:
			entries = entries[tried:]
		case errors.Is(err, errMoved):
			return turnMore
		case tried > 1 && ctx.Err() == nil:
			most = 1
			continue // the turn must not end here, or each turn could end before a single entry is tried
		default:
			return t.fail(t.c.unobserved(ctx), ProblemFailing, fmt.Errorf("entry %d: %w", entries[0].Position.Number, err))
		}
		if len(entries) > 0 && (!t.members.owns(t.name) || time.Since(began) >= turnTime && t.queue.othersWait()) {
			return turnMore
		}
	}
	if view.more {
		return turnMore
	}
	return turnDone
}

// commit runs the function for the first entries, in one transaction with the new position. It returns for how many it has run.
func (t *turn) commit(ctx context.Context, entries []Entry) (tried int, err error) {
	key := t.group.Positions + t.name
	err = t.c.Txn(ctx, func(tx *Tx) error {
		tried = 0
		if tx.firstRun && (t.stored.position == nil || t.stored.version != 0) { // the turn has just read it
			tx.recordRead(key, readEntry{t.stored.position, t.stored.version})
			tx.readRequests++
		}
		position, err := tx.Get(t.c.unobserved(ctx), key)
		if err != nil {
			return err
		}
		if !bytes.Equal(position, t.stored.position) {
			return errMoved
		}
		tried, err = t.callFirst(ctx, tx, entries)
		if err != nil {
			return err
		}
		if _, written := tx.writeSet[key]; written {
			return fmt.Errorf("the function writes %s, which is the group's position: give the positions a folder of their own", shorten(key))
		}
		tx.Put(key, []byte(entries[tried-1].Position.String()))
		if t.stored.problem != nil {
			tx.Delete(t.group.Positions + problemsFolder + t.name)
		}
		return nil
	})
	if err == nil {
		t.reader.at = entries[tried-1].Position
		t.stored = groupState{position: []byte(t.reader.at.String())}
	}
	return tried, err
}

// callFirst runs the function for as many of the first entries as one transaction takes. It returns for how many it has run.
func (t *turn) callFirst(ctx context.Context, tx *Tx, entries []Entry) (tried int, _ error) {
	began := time.Now()
	for _, e := range entries {
		tried++
		if err := t.call(ctx, tx, e); err != nil {
			return tried, err
		}
		if tried > 1 && tx.refusedRead.Load() { // even if the function has ignored that error
			return tried, errNotShared
		}
		if len(tx.ops)+len(tx.readSet) >= sharedItems || time.Since(began) >= sharedTime || ctx.Err() != nil {
			break
		}
	}
	return tried, nil //nolint:nilerr // the commit reports the end of ctx
}

// call runs the function for one entry. A panic is a failure of that entry alone.
func (t *turn) call(ctx context.Context, tx *Tx, e Entry) (err error) {
	defer func() {
		if reason := recover(); reason != nil {
			err = fmt.Errorf("panic: %v\n%s", reason, debug.Stack())
		}
	}()
	e.Value = bytes.Clone(e.Value) // the function owns it, and may run again
	return t.fn(ctx, tx, GroupEntry{Entry: e, Journal: t.reader.key, Name: t.name})
}

// fail stores and reports why the journal does not advance. Nothing is wrong if the position has moved meanwhile: an entry may be trimmed
// as soon as another worker has handled it.
func (t *turn) fail(ctx context.Context, kind ProblemKind, cause error) turnResult {
	if ctx.Err() != nil {
		return turnFailed
	}
	problem := JournalProblem{Name: t.name, Kind: kind, Reason: reasonOf(cause), Err: cause}
	err := t.store(ctx, problem)
	if errors.Is(err, ErrConditionFailed) {
		return turnMore
	}
	if ctx.Err() == nil {
		t.report(problem)
	}
	if err == nil && problem.Stopped() {
		return turnDone
	}
	return turnFailed
}

// store writes a problem together with its position, on the condition that the position has not moved.
func (t *turn) store(ctx context.Context, p JournalProblem) error {
	key := t.group.Positions + t.name
	write := t.stored.ifUnmoved(NewTxn(), key)
	position := t.stored.position
	if position == nil || string(position) == (JournalPosition{}).String() { // from now on, the failed entry must not be trimmed in silence
		position = []byte(t.reader.at.String())
		write.Put(key, position)
	}
	write.PutJSON(t.group.Positions+problemsFolder+t.name, storedProblem{Kind: p.Kind, Position: string(position), Reason: p.Reason})
	_, err := t.c.Transact(ctx, write)
	return err
}

// reasonOf returns the first line of an error, for operators.
func reasonOf(err error) string {
	if trimmed, ok := errors.AsType[*TrimmedError](err); ok {
		err = trimmed
	}
	if changed, ok := errors.AsType[*JournalChangedError](err); ok {
		return changed.cause()
	}
	reason, _, _ := strings.Cut(err.Error(), "\n")
	return strings.ToValidUTF8(reason[:min(len(reason), maxReasonBytes)], "?")
}
