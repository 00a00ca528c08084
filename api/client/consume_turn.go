package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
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
	due     *dueJournal
	status  JournalStatus // as the turn has read it, with the position and the problem that it has written since
	reader  journalReader // at the position
	allowed []string      // the full prefixes that the function may write; nil for all

	keepsPlace bool               // also during its commits, because one has lost a conflict
	cancel     context.CancelFunc // ends the calls of the function
}

func (t *turn) examineFolder(ctx context.Context) turnResult {
	status, err := t.c.folderStatus(ctx, &t.group, t.due.name, true)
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
	start.status.requireMark()
	status := start.status
	t.status = status
	switch {
	case status.absent(): // entries without a counter are no journal
		return turnIgnored
	case status.settled():
		t.queue.advanced(t.due, status.handled(), status.Last)
		return turnDone
	case status.isInvalid() || status.has(ProblemChanged) && !status.unstored && !status.needsConversion():
		return t.rest(status) // a stored stop holds even if the counter reaches the position again
	}
	if result, ok := t.checkDefinition(background, start.definition); !ok {
		return result
	}
	switch {
	case status.needsConversion():
		return t.convert(background)
	case status.unstored:
		return t.fail(background, *status.Problem)
	case status.has(ProblemTrimmed):
		if _, err := t.c.Get(background, EntryKey(t.reader.key, status.handled()+1)); errors.Is(err, ErrNotFound) {
			return t.rest(status)
		}
	}
	t.reader.at, t.reader.counter = positionBefore(status.handled()+1), status.Last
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
	return t.handle(ctx, view)
}

// checkDefinition reports whether the turn may write. d is zero unless it was read after the status.
//
// That order spares the commit a condition on the definition. A rollback first changes the state, and then writes every position. So a turn
// that has seen a position of the rollback sees its state too, and the commit of any other turn fails or precedes the rollback's write.
func (t *turn) checkDefinition(ctx context.Context, d definition) (_ turnResult, ok bool) {
	if d.version == 0 {
		var err error
		d, err = t.c.readDefinition(ctx, &t.group)
		if err != nil {
			return t.readFailed(ctx, JournalStatus{}, err), false
		}
	}
	if !t.mayHandle(d) {
		t.queue.hold(true)
		routine.Signal(t.definitionDue)
		return turnMore, false
	}
	t.allowed = t.effects
	if t.allowed == nil {
		t.allowed = d.effects
	}
	return turnMore, true
}

// convert replaces a position that a worker of 0.9.0 has stored during or after the adoption.
func (t *turn) convert(ctx context.Context) turnResult {
	write, err := t.c.convertPosition(ctx, &t.group, t.status)
	if err == nil {
		_, err = t.c.Transact(ctx, write)
	}
	if err != nil && !errors.Is(err, ErrConditionFailed) {
		return t.readFailed(ctx, JournalStatus{}, err)
	}
	return turnMore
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

// handle commits the entries of a view.
func (t *turn) handle(ctx context.Context, view *journalView) turnResult {
	began := time.Now()
	pace := &t.due.pace
	handled := 0
	defer func() { pace.turnEnded(handled, len(view.entries)) }()
	if t.status.stored.problem.Version != 0 {
		pace.share = 1
	}
	for handled < len(view.entries) {
		entries := view.entries[handled:]
		t.queue.continueTurn(t.due)
		if ctx.Err() != nil {
			return turnMore
		}
		tried, err := t.commit(ctx, entries)
		switch {
		case errors.Is(err, errMoved):
			return turnMore
		case errors.Is(err, errNeedsPlace):
			t.keepsPlace = true
			continue
		case err != nil && tried > 1 && ctx.Err() == nil:
			pace.share = 1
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
