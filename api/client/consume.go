package client

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/routine"
)

const (
	opConsume = "consume"

	defaultConcurrency = 16
	// spareTurns is the number of turns with a slow call, or in a commit, that do not count towards defaultConcurrency.
	spareTurns      = 64
	defaultTakeover = 15 * time.Second
	minTakeover     = time.Second
	// stallTime is how long a call of the function may run, or reads and commits may fail, until a worker reports that.
	stallTime = 30 * time.Second
)

// Consume makes this program a worker of a consumer group until ctx ends. It calls fn for each entry of its share of the group's journals,
// and finds new journals by itself. Run up to about 16 workers, in Go or Python.
//
// The writes of fn through tx commit together with the group's position, on the condition of the old position. So each entry takes effect
// exactly once, in the order of its journal. fn may run more than once for an entry, as the function of Txn may: give outside receivers
// a business id. Consecutive entries may share one tx. fn is called concurrently for different journals.
//
// The first worker creates the group; see Group.FromNow. It refuses if the journals have entries, and positions or effects exist already,
// because the group may have handled those entries before. CreateGroup does not. The first worker also adopts a group of 0.9.0, whose
// workers then exit. While an operator rolls the group back, workers wait.
//
// If fn fails, panics, or writes outside g.Effects, its journal waits, and retries with pauses that grow to a minute. If its next entry is
// gone, the journal stops until that is restored, or until "ringkv group skip" or Resume. All other journals go on, and nothing is
// skipped. Group.OnProblem and Journals give the reason.
//
// A call that has run for 30s is reported as failing too. It goes on, and may still commit. Its context is canceled only once it cannot
// commit any more, as after "ringkv group skip". So give outside calls a timeout.
//
// The token needs read for g.Journals, and read and write for g.Positions. Once the worker has reached the cluster, it outlasts outages;
// see Config.OnOutage. The hook gets one call for each transaction.
//
// Consume returns after the last call of fn, and always with an error: *Error; ErrInvalid, for example if the group consumes another
// folder than g.Journals; ErrNotFound if the group was deleted; ErrUpgradePending; ErrForbidden; ErrClosed; the error of ctx.
func (c *Client) Consume(ctx context.Context, g Group, fn func(ctx context.Context, tx *Tx, e GroupEntry) error) error {
	w, err := c.newWorker(g, fn)
	if err == nil {
		err = w.run(ctx)
	}
	return failedAs(opConsume, g.Journals, err)
}

// worker is one run of Consume. Its correctness rests on counters and positions alone. Watches, members and the queue only decide when it
// looks at which journal.
type worker struct {
	c       *Client
	group   Group    // with its defaults
	effects []string // the full names of group.Effects
	fn      func(context.Context, *Tx, GroupEntry) error
	members groupMembers
	queue   *journalQueue

	scanDue, definitionDue chan struct{} // each holds at most one signal

	groupWatch, journalsWatch atomic.Pointer[Watcher] // nil unless the watch runs
	reportRefused             sync.Once

	// mu guards what follows. A change of the members and its request for a scan are one step, so no figures claim to cover journals
	// that the worker has gained but not scanned.
	mu                sync.Mutex
	view              string                   // names the members; "" until they are known
	others            map[string]workerFigures // by their IDs
	requested, during scanRequest              // of the next scan, and of the one that runs
	scanned           api.Version              // of the last definition that was active; its journals are found by a scan
	renewed           time.Time                // when the cluster last took the worker's key
	waitsSince        time.Time                // for the group to be active again; zero while it is

	reporting sync.Mutex          // guards reported, and orders the calls of OnProblem
	reported  map[problemKey]bool // since the last scan began
}

type problemKey struct {
	name string
	kind ProblemKind
}

func (c *Client) newWorker(g Group, fn func(context.Context, *Tx, GroupEntry) error) (*worker, error) {
	if err := c.checkDefinable(&g); err != nil {
		return nil, err
	}
	g.Takeover = cmp.Or(g.Takeover, defaultTakeover)
	g.MaxLag = cmp.Or(g.MaxLag, max(keyformat.DefaultMaxLag, g.Takeover))
	switch {
	case fn == nil:
		return nil, &api.InvalidError{Where: "the function", Detail: "is nil"}
	case g.Concurrency < 0:
		return nil, &api.InvalidError{Where: "Concurrency", Detail: fmt.Sprintf("is %d: must be at least 1", g.Concurrency)}
	case g.Takeover < minTakeover:
		return nil, &api.InvalidError{Where: "Takeover", Detail: fmt.Sprintf("is %v: must be at least %v", g.Takeover, minTakeover)}
	case g.MaxLag < g.Takeover || g.MaxLag > api.MaxTTL:
		return nil, &api.InvalidError{Where: "MaxLag", Detail: fmt.Sprintf("is %v: must be from Takeover, which is %v, to %v", g.MaxLag, g.Takeover, api.MaxTTL)}
	}
	if g.OnProblem == nil {
		g.OnProblem = g.warn
	}
	queue := newJournalQueue(g.Concurrency, 0)
	if g.Concurrency == 0 {
		queue = newJournalQueue(defaultConcurrency, spareTurns)
	}
	return &worker{
		c: c, group: g, effects: c.fullEffects(&g), fn: fn, members: groupMembers{self: rand.Text()}, queue: queue,
		scanDue: make(chan struct{}, 1), definitionDue: make(chan struct{}, 1), reported: make(map[problemKey]bool),
	}, nil
}

// warn is the default of OnProblem.
func (g *Group) warn(p JournalProblem) {
	message := "ringkv: a consumer group does not advance"
	if p.Stopped() {
		message = `ringkv: a consumer group has stopped at a journal: to continue, run "ringkv group skip"`
	}
	slog.Warn(message, "group", g.Positions, "journal", g.Journals+p.Name, "kind", p.Kind, "reason", p.Reason)
}

func (w *worker) run(caller context.Context) error {
	ctx, cancel := context.WithCancel(caller)
	defer cancel()
	defer context.AfterFunc(w.c.lifetime, cancel)()
	err := w.define(w.c.unobserved(ctx))
	if err == nil {
		err = w.work(ctx)
	}
	if caller.Err() != nil || w.c.lifetime.Err() != nil {
		return w.c.whyStopped(caller)
	}
	return err
}

// define creates or adopts the group if necessary. Its first request is retried only after a 429, so that a wrong address fails at once.
func (w *worker) define(ctx context.Context) error {
	d, err := w.c.readDefinition(ctx, &w.group)
	for errors.Is(err, ErrTooManyRequests) && routine.Sleep(ctx, maxPause) {
		slog.Warn("ringkv: a worker waits for a limit before it joins its group", "group", w.group.Positions, "error", err)
		d, err = w.c.readDefinition(ctx, &w.group)
	}
	if err == nil && d.ID == "" {
		err = outlastScan(ctx, new(time.Now()), w.report, func(ctx context.Context) (err error) {
			d, err = w.c.defineGroup(ctx, &w.group, true)
			return err
		})
	}
	w.noteDefinition(d)
	return err
}

// work joins the group, and handles journals until one of the worker's loops ends.
func (w *worker) work(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	background := w.c.unobserved(ctx)
	defer w.leave(background)
	if err := outlast(background, w.announce); err != nil {
		return err
	}
	w.reportStart(background)
	loops := []func(context.Context) error{
		w.stayMember, w.watchGroup, w.watchJournals, w.followDefinition, w.scanWhenDue, w.recheckStopped, w.reportForGroup,
	}
	var tasks sync.WaitGroup
	ended := make(chan error, len(loops))
	for _, loop := range loops {
		tasks.Go(func() { ended <- outlast(background, loop) })
	}
	for range w.queue.concurrency + w.queue.spare {
		tasks.Go(func() { w.takeTurns(ctx) })
	}
	err := <-ended
	cancel()
	w.queue.close()
	tasks.Wait()
	return err
}

// outlast runs loop again after each error that may pass. It returns the first other result, or the last one once ctx has ended.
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
	return isOutage(err) || errors.Is(err, ErrConflict) || errors.Is(err, ErrDiskFull) ||
		errors.Is(err, ErrCursorTooOld) || errors.Is(err, ErrCorrupt)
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
