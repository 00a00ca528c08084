package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// turnTime is how long a worker stays with one journal while others wait. A turn also ends with its page of entries.
	turnTime = 250 * time.Millisecond
	// turnEntries is the size of a page, unless the last turn has handled fewer.
	turnEntries = 500
)

// takeTurns handles one due journal after the other, until ctx ends.
func (w *worker) takeTurns(ctx context.Context) {
	for ctx.Err() == nil {
		w.takeTurnsUntilCanceled(ctx)
	}
}

// takeTurnsUntilCanceled gives all its calls one context, because a function may use that after it has returned. Only a call that cannot
// commit any more cancels it.
func (w *worker) takeTurnsUntilCanceled(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for ctx.Err() == nil {
		j, read := w.queue.take()
		if j == nil {
			return
		}
		t := turn{worker: w, due: j, cancel: cancel}
		t.reader = journalReader{c: w.c, op: opConsume, key: w.group.Journals + j.name, pageSize: j.pace.page}
		result := turnDone
		switch {
		case !w.members.owns(j.name): // the scan of its new owner finds it
		case isFolder(j.name):
			result = t.examineFolder(w.c.unobserved(ctx))
		default:
			result = t.run(ctx, read.startOf(w.c.unobserved(ctx), w, j.name))
		}
		w.queue.finish(j, result)
	}
}

// turn handles at most one page of a journal. It begins with what the cluster has stored, so a worker remembers no position.
type turn struct {
	*worker
	due    *dueJournal
	stored groupState    // as the turn has read or written it
	reader journalReader // at the position

	// Without a position, nothing else would show that the journal was deleted meanwhile. So each write then requires that this key, an
	// entry or the counter, still has its version.
	witness Item

	cancel context.CancelFunc // ends the calls of the function
}

func (t *turn) examineFolder(ctx context.Context) turnResult {
	status, err := t.c.folderStatus(ctx, &t.group, t.due.name)
	switch {
	case err != nil:
		return t.readFailed(ctx, JournalStatus{}, err)
	case status.Problem != nil:
		return t.rest(status)
	}
	return turnIgnored
}

// run takes what a shared read has found, which may be nil.
func (t *turn) run(ctx context.Context, start *turnStart) turnResult {
	background := t.c.unobserved(ctx)
	if start == nil {
		status, err := t.c.readStatus(background, &t.group, t.due.name)
		if err != nil {
			return t.readFailed(background, status, err)
		}
		start = &turnStart{status: status}
	}
	status := start.status
	if low := t.queue.lowCounter(t.due); status.Position != nil && status.Position.Version != 0 && low.Version > status.Position.Version {
		status.noteCounter(low.Number, true) // appends may have passed the position since
	}
	t.stored = status.stored
	t.witness = Item{Key: t.reader.key, Version: status.version}
	t.reader.counter = status.Last
	switch {
	case status.absent(): // entries without a counter are no journal, as in the middle of a delete by prefix
		return turnIgnored
	case status.unstored:
		return t.fail(background, *status.Problem)
	case status.Problem != nil && status.Problem.Kind != ProblemFailing: // a stop holds even if the counter reaches the position again
		return t.rest(status)
	case status.Position != nil:
		t.reader.at = *status.Position
	case !t.group.FromFirstLeft || start.view != nil:
		t.reader.at = JournalStart()
	}
	if status.Position == nil && !start.folderStored { // the journal is new only if the group's keys have not been deleted
		switch stored, err := t.c.checkStoredFolder(background, &t.group); {
		case err != nil:
			return t.readFailed(background, status, err)
		case !stored:
			t.noteFolderGone()
			return turnIgnored
		}
	}
	t.queue.advanced(t.due, t.reader.at.Number, status.Last)
	view := start.view
	if view == nil {
		listed, err := t.reader.next(background)
		if err != nil {
			return t.listingFailed(background, status, err)
		}
		view = &listed
	}
	t.due.unreadable = time.Time{}
	if len(view.entries) == 0 && t.reader.at.Number > status.handled() { // the reader has begun at what is left
		return t.beginAtTheEnd(background, status)
	}
	return t.handle(ctx, view)
}

// rest reports a journal or folder in which there is nothing to do for a worker.
func (t *turn) rest(status JournalStatus) turnResult {
	t.reportOnce(*status.Problem)
	if status.NeedsOperator() {
		return turnStopped
	}
	if !isFolder(status.Name) { // the key is no counter, but it may have been one
		t.wake(status.Name+"/", 0)
	}
	return turnIgnored
}

// beginAtTheEnd stores a position in a journal that has no entries left, so that it has no backlog and later losses are noticed. A
// journal that is being restored never looks like that, because its counter commits with its first entries.
func (t *turn) beginAtTheEnd(ctx context.Context, status JournalStatus) turnResult {
	write := t.ifUnmoved(NewTxn()).Put(t.positionKey(), []byte(JournalPosition{Number: status.Last}.String()))
	if _, err := t.c.Transact(ctx, write); err != nil && !errors.Is(err, ErrConditionFailed) {
		return t.readFailed(ctx, JournalStatus{}, err)
	}
	return turnMore
}

// handle commits the entries of a view.
func (t *turn) handle(ctx context.Context, view *journalView) turnResult {
	began := time.Now()
	pace := &t.due.pace
	handled := 0
	defer func() { pace.turnEnded(handled, len(view.entries)) }()
	if t.stored.problem.Version != 0 {
		pace.share = 1
	}
	for handled < len(view.entries) {
		entries := view.entries[handled:]
		tried, err := t.commit(ctx, entries)
		switch {
		case errors.Is(err, errMoved):
			return turnMore
		case err != nil && tried > 1 && ctx.Err() == nil:
			pace.share = 1
			if t.due.ending {
				return turnMore
			}
			continue
		case err != nil:
			return t.entryFailed(t.c.unobserved(ctx), entries[0], err, handled > 0)
		}
		handled += tried
		t.queue.advanced(t.due, t.reader.at.Number, view.counter)
		if tried < len(entries) && (t.due.slow != nil || !t.members.owns(t.due.name) || time.Since(began) >= turnTime && t.queue.othersWait()) {
			return turnMore
		}
	}
	if view.more {
		return turnMore
	}
	return turnDone
}

func (t *turn) entryFailed(ctx context.Context, e Entry, err error, advanced bool) turnResult {
	result := t.fail(ctx, t.problem(ProblemFailing, fmt.Errorf("entry %d: %w", e.Position.Number, err)))
	if result == turnFailed && advanced {
		return turnFailedAnew
	}
	return result
}

// journalPace sizes the pages and the transactions of a due journal. After a start, a takeover or a failure, a transaction takes one entry,
// and each next one twice as many. So each attempt brings the position nearer to an entry that fails, hangs, or kills its worker.
type journalPace struct {
	page  int // items of its next listing, with the entry at the position
	share int // the most entries of its next transaction
}

func newJournalPace(single bool) journalPace {
	if single {
		return journalPace{page: turnEntries, share: 1}
	}
	return journalPace{page: turnEntries, share: sharedEntries}
}

// committed notes a transaction of so many entries. lost says that a longer one has lost a conflict.
func (p *journalPace) committed(entries int, lost bool) {
	p.share = min(2*p.share, sharedEntries)
	if lost {
		p.share = entries
	}
}

// turnEnded sizes the next page by this one, so that a slow function does not read the same entries again and again.
func (p *journalPace) turnEnded(handled, read int) {
	p.page = min(2*p.page, turnEntries)
	if handled < read {
		p.page = min(handled+2, turnEntries)
	}
}
