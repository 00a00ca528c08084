package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	opConsume = "consume"

	defaultConcurrency = 16
	defaultTakeover    = 15 * time.Second
	minTakeover        = time.Second
	// scanInterval is the longest time for which a worker relies on its watch.
	scanInterval = 10 * time.Minute
)

// Consume makes this program a worker of a consumer group until ctx ends. It calls fn for each entry of its share of the group's journals,
// and finds new journals by itself. Run up to about 16 workers, in Go or Python.
//
// The writes of fn through tx commit together with the group's position, on the condition of the old position. So each entry takes effect
// exactly once, in the order of its journal. fn may run more than once for an entry, as the function of Txn may: give outside receivers
// GroupEntry.ID. Consecutive entries may share one tx. fn is called concurrently for different journals.
//
// If fn fails or panics, its journal waits, and retries with pauses that grow to a minute. If entries were trimmed or replaced, the journal
// stops until "ringkv journal resume" or Resume. All other journals go on, and nothing is skipped. Group.OnProblem and Journals give
// the reason.
//
// The token needs read for g.Journals, and read and write for g.Positions. Once the worker has joined its group, it outlasts outages; see
// Config.OnOutage. The hook gets one call for each transaction.
//
// Consume returns after the last call of fn, and always with an error: *Error; ErrInvalid; ErrForbidden; ErrClosed; the error of ctx.
func (c *Client) Consume(ctx context.Context, g Group, fn func(ctx context.Context, tx *Tx, e GroupEntry) error) error {
	w, err := c.newWorker(g, fn)
	if err != nil {
		return &Error{Op: opConsume, Key: g.Journals, Err: err}
	}
	return w.run(ctx)
}

// worker is one run of Consume. Its correctness rests on counters and positions alone. Watches, members and the queue only decide when it
// looks at which journal.
type worker struct {
	c       *Client
	group   Group // with its defaults
	fn      func(context.Context, *Tx, GroupEntry) error
	members groupMembers
	queue   *journalQueue
	scanDue chan struct{} // holds at most one request

	seesGroup, seesJournals atomic.Bool // the watch has begun, and has not ended

	reporting sync.Mutex          // guards reported, and orders the calls of OnProblem
	reported  map[problemKey]bool // since the last scan began
}

type problemKey struct {
	name string
	kind ProblemKind
}

func (c *Client) newWorker(g Group, fn func(context.Context, *Tx, GroupEntry) error) (*worker, error) {
	if err := g.check(); err != nil {
		return nil, err
	}
	g.Concurrency = cmp.Or(g.Concurrency, defaultConcurrency)
	g.Takeover = cmp.Or(g.Takeover, defaultTakeover)
	switch {
	case fn == nil:
		return nil, &api.InvalidError{Where: "the function", Detail: "is nil"}
	case g.Concurrency < 0:
		return nil, &api.InvalidError{Where: "Concurrency", Detail: fmt.Sprintf("is %d: must be at least 1", g.Concurrency)}
	case g.Takeover < minTakeover:
		return nil, &api.InvalidError{Where: "Takeover", Detail: fmt.Sprintf("is %v: must be at least %v", g.Takeover, minTakeover)}
	}
	if g.OnProblem == nil {
		g.OnProblem = g.warn
	}
	return &worker{
		c: c, group: g, fn: fn, members: groupMembers{self: rand.Text()}, queue: newJournalQueue(g.Concurrency),
		scanDue: make(chan struct{}, 1), reported: make(map[problemKey]bool),
	}, nil
}

// warn is the default of OnProblem.
func (g *Group) warn(p JournalProblem) {
	message := "ringkv: a consumer group does not advance"
	if p.Stopped() {
		message = `ringkv: a consumer group has stopped at a journal: to continue, run "ringkv journal resume"`
	}
	slog.Warn(message, "group", g.Positions, "journal", g.Journals+p.Name, "kind", p.Kind, "reason", p.Reason)
}

func (w *worker) run(caller context.Context) error {
	ctx, cancel := context.WithCancel(caller)
	defer cancel()
	defer context.AfterFunc(w.c.lifetime, cancel)()
	background := w.c.unobserved(ctx)
	defer w.leave(background)
	if err := w.announce(background); err != nil { // not retried, so that a wrong address is reported
		return err
	}
	var tasks sync.WaitGroup
	loops := []func(context.Context) error{w.stayMember, w.watchGroup, w.watchJournals, w.scanWhenDue}
	ended := make(chan error, len(loops))
	for _, loop := range loops {
		tasks.Go(func() { ended <- outlast(background, loop) })
	}
	for range w.group.Concurrency {
		tasks.Go(func() { w.takeTurns(ctx) })
	}
	err := <-ended
	cancel()
	w.queue.close()
	tasks.Wait()
	if caller.Err() != nil || w.c.lifetime.Err() != nil {
		return &Error{Op: opConsume, Key: w.group.Journals, Err: w.c.whyStopped(caller)}
	}
	return err
}

// outlast runs loop again after each error that may pass. It returns the first other error, or the last one once ctx has ended.
func outlast(ctx context.Context, loop func(context.Context) error) error {
	for {
		err := loop(ctx)
		if !mayPass(err) || !routine.Sleep(ctx, maxPause) {
			return err
		}
	}
}

// mayPass reports whether a request of a worker has failed because of the state of the cluster, so that a later one may succeed.
func mayPass(err error) bool {
	if _, fromClient := errors.AsType[*Error](err); !fromClient {
		return false
	}
	return isTransient(err) || errors.Is(err, ErrUnknownOutcome) || errors.Is(err, ErrConflict) || errors.Is(err, ErrDiskFull) ||
		errors.Is(err, ErrCursorTooOld) || errors.Is(err, ErrCorrupt)
}

// watchJournals wakes the journals that change. It requests a scan for the changes before its watch began.
func (w *worker) watchJournals(ctx context.Context) error {
	watch, err := w.c.Watch(ctx, w.group.Journals)
	if err != nil {
		return err
	}
	defer watch.Close()
	w.seesJournals.Store(true)
	defer w.seesJournals.Store(false)
	w.requestScan()
	var lastName string
	var lastVersion api.Version
	for {
		change, err := watch.Next(ctx)
		if err != nil {
			return err
		}
		name, _, below := strings.Cut(strings.TrimPrefix(change.Key, w.group.Journals), "/")
		switch {
		case below && change.Kind != EventPut: // a trim matters only to a journal that is due anyway
		case name == "" || !w.members.owns(name):
		case below && entryNumber(w.group.Journals+name, change.Key) == 0:
			w.reportOnce(*invalidJournal(name+"/", w.group.notAJournal(name+"/")))
		case name == lastName && change.Version == lastVersion && change.Kind == EventPut: // another key of the same commit
		default:
			lastName, lastVersion = name, change.Version
			w.wake(name)
		}
	}
}

// wake makes a journal due. If the queue is full, it leaves the journal to a scan.
func (w *worker) wake(name string) {
	if !w.queue.add(name) {
		w.requestScan()
	}
}

func (w *worker) requestScan() { routine.Signal(w.scanDue) }

// scanWhenDue scans on request, and after each scanInterval.
func (w *worker) scanWhenDue(ctx context.Context) error {
	for {
		select {
		case <-w.scanDue:
		case <-time.After(scanInterval):
		case <-ctx.Done():
			return ctx.Err()
		}
		if w.members.others.Load() == nil { // no journal is this worker's yet, and watchGroup requests the scan again
			continue
		}
		if err := w.scan(ctx); err != nil {
			return err
		}
	}
}

// scan makes each journal of this worker due whose position is not at its last entry. After an error that may pass it continues
// where it was: under a token's limit, a scan that began anew might never reach the last journals.
func (w *worker) scan(ctx context.Context) error {
	w.reporting.Lock()
	clear(w.reported)
	w.reporting.Unlock()
	s := &groupScan{c: w.c, group: w.group}
	s.yield = func(journal JournalStatus, _ error) bool {
		switch problem := journal.Problem; {
		case problem == nil && journal.settled():
		case !w.members.owns(strings.TrimSuffix(journal.Name, "/")):
		case problem != nil && problem.Kind != ProblemFailing:
			w.reportOnce(*problem)
		default:
			w.queue.addWhenRoom(journal.Name)
		}
		return true
	}
	return outlast(ctx, s.run)
}

func (w *worker) report(p JournalProblem) {
	w.reporting.Lock()
	defer w.reporting.Unlock()
	w.reported[problemKey{p.Name, p.Kind}] = true
	w.group.OnProblem(p)
}

// reportOnce reports a problem that every append to its journal would otherwise repeat.
func (w *worker) reportOnce(p JournalProblem) {
	w.reporting.Lock()
	known := w.reported[problemKey{p.Name, p.Kind}]
	w.reporting.Unlock()
	if !known {
		w.report(p)
	}
}
