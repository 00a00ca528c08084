package vacuum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

const (
	// answerWithin is how long a request waits for the end of its task.
	answerWithin = time.Second
	// abandonAfter is how long a task runs without a request. That is how a canceled or failed vacuum ends at the members.
	abandonAfter = patience
	// pollInterval is the least time between two looks at what a task waits for.
	pollInterval = 200 * time.Millisecond
)

// member runs the tasks at this node, one at a time.
type member struct {
	*Config

	mu      sync.Mutex // guards current
	current *taskRun   // nil if there is none
	// sealed is what the last seal has noted for the cut. It is nil if there was none since the node started.
	sealed atomic.Pointer[sealState]
}

// taskRun is one run of a task.
type taskRun struct {
	*member
	request

	ctx       context.Context //nolint:containedctx // the lifetime of the run
	cancel    context.CancelFunc
	abandoned *time.Timer // cancels it
	doing     atomic.Pointer[string]

	done   chan struct{} // is closed when result and err are set
	result result
	err    error
}

// answer answers the driver. It looks for obstacles last, so a result counts only if there was none after the task's end.
func (m *member) answer(ctx context.Context, _ ring.PartitionID, req request) (answer, error) {
	if !m.Member() {
		return answer{}, router.ErrNotMember
	}
	obstacle, err := m.obstacle(ctx, req.Placement)
	if obstacle != "" || err != nil {
		return answer{Obstacle: obstacle}, err
	}
	if req.Task == "" {
		inv, err := m.inventory(ctx)
		return answer{Result: &result{Standby: inv.Standby}}, err
	}
	a := m.runOf(req).await(ctx)
	if a.Doing == "" {
		a.Obstacle, err = m.obstacle(ctx, req.Placement)
	}
	return a, err
}

// runOf returns the run for a request. If there is none, it ends the current one and starts one.
func (m *member) runOf(req request) *taskRun {
	m.mu.Lock()
	defer m.mu.Unlock()
	if r := m.current; r != nil && r.ID == req.ID && r.Task == req.Task && r.abandoned.Stop() {
		r.abandoned.Reset(abandonAfter)
		return r
	}
	if m.current != nil {
		m.current.abandoned.Stop()
		m.current.cancel()
	}
	r := &taskRun{member: m, request: req, done: make(chan struct{})}
	r.ctx, r.cancel = context.WithCancel(m.Context)
	r.abandoned = time.AfterFunc(abandonAfter, r.cancel)
	r.say("is at work")
	m.current = r
	m.Go(func() {
		defer close(r.done)
		r.result, r.err = r.execute(r.ctx)
	})
	return r
}

// await returns the state of the run when it has ended, or after answerWithin.
func (r *taskRun) await(ctx context.Context) answer {
	select {
	case <-r.done:
	case <-ctx.Done():
		return answer{Doing: *r.doing.Load()}
	case <-time.After(answerWithin):
		return answer{Doing: *r.doing.Load()}
	}
	switch {
	case r.err == nil:
		return answer{Result: &r.result}
	case r.ctx.Err() != nil || errors.Is(r.err, router.ErrClosed):
		return answer{Obstacle: "has stopped its task", Doing: "has stopped its task"}
	default:
		return answer{Failure: r.err.Error()}
	}
}

// execute runs the task. The text of its error continues a sentence that begins with the member's name.
func (r *taskRun) execute(ctx context.Context) (result, error) {
	switch r.Task {
	case taskSurvey:
		return r.survey(ctx)
	case taskPurge:
		return result{}, r.purge(ctx)
	case taskResponses:
		return r.responses(ctx)
	case taskSeal:
		return r.seal(ctx)
	case taskSync:
		return result{}, r.sync(ctx)
	case taskCut:
		return r.cut(ctx)
	case taskCompact:
		return result{}, r.compact(ctx)
	default:
		return result{}, fmt.Errorf("does not know the task %q; upgrade it", r.Task)
	}
}

func (r *taskRun) say(doing string) { r.doing.Store(&doing) }

// until calls look until that returns "" or an error. Otherwise look says what the task waits for. The looks take at most a fifth of the
// time, since one may read much.
func (r *taskRun) until(ctx context.Context, look func() (waiting string, err error)) error {
	for {
		began := time.Now()
		waiting, err := look()
		if waiting == "" || err != nil {
			return err
		}
		r.say(waiting)
		if !routine.Sleep(ctx, max(pollInterval, 4*time.Since(began))) {
			return context.Cause(ctx)
		}
	}
}

// untilWorker is until for a look that runs on the worker's goroutine. It returns the inventory of the last one.
func (r *taskRun) untilWorker(ctx context.Context, look func(*worker.Worker, *worker.Inventory) (waiting string)) (worker.Inventory, error) {
	type seen struct {
		inventory worker.Inventory
		waiting   string
	}
	var last seen
	err := r.until(ctx, func() (_ string, err error) {
		last, err = executor.Ask(ctx, r.Executor, func(w *worker.Worker) seen {
			inv := w.Inventory()
			return seen{inv, look(w, &inv)}
		})
		return last.waiting, err
	})
	return last.inventory, err
}

func (m *member) inventory(ctx context.Context) (worker.Inventory, error) {
	return executor.Ask(ctx, m.Executor, (*worker.Worker).Inventory)
}
